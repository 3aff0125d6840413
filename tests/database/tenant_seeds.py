"""One seeded run of a service for many tenants."""

import dataclasses
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from random import Random

import tenant_faults as faults
from harness.waiting import until
from service import CONFIG, Service, service
from vectordb.store import Config

Fault = Callable[[Service, Random], Awaitable[None]]

ALL = [
    faults.drain,
    faults.compact_and_change_leader,
    faults.move_names,
    faults.create_what_exists,
    faults.drop_and_create,
    faults.go_cold,
    faults.a_load_crashes,
    faults.a_load_fails,
    faults.fill_the_nodes,
    faults.kill_a_node,
    faults.bad_queries,
    faults.a_query_crashes,
    faults.segments_break,
]


def plan(seed: int) -> list[Fault]:
    return Random(seed).sample(ALL, len(ALL))


async def run(
    folder: Path, seed: int, kind: str, count: int, chosen: Sequence[Fault], config: Config = CONFIG
) -> None:
    """Every fourth seed has two shards in a collection, and every third tenant one replica.

    With `go_cold` among the faults, some tenants are loaded on demand throughout.
    """
    config, random = dataclasses.replace(config, shards=1 if seed % 4 else 2), Random(seed)
    async with service(
        folder,
        count,
        kind,
        seed,
        config,
        lambda number: 2 if number % 3 else 1,
        {"segment_cooldown_max_ms": 5000},
    ) as running:
        cluster, tenants = running.cluster, running.tenants
        files = cluster.store.segment_files()
        if faults.go_cold in chosen:
            await tenants.mark()
        for fault in chosen:
            print(f"{time.strftime('%X')} {fault.__name__}")
            await fault(running, random)
            await running.supervisor.all_are_up()
            await tenants.answer()
        print(f"{time.strftime('%X')} the end")

        async def has_no_garbage() -> bool:
            return not await tenants.unneeded_files()

        tenants.stop_writing()
        await until("all segments are handed off", running.health.is_handed_off)
        await until("no sound segment is a suspect", running.has_no_suspects)
        await until("every file that is not needed is deleted", has_no_garbage)
        assert set(files) - set(cluster.store.segment_files())
        await tenants.answer()
    searches = tenants.searches()
    failed = sum(bool(it.error) for it in searches)
    said = sorted({reason for it in running.health.explained.values() for reason in it})
    print(f"seed {seed}, {kind}: {len(searches) - failed} right, {failed} failed,", end=" ")
    print(f"{tenants.releases} releases,", end=" ")
    print(f"{len(running.supervisor.deaths)} deaths; health said {said}")
