"""The database without its group, a node or a zone."""

import asyncio
import signal
import time
from collections import Counter
from pathlib import Path
from random import Random

import pytest

import faults
from cluster import EVEN, NODES, SHORT_SESSIONS, Cluster
from harness.waiting import until
from vectordb.processes import MEMBERS


async def test_a_minute_without_a_quorum(work: Path) -> None:
    async with Cluster(work).group(stale_read_ms=120_000) as cluster:
        judge = cluster.judge
        await cluster.serve(2)
        cluster.beside(judge.keep_writing())
        cluster.beside(judge.keep_searching(accept_stale=True))
        await until("a compaction", lambda: cluster.events("compacted"))
        cluster.kill(*MEMBERS[:2])
        lost = time.monotonic()
        await asyncio.sleep(60)
        during = [it for it in judge.searches if it.began > lost + 10]
        sealed = len(cluster.events("sealed"))
        await asyncio.gather(*map(cluster.restart, MEMBERS[:2]))
        await until("writers go on", lambda: len(cluster.events("sealed")) > sealed)
        await cluster.answers(60)
        assert during and all(it.stale if it.accept_stale else it.error for it in during)
        accepting = [it for it in judge.searches if it.accept_stale]
        assert not [it for it in accepting if it.error]
        assert not accepting[-1].stale
        assert set(Counter(cluster.events("loaded")).values()) == {1}
        print(f"{len(accepting)} searches, {sum(it.stale for it in accepting)} stale, none failed")


@pytest.mark.parametrize("seconds", [0, 12])
async def test_stale_reads_end(work: Path, seconds: int) -> None:
    async with Cluster(work).group(stale_read_ms=seconds * 1000, **SHORT_SESSIONS) as cluster:
        await cluster.serve(1)
        await cluster.answers()
        cluster.kill(*MEMBERS)
        await asyncio.sleep(4)
        assert (await cluster.judge.search(accept_stale=True)).stale == bool(seconds)
        await asyncio.sleep(max(seconds - 4, 0))
        assert (await cluster.judge.search(accept_stale=True)).error


async def test_a_writer_that_lived_through_an_outage_is_not_replaced(work: Path) -> None:
    async with Cluster(work).group(**SHORT_SESSIONS) as cluster:
        await cluster.serve(1)
        cluster.kill(*MEMBERS[:2])
        await asyncio.sleep(6)
        await asyncio.gather(*map(cluster.restart, MEMBERS[:2]))
        log = work / "w1.log"
        await until("a new session", lambda: log.read_text().count("is registered") > 1)
        told = (await cluster.cli("events", "--notable")).stdout
        assert "had no quorum" in told and "w1 registered again" in told, told
        assert "replaced" not in told and "gave up" not in told, told


async def test_a_new_session_gets_its_segments_back(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        await cluster.serve(1)
        await cluster.cli("node", "revoke", "a1")
        await cluster.answers()
        assert (work / "a1.log").read_text().count("is registered") == 2
        assert len(cluster.events("loaded")) == 8


async def test_a_killed_node_is_replaced_at_once(work: Path) -> None:
    load_seconds, gaps = 0.5, []
    async with Cluster(work).group(replace_dead_query_nodes=True) as cluster:
        cluster.rig(load_seconds=load_seconds, **EVEN)
        await cluster.serve(4)
        await cluster.answers(20)  # the leader greets each node within one report interval
        for name in NODES[:3]:
            assert (await cluster.placement())[name]
            killed = time.monotonic()
            cluster.kill(name)
            dead = time.monotonic()
            await cluster.answers()
            later = (it for it in cluster.judge.searches if it.began > dead and not it.error)
            gaps.append(round(next(later).ended - killed, 2))
        print(f"answers after {gaps} s, with a load of {load_seconds} s")
        assert max(gaps) <= 2 + load_seconds


@pytest.mark.parametrize("zone", ["a", "b"])
async def test_a_zone_is_killed(work: Path, zone: str) -> None:
    async with Cluster(work).group(zone_label="zone") as cluster:
        cluster.rig(**EVEN)
        for name in NODES:
            await cluster.add_nodes(name)
        await cluster.fill(800)
        await cluster.load(replicas=2)
        cluster.beside(cluster.judge.keep_writing())
        await cluster.answers()
        assert (await cluster.operator.check_stop(zone=zone)).can_stop
        refused = await cluster.cli("node", "can-stop", "a1", "a2", "b1", check=False)
        assert refused.returncode == 4 and "vectors_" in refused.stdout + refused.stderr
        cluster.kill(f"{zone}1", f"{zone}2")
        await until("the group gives the zone up", lambda: cluster.is_empty(f"{zone}1"))
        await until("both replicas are in the other", cluster.is_whole)
        await until("health warns", lambda: cluster.health_says("replicas_share_zone"))
        await cluster.answers()
        assert not cluster.judge.failures()
        print(f"{len(cluster.judge.searches)} searches, none failed")


async def test_a_rolling_restart(work: Path) -> None:
    async with Cluster(work).group(zone_label="zone") as cluster:
        cluster.rig(**EVEN)
        await cluster.serve(4, replicas=2, rows=2000)
        placed = await cluster.placement()
        before = {name: len(cluster.events("loaded", name)) for name in NODES}
        for name in NODES:
            await cluster.cli("node", "can-stop", name)
            cluster.running[name].send_signal(signal.SIGUSR1)
            assert await asyncio.to_thread(cluster.running[name].wait, 20) == 0
            await cluster.add_nodes(name)
            await until("both replicas serve", cluster.is_whole)
        await cluster.answers()
        loads = {it: sorted(map(int, cluster.events("loaded", it)[before[it] :])) for it in NODES}
        assert loads == {name: sorted(held) for name, held in placed.items()}
        assert not cluster.judge.failures()
        print(f"{sum(map(len, loads.values()))} loads for 40 copies")


async def test_leaders_hand_over_with_their_deletions(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        await cluster.serve(2, writers=2)
        cluster.judge.delete(100)
        await until("the deletions are loaded", lambda: len(cluster.events("loaded")) >= 10)
        cluster.rig(load_seconds=3)  # longer than the router tries
        await faults.drain(cluster, Random(0))
        for name in (*(await cluster.shard_leaders())[:1], "w1"):
            cluster.running[name].terminate()
            assert await asyncio.to_thread(cluster.running[name].wait, 25) == 0
        await cluster.answers()
        assert not cluster.judge.failures()
