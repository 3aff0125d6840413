"""A client of Milvus that inserts and counts all the time."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from pymilvus import Collection, utility

from harness.checks import require
from harness.waiting import wait_for
from lab import story
from lab.meter import Meter, Wrong

PATIENCE = 30  # seconds; a call that waits out a pause shows how long that was


class Traffic:
    """The collection has the rows from 0 up. Inserts go on for some seconds without any etcd, so
    the client also sets an alias, which Milvus must write there."""

    def __init__(self, collection: Collection) -> None:
        self.collection = collection
        self.sent = story.count(collection)
        self.acknowledged = set(range(self.sent))
        utility.create_alias(collection.name, "current")
        self.meters = [
            Meter("inserts", 0.1, 1, self.insert),
            Meter("metadata writes", 0.1, 1, self.set_alias),
            Meter("counts", 0.2, 1, self.count),
        ]

    def insert(self, _: int) -> None:
        row, self.sent = self.sent, self.sent + 1
        self.collection.insert([[row], [story.vector(row)]], "p1", timeout=PATIENCE)
        self.acknowledged.add(row)

    def set_alias(self, _: int) -> None:
        utility.alter_alias(self.collection.name, "current", timeout=PATIENCE)

    def count(self, _: int) -> None:
        least = len(self.acknowledged)
        counted = story.count(self.collection, PATIENCE)
        if not least <= counted <= self.sent:
            raise Wrong(f"{counted} rows instead of {least} to {self.sent}")

    @contextmanager
    def running(self, found: dict[str, object]) -> Iterator[None]:
        with ExitStack() as stack:
            stack.callback(lambda: found.update({it.name: it.summary() for it in self.meters}))
            for meter in self.meters:
                stack.enter_context(meter)
            self.answered()
            yield
        # A new load reads what the metadata names, not what the query node remembers.
        self.collection.release(timeout=60)
        self.collection.load(timeout=60)
        self.check()
        found["rows"] = len(self.acknowledged)

    def answered(self) -> None:
        """Waits until a new call of each kind has succeeded."""
        now = time.monotonic()

        def served(meter: Meter) -> bool:
            require(not meter.wrong, f"wrong answers: {meter.wrong[:3]}")
            return any(it.begin > now and not it.error for it in meter.answers[-5:])

        wait_for("Milvus to answer", 60, lambda: all(map(served, self.meters)))

    def pauses(self, since: float) -> dict[str, float]:
        self.answered()
        return {meter.name: meter.gap(since) for meter in self.meters}

    def check(self) -> None:
        owed = set(self.acknowledged)
        rows = {row["id"] for row in self.collection.query("id >= 0", timeout=PATIENCE)}
        require(owed <= rows, f"rows are missing, such as {sorted(owed - rows)[:5]}")
        wrong = [answer for meter in self.meters for answer in meter.wrong]
        require(not wrong, f"wrong answers: {wrong[:3]}")
