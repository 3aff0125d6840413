"""Balance by what nodes report. Their memory is simulated; their CPU time is real."""

import asyncio
import dataclasses
import math
import time
from pathlib import Path

import pytest

from cluster import CONFIG, NODES, Cluster
from harness.waiting import until

MIB, GIB = 1 << 20, 1 << 30
QUICK = {"min_move_interval_ms": 1000, "balance_report_settle_ms": 5000}
BALANCERS: dict[str, dict[str, str | float]] = {
    "weighted": {"balance_by_reports": True},
    # By default it leaves a difference of 30 % alone.
    "memory_rate": {"balancer": "memory_rate", "memory_usage_max_difference_percentage": 5},
}
REST_SECONDS = 25


def noisy(overhead: int) -> list[int]:
    return [overhead + it * MIB for it in range(1, 20)]


async def rest(cluster: Cluster) -> None:
    """Waits until the group has written nothing for REST_SECONDS."""
    seen: dict[int, float] = {}

    async def is_at_rest() -> bool:
        revision = (await cluster.operator.describe(1)).header.revision
        return time.monotonic() - seen.setdefault(revision, time.monotonic()) > REST_SECONDS

    await until("the group comes to rest", is_at_rest, 180)


async def counts(cluster: Cluster) -> list[int]:
    return [len(it) for it in (await cluster.placement()).values()]


@pytest.mark.parametrize("balancer", BALANCERS)
async def test_memory_beside_the_segments(work: Path, balancer: str) -> None:
    async with Cluster(work).group(**QUICK, **BALANCERS[balancer]) as cluster:
        cluster.rig(overheads=noisy(0), segment_bytes=256 * MIB)
        await cluster.serve(2, rows=1600)
        assert await counts(cluster) == [8, 8]
        cluster.rig("b1", overheads=noisy(12 * GIB))  # 12 % and 88 %
        await rest(cluster)
        assert await counts(cluster) == [16, 0]  # 25 % and 75 %
        assert len(cluster.events("loaded")) == 16 + 8
        assert not cluster.judge.failures()


@pytest.mark.parametrize("leaks", [False, True])
@pytest.mark.parametrize("balancer", BALANCERS)
async def test_memory_of_segments(work: Path, balancer: str, leaks: bool) -> None:
    async with Cluster(work).group(**QUICK, **BALANCERS[balancer]) as cluster:
        cluster.rig(overheads=noisy(0), segment_bytes=GIB, leaks=leaks)
        await cluster.serve(1, rows=1400)
        cluster.rig("b1", overheads=noisy(2 * GIB))  # 88 % and 12 %
        await cluster.add_nodes("b1")
        await rest(cluster)
        left, moved = await counts(cluster)
        print(f"{left} and {moved} segments")
        assert 0 < moved <= 12 if leaks else moved == 6  # below 90 %; 50 % each
        assert len(cluster.events("loaded")) == 14 + moved
        assert not cluster.judge.failures()


async def test_skewed_queries(work: Path) -> None:
    def busiest(seconds: int) -> float:
        totals = [cluster.events("cpu", name) for name in NODES]  # one a second
        spent = [float(it[-1]) - float(it[-1 - seconds]) for it in totals]
        return max(spent) * len(spent) / sum(spent)

    config = dataclasses.replace(CONFIG, shards=4)
    async with Cluster(work, config).group(**QUICK, balance_by_reports=True) as cluster:
        cluster.rig(overheads=noisy(GIB), segment_bytes=64 * MIB)
        await cluster.add_nodes(*NODES, flags=("--report-loads",))
        await cluster.fill(3200)
        await cluster.load()
        cluster.rig(hot=list((await cluster.placement())["a1"]))
        await cluster.answers(25)
        before = busiest(3)
        await until("segments move", lambda: cluster.events("released"), 90)
        await rest(cluster)
        print(f"the busiest node went from {before:.2f} to {busiest(20):.2f} times the mean")
        print(f"in {len(cluster.events('released'))} moves")
        assert before > 2 and busiest(20) <= 1.25
        assert not cluster.judge.failures()


async def test_absurd_and_flapping_reports(work: Path) -> None:
    async with Cluster(work).group(**QUICK, balance_by_reports=True) as cluster:
        cluster.rig(overheads=noisy(GIB), segment_bytes=64 * MIB)
        await cluster.add_nodes(*NODES[:3], flags=("--report-loads",))
        await cluster.fill(1200)
        await cluster.load()
        cluster.rig("a1", costs=[math.nan, math.inf, -1, 0, 1e30])
        cluster.rig("a1", overheads=[0, 14 * GIB, 1 << 62, 1 << 70, -(1 << 40)])
        await asyncio.sleep(45)
        print(f"{len(cluster.events('released'))} moves")
        assert not cluster.judge.failures()
        for name in NODES[:3]:
            assert (work / f"{name}.log").read_text().count("is registered") == 1
        cluster.rig("a1", costs=[300], overheads=noisy(GIB))
        await rest(cluster)
