"""A node that gets more searches than it can do answers what it can, and refuses the rest."""

import asyncio
from collections import Counter
from pathlib import Path

import pytest

from cluster import Cluster
from flood import ALONE, CAPACITY, SECONDS, flood, outcome
from harness.waiting import until
from words import add_tenant, word_nodes

ENOUGH = 0.8 * CAPACITY * SECONDS


def assert_it_coped(cluster: Cluster, outcomes: Counter[str], nodes: int = 1) -> None:
    """The first searches may be late, since a node learns its capacity from them."""
    ran = len(cluster.events("alone"))
    print(f"{dict(outcomes)}; the engines ran {ran}")
    assert outcomes["answered"] >= nodes * ENOUGH
    assert outcomes["answered"] + outcomes["OVERLOADED"] >= 0.9 * outcomes.total()
    assert outcomes["answered"] >= 0.85 * ran


@pytest.mark.parametrize("tenants", [1, 40])
@pytest.mark.parametrize("before", ["nothing", "cheap_queries"])
async def test_twice_its_capacity(work: Path, tenants: int, before: str) -> None:
    names = [f"t{it}" for it in range(1, tenants + 1)]
    async with word_nodes(work, "a1") as cluster:
        await asyncio.gather(*(add_tenant(cluster, int(it[1:]), it) for it in names))
        for name in names * 5 if before == "cheap_queries" else ():
            await cluster.router.search(name, b"")
        assert_it_coped(cluster, await flood(cluster.router, names, 2 * CAPACITY))
        assert await outcome(cluster.router, "t1", ALONE, 1) == "answered"


async def test_twice_the_capacity_of_two_replicas(work: Path) -> None:
    async with word_nodes(work, "a1", "b1") as cluster:
        await add_tenant(cluster, 1, "t", replicas=2)
        assert_it_coped(cluster, await flood(cluster.router, ["t"], 4 * CAPACITY), nodes=2)


@pytest.mark.parametrize("patience", [1, 10])
async def test_a_flood_does_not_fail_another_tenant(work: Path, patience: int) -> None:
    async with word_nodes(work, "a1") as cluster:
        await add_tenant(cluster, 1, "loud")
        await add_tenant(cluster, 2, "quiet")
        loud, quiet = await asyncio.gather(
            flood(cluster.router, ["loud"], 2 * CAPACITY, timeout=patience),
            flood(cluster.router, ["quiet"], 2),
        )
        print(f"loud: {dict(loud)}; quiet: {dict(quiet)}")
        assert quiet["answered"] >= quiet.total() - 1
        assert loud["OVERLOADED"] and loud["answered"] + quiet["answered"] >= ENOUGH


async def test_another_replica_takes_what_one_refuses(work: Path) -> None:
    """Only the router's second try can save the half that it sends to the busy node first."""
    async with word_nodes(work, "a1") as cluster:
        await add_tenant(cluster, 1, "loud")
        await cluster.cli("balance", "pause", "--reason", "the flood is to stay on one node")
        await cluster.add_nodes("b1")
        await add_tenant(cluster, 2, "wide", replicas=2)
        loud, wide = await asyncio.gather(
            flood(cluster.router, ["loud"], 2 * CAPACITY),
            flood(cluster.router, ["wide"], 6, timeout=0.6),
        )
        print(f"loud: {dict(loud)}; wide: {dict(wide)}")
        assert wide["answered"] >= 0.9 * wide.total() and loud["OVERLOADED"]


@pytest.mark.gate
async def test_a_search_that_cannot_get_its_turn_is_refused_and_never_run(work: Path) -> None:
    async with word_nodes(work, "a1") as cluster:
        await add_tenant(cluster, 1, "t")
        await add_tenant(cluster, 2, "other")
        held = [asyncio.create_task(outcome(cluster.router, "t", b"hold", 60)) for _ in range(20)]
        await until("all its turns are taken", lambda: len(cluster.events("hold")) == 16)
        assert await outcome(cluster.router, "t", ALONE, 1) == "OVERLOADED"
        await cluster.router.search("other", b"")
        (work / "go").touch()
        assert set(await asyncio.gather(*held)) == {"answered"} and not cluster.events("alone")


@pytest.mark.parametrize("tenants", [1, 8])
async def test_an_engine_that_keeps_up_is_refused_nothing(work: Path, tenants: int) -> None:
    """Twelve searches run at a time, and their costs differ widely."""
    names = [f"t{it}" for it in range(1, tenants + 1)]
    async with word_nodes(work, "a1") as cluster:
        await asyncio.gather(*(add_tenant(cluster, int(it[1:]), it) for it in names))
        costs = {b"sleep 0.01": 20, b"sleep 0.2": 20, b"sleep 0.8": 10}
        floods = (flood(cluster.router, names, rate, it, 3) for it, rate in costs.items())
        assert set(sum(await asyncio.gather(*floods), Counter[str]())) == {"answered"}


async def test_a_burst_with_time_to_wait_is_answered(work: Path) -> None:
    async with word_nodes(work, "a1") as cluster:
        await add_tenant(cluster, 1, "t")
        await cluster.router.search("t", ALONE)
        burst = (outcome(cluster.router, "t", ALONE, 20) for _ in range(50))
        assert set(await asyncio.gather(*burst)) == {"answered"}
