"""Replaces, adds and removes members while all rows are counted. Milvus must not notice."""

import shutil
import time
from collections.abc import Callable
from functools import partial

from harness.checks import Failed
from harness.groups import MEMBERS, Quorate
from lab.faults import Faults, settle
from lab.meter import Meter

GAP = 1.0  # the longest time without a right answer, in seconds
MORE = (4, 5)
# What a query node logs when it takes something on.
LOADS = ("received load segments request", "received watch channel request")


class Members(Faults):
    """Each member leads when it has to go, which is the harder case."""

    group: Quorate

    def replace(self, member: int) -> None:
        self.group.hand_over(member)
        self.group.terminate(member)
        shutil.rmtree(self.group.data / str(member))
        self.group.start_empty(member)
        self.group.order("member", "replace", str(member))

    def add(self, member: int) -> None:
        self.group.start_empty(member)
        self.group.order("member", "add", self.group.addresses(member))

    def remove(self, member: int) -> None:
        self.group.hand_over(member)
        self.group.order("member", "remove", str(member))
        self.group.terminate(member)

    def loads(self) -> list[int]:
        """How often the query nodes were asked to load, by their own account."""
        nodes = [it for name, it in self.milvus.running.items() if name.startswith("querynode")]
        logs = "".join(node.log.read_text(errors="replace") for node in nodes)
        return [logs.count(line) for line in LOADS]

    def step(self, name: str, change: Callable[[], None], meters: list[Meter]) -> None:
        begin = time.monotonic()
        change()
        if (voters := self.group.voters()) != set(self.group.members):
            raise Failed(f"after `{name}` the voters are {voters}")
        settle(meters, time.monotonic())
        gap = max(meter.gap(begin) for meter in meters)
        self.limited(f"without an answer during `{name}`", [gap], GAP)

    def members(self, times: int, meters: list[Meter]) -> None:
        """All three are replaced in turn; then the group grows to five and shrinks to three."""
        before = self.loads()
        if not all(before):
            raise Failed("the logs of the query nodes do not show the first load")
        for change, numbers in [
            (self.replace, MEMBERS * times),
            (self.add, MORE),
            (self.remove, MORE),
        ]:
            for member in numbers:
                self.step(f"{change.__name__} {member}", partial(change, member), meters)
        self.found["loaded again"] = again = sum(self.loads()) - sum(before)
        if again:
            self.broken.append(f"query nodes were asked to load {again} more times")
        self.group.check()
        self.milvus.check()
