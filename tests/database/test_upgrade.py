"""A released group is upgraded under the database. Below level 8 its rows stay in the log."""

import signal
from pathlib import Path
from random import Random

import pytest
import quorate

import faults
from cluster import NODES, Cluster
from harness.paths import ROOT
from harness.waiting import until
from vectordb.processes import MEMBERS


async def test_upgrade(binary: Path, work: Path, old: str) -> None:
    async def lead(name: str) -> None:
        if await cluster.leader() != name:
            await cluster.cli("member", "transfer-leader", "--to", name[-1])
        await cluster.answers()

    async def upgrade(name: str) -> None:
        async def has_caught_up() -> bool:
            return (await cluster.cli("member", "witness", check=False)).returncode == 0

        cluster.running[name].terminate()
        await until(f"{name} stops", lambda: cluster.running[name].poll() is not None)
        await cluster.restart(name)
        await until(f"{name} catches up", has_caught_up)

    cluster = Cluster(work)
    cluster.program = str(ROOT / old)
    async with cluster.group():
        await cluster.add_nodes(*NODES[:3])
        await cluster.fill(800, writers=2, is_sealed=False)
        await cluster.load()
        cluster.beside(cluster.judge.keep_writing())
        cluster.program = str(binary)
        await upgrade(MEMBERS[0])
        for name in MEMBERS[:2]:  # a new leader, then an old one
            await lead(name)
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
            await upgrade(name)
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
