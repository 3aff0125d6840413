"""A group of the last release is upgraded under the database."""

from pathlib import Path
from random import Random

import tenant_faults
from cluster import WRITERS, Cluster
from harness.paths import ROOT
from harness.waiting import until
from service import CONFIG, serving
from tenant_seeds import Fault
from vectordb.processes import MEMBERS


async def lead(cluster: Cluster, name: str) -> None:
    if await cluster.leader() != name:
        await cluster.cli("member", "transfer-leader", "--to", name[-1])


async def upgrade(cluster: Cluster, name: str) -> None:
    async def has_caught_up() -> bool:
        return (await cluster.cli("member", "witness", check=False)).returncode == 0

    cluster.running[name].terminate()
    await until(f"{name} stops", lambda: cluster.running[name].poll() is not None)
    await cluster.restart(name)
    await until(f"{name} catches up", has_caught_up)


async def test_in_turn(binary: Path, work: Path, old: str) -> None:
    cluster, random = Cluster(work, CONFIG), Random(0)
    cluster.program = str(ROOT / old)
    async with cluster.group(), serving(cluster, 6) as running:
        tenants = running.tenants

        async def suffer(*chosen: Fault) -> None:
            for fault in chosen:
                await fault(running, random)
                await running.supervisor.all_are_up()
                await tenants.answer()

        cluster.program = str(binary)
        await upgrade(cluster, MEMBERS[0])
        for name in MEMBERS[:2]:  # a new leader, then an old one
            await lead(cluster, name)
            await suffer(
                tenant_faults.move_names,
                tenant_faults.create_what_exists,
                tenant_faults.a_query_crashes,
                tenant_faults.drain,
                tenant_faults.compact_and_change_leader,
            )
            await cluster.cli("member", "witness")
        for name in MEMBERS[1:]:
            await upgrade(cluster, name)

        await cluster.cli("member", "raise-level", "11")
        await tenants.mark()
        await suffer(
            tenant_faults.go_cold,
            tenant_faults.compact_and_change_leader,
            tenant_faults.a_load_crashes,
            tenant_faults.drop_and_create,
        )
        tenants.stop_writing()
        cluster.kill(*WRITERS)  # a writer's files are reported only once its term is over
        for name in WRITERS:
            await cluster.restart(name)

        async def has_no_garbage() -> bool:
            return not await tenants.unneeded_files()

        await until("every file that is not needed is deleted", has_no_garbage)
        await tenants.answer()
        await cluster.cli("member", "witness")
    searches = tenants.searches()
    print(f"{len(searches)} searches, {sum(bool(it.error) for it in searches)} failed")
