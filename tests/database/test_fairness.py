"""Among thousands of tenants, none pushes out or starves the others."""

import asyncio
import itertools
import time
from pathlib import Path

import pytest

from callers import at_rate, clients
from crowd import PATIENT, ROOM, ROOM_ROWS, assert_answered, crowd, errors
from harness.waiting import until
from health import OF_SEARCHES

HOT = 70


async def hot_ones_stay(work: Path, count: int, read: int, pages: int) -> None:
    """They are idle meanwhile, so that only their past protects them."""
    async with crowd(work, count) as it:
        hot, others = it.tenants[:HOT], it.tenants[HOT:][:read]
        await it.heat(hot)
        began = time.monotonic()
        await it.scan(others, 24, pages)
        released = it.noted("released")
        lost = [await it.operator.describe(one.name) for one in hot if one.serial in released]
        stayed = HOT - len(lost)
        print(f"{stayed} of {HOT} hot tenants stayed loaded,", end=" ")
        print(f"while {len(others)} others were read in {time.monotonic() - began:.0f} s")
        assert stayed >= 0.95 * HOT, "\n".join(one.load.demand_decision for one in lost)
        it.assert_was_well()


async def test_a_scan_of_all_tenants(work: Path, crowd_size: int) -> None:
    await hot_ones_stay(work, crowd_size, crowd_size, pages=1)


@pytest.mark.gate
async def test_a_scan_of_a_few(work: Path) -> None:
    await hot_ones_stay(work, 2 * ROOM, 2 * ROOM, pages=1)


async def test_an_export_in_pages(work: Path, crowd_size: int) -> None:
    """Of four times the room. All would take so long that the idle hot ones are rightly cold."""
    await hot_ones_stay(work, crowd_size, 4 * ROOM, pages=2)


@pytest.mark.parametrize("by", ["writes", "imports"])
async def test_a_tenant_outgrows_the_cluster(work: Path, crowd_size: int, by: str) -> None:
    """Half of the others' searches are of hot tenants, and half need a load."""

    async def search_another() -> None:
        await it.search(it.any_of(hot, cold).name)

    async with crowd(work, crowd_size) as it:
        growing, hot, cold = it.tenants[0], it.tenants[1:31], it.tenants[31:]
        await it.add_writers([growing], ["w1"])
        await it.heat([growing, *hot])
        it.searches.clear()
        async with (
            at_rate(20, search_another),
            at_rate(2.5, lambda: it.search(growing.name, timeout=2)),
        ):
            for row in growing.new_rows(50, f"*{ROOM_ROWS // 40}"):
                if by == "writes":
                    it.write(growing, row)
                else:
                    await it.import_rows(growing, [row], wait=0)
                await asyncio.sleep(0.4)
            await asyncio.sleep(15)  # for so long it is watched at its full size
        own = [one for one in it.searches if one.name == growing.name]
        others = [one for one in it.searches if one.name != growing.name]
        share = 1 - errors(others).total() / len(others)
        print(f"{share:.1%} of {len(others)} searches of others succeeded: {dict(errors(others))}")
        print(f"of its own {len(own)}, these failed: {dict(errors(own))}")
        assert share >= 0.99
        it.findings.clear()
        await it.ask_health()
        causes = OF_SEARCHES if own[-1].error else {"hand_off_stalled"}
        assert it.said_of(growing) & causes, (own[-1], it.findings)


async def test_a_large_tenant_under_a_stream_of_small_ones(work: Path, crowd_size: int) -> None:
    """It has the size of 1.3 nodes. Its own time is that on nodes full of idle tenants."""

    async def seconds_to_wake() -> float:
        done = await it.search(large.name, timeout=15)
        assert_answered([done])
        await it.operator.release(large.name, wait=PATIENT)
        return done.ended - done.began

    async def small_ones_fill_the_nodes() -> None:
        enough = len(it.searches) + ROOM
        await until("small tenants are loaded", lambda: len(it.searches) > enough)

    async with crowd(work, crowd_size) as it:
        large, small = it.new_tenant(), itertools.cycle(it.tenants)
        await it.put({large: [[row] for row in large.new_rows(4, f"*{ROOM_ROWS * 13 // 160}")]})
        await it.fill()
        await it.are_idle()
        own, times = await seconds_to_wake(), []
        async with clients(12, lambda: it.search(next(small).name)):
            for _ in range(3):
                await small_ones_fill_the_nodes()
                times.append(await seconds_to_wake())
        print(f"alone it loads in {own:.2f} s; under the stream in {[round(s, 2) for s in times]}")
        assert max(times) <= 3 * own
        assert_answered(it.searches)
        it.assert_was_well()
