"""A released group is upgraded under the database."""

import dataclasses
import math
import signal
from pathlib import Path
from random import Random

import pytest
import quorate

import faults
import tenant_faults
from cluster import NODES, WRITERS, Cluster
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


@pytest.mark.release(before=(0, 2))
async def test_from_below_level_8(binary: Path, work: Path, old: str) -> None:
    """Until the level is raised, the rows stay in the log."""
    cluster = Cluster(work)
    cluster.program = str(ROOT / old)
    async with cluster.group():
        await cluster.add_nodes(*NODES[:3])
        await cluster.fill(800, writers=2, is_sealed=False)
        await cluster.load()
        cluster.beside(cluster.judge.keep_writing())
        cluster.program = str(binary)
        await upgrade(cluster, MEMBERS[0])
        for name in MEMBERS[:2]:  # a new leader, then an old one
            await lead(cluster, name)
            await cluster.answers()
            with pytest.raises(quorate.QuorateError) as refused:
                await cluster.operator.allocate_ids(1)
            assert refused.value.reason in ("LEVEL_TOO_LOW", "UNIMPLEMENTED")
            # Nothing that is new in a session may reach the log of old members.
            await cluster.cli("node", "revoke", "b1")
            await cluster.registered(cluster.operator, "b1")
            cluster.running["a1"].send_signal(signal.SIGUSR1)
            await until("a1 drains instead", lambda: cluster.running["a1"].poll() == 0)
            await cluster.add_nodes("a1")
            await cluster.answers()
            assert all(it.poll() is None for it in cluster.running.values())
        for name in MEMBERS[1:]:
            await upgrade(cluster, name)
        assert not cluster.events("sealed")

        await cluster.cli("member", "raise-level", "8")
        await cluster.operator.configure(stale_read_ms=60_000, replace_dead_query_nodes=True)
        await until("a compaction", lambda: cluster.events("compacted"))
        await faults.kill_query_node(cluster, Random(0))
        await cluster.answers()
        await cluster.cli("member", "witness")
        cluster.kill(*MEMBERS[:2])
        cluster.beside(cluster.judge.keep_searching(accept_stale=True))
        await until("a stale answer", lambda: any(it.stale for it in cluster.judge.searches))
        print(f"{len(cluster.judge.searches)} searches, {len(cluster.judge.failures())} failed")


@pytest.mark.release(since=(0, 2))
async def test_from_level_8(binary: Path, work: Path, old: str) -> None:
    """The collectors try all along. What was compacted below level 9 is left to them as orphans."""
    cluster, random = Cluster(work, CONFIG), Random(0)
    cluster.store.config = dataclasses.replace(CONFIG, keep_files_seconds=math.inf)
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
            with pytest.raises(quorate.QuorateError):
                await cluster.operator.configure(**CONFIG.garbage_settings())
            with pytest.raises(quorate.QuorateError):
                await cluster.operator.set_on_demand(True, database="")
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

        await cluster.cli("member", "raise-level", "9")
        await cluster.operator.configure(**CONFIG.garbage_settings())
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
