"""The command line on names, drops and garbage. What it advises is run as printed."""

import json
import re
import shlex
import threading
import time
from pathlib import Path

import pytest
import quorate

from cluster import Cluster
from harness.waiting import until
from words import Words, add_node, add_tenant, found, refused


async def follow(cluster: Cluster, said: str) -> None:
    (advice,) = re.findall(r"`quorate ([^`]*)`", said)
    await cluster.cli(*shlex.split(advice))


@pytest.mark.gate
async def test_names_aliases_and_drops(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        operator = cluster.operator
        await operator.create_collection(1, "one", ["-it's one"])
        await operator.create_collection(2, "two", ["two_0"])
        await cluster.cli("collection", "rename", "one", "first")
        for name, collection_id in (("first", 1), ("2", 2)):
            await cluster.cli("collection", "alias", "live", name)
            assert (await operator.describe("live")).spec.collection_id == collection_id
        taken = await cluster.cli("collection", "rename", "first", "live", check=False)
        assert taken.returncode and "live" in taken.stderr
        await cluster.cli("collection", "alias", "live", "--remove")
        for name in ("one", "live"):
            async with refused("COLLECTION_NOT_FOUND"):
                await operator.describe(name)

        await cluster.cli("collection", "rename", "two", "1")
        for command in (
            *(f"collection {it}" for it in ("drop", "release", "load", "describe", "progress")),
            *("explain collection", "replica list --collection", "channel list --collection"),
        ):
            doubtful = await cluster.cli(*command.split(), "1", check=False)
            assert doubtful.returncode == 4 and "write /first or /1" in doubtful.stderr, command
        await cluster.cli("collection", "rename", "id:2", "42")
        assert "write /42" in (await cluster.cli("collection", "release", "42", check=False)).stderr
        await cluster.cli("collection", "rename", "/42", "two")

        await cluster.cli("collection", "drop", "/first")
        await cluster.cli("collection", "drop", "two", "--with-channels")
        assert not await operator.collections()
        assert not json.loads((await cluster.cli("channel", "list", "--output=json")).stdout)


async def test_the_list_of_garbage_and_the_reach_of_backups(work: Path) -> None:
    async def listed() -> list[str]:
        garbage = json.loads((await cluster.cli("garbage", "list", "--output=json")).stdout)
        return [bytes.fromhex(it["metadata"]).decode() for it in garbage["segments"]]

    cluster = Cluster(work)
    cluster.member_flags = [f"--backup-to={work / 'backups'}"]
    async with cluster.group():
        await follow(cluster, (await cluster.cli("garbage", "list")).stderr)
        assert not await cluster.health_says("backup_outlasts_files")
        await cluster.operator.configure(garbage_retention_ms=1000)
        await add_node(cluster, "a1", Words())
        await add_tenant(cluster, 1, "one")
        await cluster.cli("collection", "drop", "one", "--with-channels")
        await until("its file is listed", listed)
        await cluster.follow_advice("backup_outlasts_files", "settings set")
        assert not await cluster.health_says("backup_outlasts_files")
        assert await listed() == ["one"]


async def test_a_hand_over_that_stands_still(work: Path) -> None:
    class Slow(Words):
        def lead(self, collection_id: int, channel: str) -> quorate.ShardLeader[bytes]:
            may_lead.wait(45)
            return super().lead(collection_id, channel)

    may_lead = threading.Event()
    async with Cluster(work).group() as cluster:
        await add_node(cluster, "a1", Words())
        for number in range(1, 4):
            await add_tenant(cluster, number, f"tenant{number}")
        await add_node(cluster, "b1", Slow())
        await cluster.operator.drain("a1")

        async def names_all() -> bool:
            findings = await cluster.operator.health()
            return sum(it.reason == "hand_over_stalled" for it in findings) == 3

        await until("health names each hand-over", names_all)
        printed = (await cluster.cli("health")).stdout
        assert printed.count("has not reached its next leader") == 1, printed
        assert await found(cluster.router, "tenant1") == ["tenant1"]
        may_lead.set()
        await cluster.operator.wait_drained("a1", wait=45)
        assert not await cluster.health_says("hand_over_stalled")


async def test_a_restore_warns_also_after_the_list_was_turned_off(work: Path) -> None:
    async def is_listed() -> bool:
        return bool((await cluster.operator.garbage()).segments)

    async def warns() -> bool:
        plan = await cluster.cli("backup", "restore", backups, f"--at={before}", "--dry-run")
        warning = r'of a channel: "one"\. Everything is retained from \d{4}-\d\d-\d\dT\S+Z on'
        return bool(re.search(warning, plan.stderr))

    async def is_backed_up() -> bool:
        status = json.loads((await cluster.cli("status", "--output=json")).stdout)
        return bool((status.get("backup") or {}).get("through_ms", 0) >= turned_off * 1000)

    cluster, backups = Cluster(work), str(work / "backups")
    cluster.member_flags = [f"--backup-to={backups}"]
    async with cluster.group():
        await add_node(cluster, "a1", Words())
        await add_tenant(cluster, 1, "one")
        await add_tenant(cluster, 2, "two")
        turned_off = 0.001
        await until("the backup has begun", is_backed_up)
        await cluster.operator.allocate_ids(1)
        before = (await cluster.operator.describe(1)).header.revision
        await cluster.operator.configure(collect_garbage=True, garbage_retention_ms=1000)
        await cluster.operator.drop(1)
        await until("its file is listed", is_listed)
        turned_off = time.time()
        await cluster.operator.configure(collect_garbage=False)
        await until("the backup has caught up", is_backed_up)
        assert await warns()
