"""Replicas follow the load, and a tenant wakes where its files are."""

import asyncio
import time
from collections import Counter
from pathlib import Path

import pytest
from quorate.v1 import collection_pb2 as pb
from quorate.v1.event_pb2 import ListEventsRequest, ListEventsResponse

from callers import at_rate, clients
from crowd import ROOM, Crowd, assert_answered, crowd, errors
from flood import ALONE, CAPACITY
from harness.waiting import until

REACH_SECONDS, WINDOW_SECONDS = 30, 5
# Longer than the 40 s after which a replica that is not needed goes.
STEADY_SECONDS = 45


def utilisation(it: Crowd, since: float, seconds: float) -> float:
    answered = sum(since < one.ended <= since + seconds and not one.error for one in it.searches)
    return answered / (seconds * CAPACITY * len(it.nodes))


async def logged_in(it: Crowd, seconds: float) -> list[str]:
    """What the log gets from now on."""
    listed = await it.client.call(
        pb.ListCollectionsRequest(page_size=1), pb.ListCollectionsResponse
    )
    await asyncio.sleep(seconds)
    request = ListEventsRequest(from_revision=listed.header.revision + 1)
    records = (await it.client.call(request, ListEventsResponse)).records
    return [f"{one.revision}: {[event.text for event in one.events]}" for one in records]


async def test_most_searches_are_of_one_tenant(work: Path, crowd_size: int) -> None:
    async def search() -> None:
        await it.search(it.any_of(*[[hot]] * 4, others).name, ALONE)

    async def copies() -> int:
        return len((await it.operator.describe(hot.name)).replicas)

    async def has_one_copy() -> bool:
        held = it.noted("loaded") - it.noted("released")
        return await copies() == held[hot.serial] == 1

    async def decision() -> str:
        said = (await it.operator.describe(hot.name)).load.demand_decision.rpartition(" (")[0]
        assert said and said in (await it.cluster.cli("explain", "collection", hot.name)).stdout
        return said

    async with crowd(work, crowd_size) as it:
        hot, *others = it.tenants[:41]
        await it.fill()
        await it.heat([hot, *others])
        began = time.monotonic()
        async with clients(24, search):
            await asyncio.sleep(REACH_SECONDS)
            starts = range(0, REACH_SECONDS, WINDOW_SECONDS)
            rising = [utilisation(it, began + at, WINDOW_SECONDS) for at in starts]
            print(f"of the capacity, each {WINDOW_SECONDS} s: {[f'{u:.0%}' for u in rising]}")
            assert rising[-1] >= 0.8
            heated, count = await decision(), await copies()
            logged = await logged_in(it, STEADY_SECONDS)
        steady = utilisation(it, began + REACH_SECONDS, STEADY_SECONDS)
        print(f"then {steady:.0%} on {count} replicas, and {len(logged)} records: {heated}")
        assert steady >= 0.8 and not logged and f"{count} replicas" in heated

        cooling = time.monotonic()
        async with at_rate(5, lambda: it.search(it.any_of([hot, *others]).name, ALONE)):
            await until("the copies go", has_one_copy, 90)
        print(f"the copies went after {time.monotonic() - cooling:.0f} s: {await decision()}")
        assert await decision() != heated
        print(f"failed: {dict(errors(it.searches))}")
        # Until the copies are there, the tenant's one node is overloaded, and may say so.
        assert set(errors(it.searches)) <= {"OVERLOADED"}
        assert_answered([one for one in it.searches if one.began > began + REACH_SECONDS])
        it.assert_was_well()


async def test_an_even_load_changes_nothing(work: Path, crowd_size: int) -> None:
    """The nodes are saturated, so that searches queue and overlap as those of a hot tenant do."""
    async with crowd(work, crowd_size) as it:
        hot = it.tenants[:70]
        await it.heat(hot)
        async with clients(24, lambda: it.search(it.any_of(hot).name, ALONE)):
            await asyncio.sleep(REACH_SECONDS)
            logged = await logged_in(it, STEADY_SECONDS)
        copies = Counter(one.replica_number for one in await it.operator.collections())
        print(f"{len(logged)} records in {STEADY_SECONDS} s; tenants by replicas: {dict(copies)}")
        assert not logged and copies[1] == len(hot)
        assert_answered(it.searches)


@pytest.mark.parametrize("nodes", [4, 40])
async def test_a_tenant_wakes_where_its_files_are(work: Path, crowd_size: int, nodes: int) -> None:
    """Each is loaded twice at most. With more loads, every one of four nodes would soon have it."""
    async with crowd(work, crowd_size, nodes) as it:
        chosen = it.tenants[: 5 * ROOM]
        await it.scan(chosen)
        before = {name: it.noted("loaded", name) for name in it.nodes}
        await it.scan(it.random.sample(chosen, len(chosen)))
        loads = Counter[bool]()
        for name, had in before.items():
            for serial, times in (it.noted("loaded", name) - had).items():
                loads[serial in had] += times
        share = loads[True] / loads.total()
        print(f"{share:.1%} of {loads.total()} repeated loads went to a node that had the files")
        assert loads.total() >= len(chosen) - ROOM and share >= 0.8
