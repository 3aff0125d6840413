"""What operators do to a service for many tenants, and what it tells them meanwhile."""

import asyncio
import signal
import time
from pathlib import Path

import pytest

from callers import clients
from cluster import WRITERS
from crowd import APART_SECONDS, PATIENT, ROOM, ROOM_ROWS, assert_answered, crowd
from harness.waiting import until
from rows import ROW_BYTES

NODE_BYTES = ROOM_ROWS * ROW_BYTES / 4


@pytest.mark.parametrize(("searched", "times"), [(130, 2), (300, 3)])
async def test_a_new_leader_misses_as_much_memory(
    work: Path, crowd_size: int, searched: int, times: int
) -> None:
    """An autoscaler goes by this figure."""

    async def spare_nodes() -> float:
        return await it.cluster.spare_bytes() / NODE_BYTES

    async def has_another_leader() -> bool:
        return await it.cluster.leader() != leader

    async with crowd(work, crowd_size) as it:
        for _ in range(times):
            await it.scan(it.tenants[:searched])
            await asyncio.sleep(APART_SECONDS)
        await it.are_idle()
        before, leader = await spare_nodes(), await it.cluster.leader()
        await it.cluster.cli("member", "transfer-leader")
        await until("another member leads", has_another_leader)
        await until("it gives the figure", spare_nodes)
        after = await spare_nodes()
        print(f"spare memory, in nodes: {before:.2f} before, {after:.2f} after")
        assert before < 0 and after < 0 and abs(after - before) < 0.5


async def test_a_rolling_restart_leaves_the_writers_even(work: Path, crowd_size: int) -> None:
    async def are_even() -> bool:
        """As docs/moving.md promises: 32 beyond a quarter above the mean."""
        counts = (await it.channels_by_writer()).values()
        return sum(counts) == crowd_size and max(counts) <= 1.25 * crowd_size / len(WRITERS) + 32

    async def restart(name: str) -> None:
        process = it.cluster.running[name]
        process.send_signal(signal.SIGTERM)
        await until(f"{name} ends", lambda: process.poll() == 0, PATIENT)
        await it.cluster.restart(name)
        await it.cluster.registered(it.operator, name)

    async with crowd(work, crowd_size) as it:
        await it.add_writers(it.tenants)
        for name in WRITERS:
            await restart(name)
        began = time.monotonic()
        try:
            await until("the channels are evened out", are_even, 2 * PATIENT)
        finally:
            print(f"{await it.channels_by_writer()} after {time.monotonic() - began:.0f} s")


@pytest.mark.gate
async def test_more_replicas_take_the_room_of_cold_tenants(work: Path) -> None:
    async with crowd(work, 2 * ROOM) as it:
        wide = it.new_tenant()  # larger than any gap that the others leave
        await it.put({wide: [wide.new_rows(100)]})
        await it.heat([wide])
        await it.fill()
        await it.are_idle()
        await it.cluster.cli("collection", "update", wide.name, "--replicas=4", "--wait=45s")
        assert all(it.noted("loaded", name)[wide.serial] for name in it.nodes)
        assert_answered([await it.search(wide.name)])


async def test_new_tenants_leave_health_well(work: Path) -> None:
    async with crowd(work, 1, nodes=1) as it:
        await it.add_writers(it.tenants)
        it.findings.clear()
        async with clients(2, it.ask_health):
            for number in range(2, 202):
                await it.operator.create_collection(number, f"t{number}", [f"t{number}_0"])
        assert not {one.text for one in it.findings}
