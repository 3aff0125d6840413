"""Seeded changes of thousands of tenants, first without faults of machines and then with them."""

import asyncio
import contextlib
import itertools
import signal
import time
from collections.abc import AsyncIterator
from pathlib import Path
from random import Random

import pytest

from callers import at_rate
from cluster import SHORT_SESSIONS, WRITERS
from crowd import PATIENT, ROOM, Crowd, assert_answered, crowd, errors
from crowd_changes import Changes
from harness.waiting import until
from vectordb.processes import MEMBERS

CALM_SECONDS, FAULTS = 10, 3
# Longer than a session, and than a router's lease.
ABSENT_SECONDS = 6


async def kill(it: Crowd, names: list[str], seconds: float) -> None:
    it.cluster.kill(*names)
    await asyncio.sleep(seconds)
    await asyncio.gather(*map(it.cluster.restart, names))


async def suspend(it: Crowd, name: str) -> None:
    """It wakes with what it knew before."""
    it.cluster.running[name].send_signal(signal.SIGSTOP)
    await asyncio.sleep(ABSENT_SECONDS)
    it.cluster.running[name].send_signal(signal.SIGCONT)


async def kill_a_node_and_a_writer(it: Crowd, random: Random) -> None:
    await kill(it, [random.choice(it.nodes), random.choice(WRITERS)], random.uniform(0, 3))


async def kill_the_leader(it: Crowd, random: Random) -> None:
    await kill(it, [await it.cluster.leader()], random.uniform(1, 3))


async def kill_the_leader_and_both(it: Crowd, random: Random) -> None:
    names = [await it.cluster.leader(), random.choice(it.nodes), random.choice(WRITERS)]
    await kill(it, names, random.uniform(0, 3))


async def lose_a_node(it: Crowd, random: Random) -> None:
    """It stays away until the group has ended its session."""
    name = random.choice(it.nodes)
    it.cluster.kill(name)
    await until(f"the group gives {name} up", lambda: it.cluster.is_empty(name), PATIENT)
    await it.cluster.restart(name)


async def drain_a_node(it: Crowd, random: Random) -> None:
    name = random.choice(it.nodes)
    await it.operator.drain(name)
    await until(f"{name} is empty", lambda: it.cluster.is_empty(name), PATIENT)
    await it.operator.undrain(name)


async def change_the_leader(it: Crowd, random: Random) -> None:
    """The new one sends all directives again."""
    await it.cluster.cli("member", "transfer-leader")


async def lose_the_quorum(it: Crowd, random: Random) -> None:
    await kill(it, random.sample(MEMBERS, 2), ABSENT_SECONDS)


async def suspend_a_node(it: Crowd, random: Random) -> None:
    await suspend(it, random.choice(it.nodes))


async def suspend_a_writer(it: Crowd, random: Random) -> None:
    await suspend(it, random.choice(WRITERS))


async def suspend_the_leader(it: Crowd, random: Random) -> None:
    await suspend(it, await it.cluster.leader())


async def cut_a_router_off(it: Crowd, random: Random) -> None:
    for is_silent, seconds in ((True, ABSENT_SECONDS), (False, 0)):
        for relay in it.cluster.relays:
            relay.is_silent = is_silent
        await asyncio.sleep(seconds)


# Four seeds in a row have each of them.
KINDS = [
    kill_a_node_and_a_writer,
    kill_the_leader,
    suspend_a_node,
    lose_the_quorum,
    drain_a_node,
    suspend_a_writer,
    suspend_the_leader,
    lose_a_node,
    cut_a_router_off,
    kill_the_leader_and_both,
    change_the_leader,
]


@contextlib.asynccontextmanager
async def mixing(changes: Changes) -> AsyncIterator[None]:
    """Changes begin at a fixed rate, so that some that wait for a fault do not hold up all."""
    async with at_rate(20, changes.search), at_rate(10, changes.change):
        yield


async def run(work: Path, seed: int, count: int, faults: int, is_idle: bool = True) -> None:
    async def all_answer() -> bool:
        late[:] = [one.name for one in await asyncio.gather(*map(it.search, late)) if one.error]
        return not late

    settings = SHORT_SESSIONS | {"stale_read_ms": 60_000, "replace_dead_query_nodes": True}
    async with crowd(work, count, seed=seed, **settings) as it:
        await it.add_writers(it.tenants)
        await it.fill()
        # A debug build on a busy machine falls seconds behind these rates.
        changes, random = Changes(it) if is_idle else Changes(it, PATIENT), Random(seed)
        it.searches.clear()
        it.findings.clear()
        async with mixing(changes):
            await asyncio.sleep(CALM_SECONDS)
        print(f"without faults: {len(it.searches)} searches after {dict(changes.done)}")
        calm = [one for one in it.searches if one.existed]
        # Whoever accepts a stale answer gets one after 0.3 s, which a busy machine can take.
        assert_answered([one for one in calm if is_idle or not (one.accept_stale and one.stale)])
        it.assert_was_well()

        it.searches.clear()
        async with mixing(changes):
            chosen = [KINDS[(seed * faults + at) % len(KINDS)] for at in range(faults)]
            for fault in random.sample(chosen, faults):
                print(f"{time.strftime('%X')} {fault.__name__}")
                await fault(it, random)
                await asyncio.sleep(random.uniform(0, 2))
        searches = [one for one in it.searches if one.existed]
        stale, failed = sum(one.stale for one in searches), errors(searches)
        print(
            f"seed {seed}: {len(searches) - stale - failed.total()} right, {stale} stale,", end=" "
        )
        print(f"failed {dict(failed)}; in all {dict(changes.done)}")

        names = (one.name for one in it.tenants if one.name in changes.changed)
        while late := list(itertools.islice(names, 24)):
            await until("every tenant that was changed answers", all_answer, PATIENT)


async def test_changes_and_faults(work: Path, seed: int, crowd_size: int) -> None:
    await run(work, seed, crowd_size, FAULTS)


@pytest.mark.gate
async def test_changes_of_a_few(work: Path) -> None:
    await run(work, 1, 2 * ROOM, faults=0, is_idle=False)
