"""Takes the turns, and judges the medians."""

import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import median

from harness.groups import Quorate
from harness.processes import Processes
from harness.speed import IS_JUDGED
from lab.compare import large
from lab.compare.small import GONE_WITHIN, Small
from lab.compare.stage import Stage

PARTITION_ROWS = 15_000
MOST_IDLE_CALLS = 10.0  # a second


class Rounds:
    def __init__(
        self, rounds: int, processes: Processes, data: Path, found: dict[str, object]
    ) -> None:
        self.rounds, self.processes, self.data, self.found = rounds, processes, data, found
        self.broken = list[str]()

    def turns(self) -> Iterator[bool]:
        """Whether it is ours; who begins changes with the round."""
        for number in range(self.rounds):
            print(f"round {number + 1}", file=sys.stderr, flush=True)
            yield from (number % 2 == 0, number % 2 == 1)

    def note(self, what: str, values: list[float]) -> float:
        self.found[what] = {
            "median": round(median(values), 2),
            "each": [round(it, 2) for it in values],
        }
        return median(values)

    def no_slower(self, what: str, seconds: dict[bool, list[float]]) -> None:
        ours = self.note(f"{what}: seconds with Quorate", seconds[True])
        own = self.note(f"{what}: seconds with Milvus' own", seconds[False])
        self.found[f"{what}: ratio"] = round(ours / own, 2)
        if IS_JUDGED and ours > own:
            self.broken.append(f"{what}: slower than with Milvus' own coordinator")

    def loads(self, rows: int) -> None:
        partitions = max(4, rows // PARTITION_ROWS)
        stage = Stage(self.processes, self.data / "large", separate=True)
        stage.prepare(partial(large.fill, self.data, rows, partitions))
        seconds: dict[bool, list[float]] = {True: [], False: []}
        for ours in self.turns():
            with stage.turn(ours) as (_, handler):
                for node in (1, 2, 3):
                    stage.milvus.healthy(f"querynode-{node}", 19100 + node)
                seconds[ours].append(large.load(handler, rows))
        self.no_slower(f"load of {rows} rows in {partitions} partitions", seconds)

    def small(self, count: int, idle_seconds: int) -> None:
        small = Small(count)
        stage = Stage(self.processes, self.data / "small", separate=False)
        stage.prepare(small.fill)
        seconds: dict[bool, list[float]] = {True: [], False: []}
        rates, drops = list[dict[str, float]](), list[tuple[float, int]]()
        for ours in self.turns():
            with stage.turn(ours) as (group, handler):
                seconds[ours].append(small.load(handler))
                if isinstance(group, Quorate):
                    rates.append(small.idle(group, handler, idle_seconds))
                    drops.append(small.drop(group, handler))
        self.no_slower(f"load of {len(small.names)} collections", seconds)
        self.note("seconds from Milvus' end of the drops", [it for it, _ in drops])
        if left := max(left for _, left in drops):
            self.broken.append(f"{left} collections are left {GONE_WITHIN:.0f} s after the drops")
        rate = self.note("idle: our calls a second", [sum(it.values()) for it in rates])
        self.found["idle: by method, last round"] = {k: round(v, 2) for k, v in rates[-1].items()}
        if rate > MOST_IDLE_CALLS:
            self.broken.append(f"{rate:.1f} calls a second when idle")
