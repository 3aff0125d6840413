"""The cluster of one case, and what several cases do with it."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.checks import Failed
from harness.groups import Group, Quorate
from harness.waiting import wait_for
from lab import story
from lab.alive.judge import GRACE, failures
from lab.alive.onlooker import UNHEALTHY
from lab.internal import Inside
from lab.living.table import TIMEOUT, Table
from lab.meter import Meter
from lab.milvus import BRISK, Milvus, Separate


class Scene:
    def __init__(self, group: Group, data: Path) -> None:
        self.group, self.data = group, data
        self.found = dict[str, object]()
        self.usual: Separate | None = None
        self.inside = Inside(group)
        self.made = list[Milvus]()  # a message broker lives only as long as its object

    def milvus[M: Milvus](self, kind: type[M], compaction: bool = False, **settings: str) -> M:
        """Not yet started."""
        made = kind(self.group.processes, self.data / "milvus", self.group)
        made.settings |= BRISK | {"DATACOORD_ENABLECOMPACTION": str(compaction).lower()} | settings
        self.made.append(made)
        return made

    def separate(self, **settings: str) -> Separate:
        """Three query nodes, ready for use. An earlier case may have started them."""
        if self.usual is None:
            self.usual = self.milvus(Separate, False, **settings)
            self.usual.start()
        self.connect(self.usual)
        return self.usual

    def connect(self, milvus: Milvus) -> None:
        for node in nodes(milvus):
            milvus.healthy(f"querynode-{node}", 19100 + node)
        story.connect()

    @property
    def quorate(self) -> Quorate:
        if not isinstance(self.group, Quorate) or not self.group.coordinator:
            raise Failed("this case is about what Quorate says as the query coordinator")
        return self.group

    def says(self, *command: str) -> str:
        """Whatever its exit code: `health` has one for each verdict."""
        done = self.quorate.ask(*command)
        return done.stdout + done.stderr

    def timed(self, what: str, seconds: float, look: Callable[[], object]) -> None:
        begin = time.monotonic()
        wait_for(what, seconds, look)
        self.found[f"seconds until {what}"] = round(time.monotonic() - begin, 1)

    def busiest(self, milvus: Separate) -> int:
        """The query node that leads most shards."""
        return max(nodes(milvus), key=lambda it: len(self.inside.distribution(it).leader_views))

    @contextmanager
    def read(self, table: Table, flawless: bool) -> Iterator[Meter]:
        """All rows are checked five times a second. A wrong answer always fails the case; if
        `flawless`, an error does too. A call that meets a dying node may wait for its lease, so
        there is room for many."""
        meter = Meter(table.name, 0.2, 400, lambda _: table.check(TIMEOUT))
        called_healthy = list[float]()

        def ask_health(_: int) -> None:
            if not flawless and isinstance(self.group, Quorate):
                begin, code = time.monotonic(), self.group.ask("health", "--milvus").returncode
                called_healthy.extend([begin] * (code != UNHEALTHY))

        try:
            with meter, Meter("health", 1, 1, ask_health):
                yield meter
        finally:
            meter.write(self.data / f"reads-{table.name}.jsonl")
            slowest = max((it.end - it.begin for it in meter.answers), default=0)
            self.found["reads"] = meter.summary() | {"slowest": round(slowest, 1)}
        if meter.wrong:
            raise Failed(f"{len(meter.wrong)} wrong answers, first: {meter.wrong[0]}")
        for begin, last_try, _ in failures(meter.answers):
            if missed := [at - begin for at in called_healthy if begin + GRACE <= at < last_try]:
                raise Failed(f"`health --milvus` missed {missed[0]:.0f} s without a read")
        errors = [it.error for it in meter.answers if it.error]
        if errors and (flawless or len(errors) == len(meter.answers)):
            raise Failed(f"{len(errors)} calls failed, first: {errors[0]}")


def nodes(milvus: Milvus) -> list[int]:
    """The numbers of the query nodes that run as processes of their own."""
    names = (name.partition("querynode-") for name in milvus.running)
    return sorted(int(number) for _, is_node, number in names if is_node)


def restart(milvus: Separate, node: int) -> None:
    milvus.start_query_node(node)
    milvus.healthy(f"querynode-{node}", 19100 + node)
