"""Faults of machines under the example's inserts, deletes, compaction and searches."""

import asyncio
import dataclasses
import itertools
import json
import math
import subprocess
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from random import Random

import pytest

import faults
from cluster import CONFIG, EVEN, SHORT_SESSIONS, Cluster
from harness.waiting import until
from health import Unexplained
from judge import WrongAnswer

Fault = Callable[[Cluster, Random], Awaitable[None]]

ALL = [
    faults.kill_query_node,
    faults.suspend_writer,
    faults.kill_and_restart,
    faults.suspend_query_node,
    faults.drain,
    faults.cut_router_off,
    faults.lose_quorum,
    faults.restore,
]
RECOVERY_SECONDS, UNEXPLAINED_SECONDS = 15.0, 5.0
CAUSES = {"worker_silent", "collection_unreadable", "no_quorum", "no_group", "commit_stalled"}


async def test_all_faults(work: Path, seed: int) -> None:
    await run(work, seed, plan(seed))


@pytest.mark.gate
async def test_two_faults(work: Path) -> None:
    await run(work, 2, ALL[:2], watch_seconds=0)


@pytest.mark.parametrize("hole", ["view", "publication"])
async def test_a_hole_is_found(work: Path, hole: str) -> None:
    """A view that omits what nobody serves, or a publication without the owner's claim."""
    with pytest.raises(WrongAnswer) as found:
        for seed in range(1, 6):
            (work / str(seed)).mkdir()
            await run(work / str(seed), seed, plan(seed), hole=hole)
    print(f"found by seed {seed}: {found.value}")


async def test_a_silent_health_is_found(work: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    healthy = subprocess.CompletedProcess([], 0, b'{"findings": []}', b"")
    monkeypatch.setitem(globals(), "ask_health", lambda _: healthy)
    with pytest.raises(Unexplained):
        await run(work, 1, [faults.suspend_query_node])


def plan(seed: int) -> list[Fault]:
    return Random(seed).sample(ALL, len(ALL))


async def run(
    folder: Path,
    seed: int,
    chosen: Sequence[Fault],
    hole: str = "",
    watch_seconds: float = RECOVERY_SECONDS,
) -> None:
    random, recoveries = Random(seed), []
    explained: list[str] = []
    settings = {"stale_read_ms": 120_000, "replace_dead_query_nodes": seed % 5 == 0}
    settings |= {} if seed % 2 else SHORT_SESSIONS
    config = dataclasses.replace(CONFIG, keep_files_seconds=40)
    async with Cluster(folder, config, seed).group(**settings) as cluster:
        judge = cluster.judge
        judge.pause_seconds = 0.3
        delay = 0.1 if seed % 4 else 0
        for relay in cluster.relays:
            relay.delay_seconds = delay
        cluster.rig(hole=hole, load_seconds=0.3, delay_seconds=delay, **EVEN)
        await cluster.serve(4, replicas=1 if seed % 3 else 2, rows=600, writers=2)
        cluster.beside(judge.keep_writing())
        cluster.beside(judge.keep_searching(accept_stale=True))
        cluster.beside(hold_health_to_searches(cluster, explained))
        await cluster.answers(1)  # a router that knows no leaders has nothing to go by
        for fault in chosen:
            print(f"{time.strftime('%X')} {fault.__name__}")
            await fault(cluster, random)
            ended = time.monotonic()
            if fault is chosen[-1]:
                await asyncio.sleep(watch_seconds)
            await cluster.answers(6)
            assert not judge.failures(since=ended + RECOVERY_SECONDS)
            recoveries.append(max([ended, *(it.ended for it in judge.failures())]) - ended)

        async def is_handed_off() -> bool:
            return (await cluster.operator.describe(1)).current.version > revision

        # Searches alone would not show writers or targets that stand still.
        revision = (await cluster.operator.describe(1)).header.revision
        await until("new segments are searched", is_handed_off)
        assert cluster.events("compacted")
        assert all(it.poll() is None for it in cluster.running.values())
    failed, stale = len(judge.failures()), sum(it.stale for it in judge.searches)
    print(f"seed {seed}: {len(judge.searches) - failed} right, {stale} stale, {failed} failed;")
    print(f"recovered in {max(recoveries):.1f} s; health said {sorted(set(explained))}")


def ask_health(cluster: Cluster) -> subprocess.CompletedProcess[bytes]:
    command = [cluster.program, "health", "--output=json"]
    command += ["--coordinators", ",".join(cluster.routing.addresses)]
    return subprocess.run(command, capture_output=True)


async def hold_health_to_searches(cluster: Cluster, explained: list[str]) -> None:
    """Asks over the router's links. An answer counts if searches failed before and after it.

    When a cause ends, `health` connects anew, while the router's calls must first time out.
    """
    excused_at = -math.inf

    def failing() -> list[float]:
        fresh = (it for it in reversed(cluster.judge.searches) if not it.accept_stale)
        return [it.began for it in itertools.takewhile(lambda it: it.error, fresh)]

    while True:
        await asyncio.sleep(0.1)
        if not (before := failing()):
            continue
        was_cut = any(it.is_silent for it in cluster.relays)
        health = await asyncio.to_thread(ask_health, cluster)
        is_cut = any(it.is_silent for it in cluster.relays)
        said, complaint = health.stdout, health.stderr
        causes = CAUSES & {it["reason"] for it in json.loads(said or "{}").get("findings", [])}
        if was_cut and health.returncode:
            causes.add("unreachable")
        explained += causes
        said_at = time.monotonic()
        if causes or (was_cut and not is_cut):
            excused_at = said_at
        await asyncio.sleep(1)
        is_due = said_at - max(before[-1], excused_at) >= UNEXPLAINED_SECONDS
        while is_due and before[-1] in (after := failing()):
            if after[0] >= said_at:
                raise Unexplained(f"{cluster.judge.failures()[-1]}, but {said + complaint!r}")
            await asyncio.sleep(0.1)
