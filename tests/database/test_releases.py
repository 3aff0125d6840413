"""The last release's examples and programs run unchanged on today's group, with drains."""

import asyncio
import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import quorate
from quorate.v1 import channel_pb2
from quorate.v1.collection_pb2 import SEGMENT_LEVEL_L0

import released
from cluster import Cluster
from flood import CAPACITY, SECONDS
from harness.paths import ROOT, quorate_binary
from harness.waiting import until
from vectordb.database import COLLECTION
from words import add_tenant, word_nodes

CHANNELS = [f"orders_{it}" for it in range(6)]


@contextlib.asynccontextmanager
async def upgraded(work: Path, old: str) -> AsyncIterator[Cluster]:
    """Today's members, with the release's command line."""
    cluster = Cluster(work)
    async with cluster.group():
        cluster.program = str(ROOT / old)
        yield cluster


def sources(work: Path, old: str) -> tuple[Path, dict[str, str]]:
    """The release's checkout, and the environment in which its Python runs."""
    release = released.unpack(old, work / "release")
    path = [released.build_package(release), release / "examples/vectordb"]
    return release, {"PYTHONPATH": os.pathsep.join(map(str, path))}


async def commits_go_on(cluster: Cluster, owners: set[str]) -> None:
    """Waits until exactly these have the channels, and then for a new position of each channel."""
    seen: dict[str, set[tuple[int, bytes]]] = {it: set() for it in CHANNELS}

    async def have_moved() -> bool:
        request = channel_pb2.ListChannelsRequest()
        channels = (await cluster.client.call(request, channel_pb2.ListChannelsResponse)).channels
        if {it.owner.node_name for it in channels} == owners:
            for it in channels:
                seen[it.spec.name].add((it.term, it.committed_positions))
        return all(len(it) > len({term for term, _ in it}) for it in seen.values())

    await until(f"{owners} commit positions", have_moved)


async def test_its_python_data_node(work: Path, old: str) -> None:
    release, env = sources(work, old)
    async with upgraded(work, old) as cluster:

        def script(name: str, *words: str) -> list[str]:
            file = release / "examples/python" / name
            return [sys.executable, str(file), "--coordinators", cluster.coordinators, *words]

        async def tool(*words: str) -> str:
            command = script("operator_tool.py", *words)
            said = await asyncio.to_thread(subprocess.check_output, command, env=os.environ | env)
            return said.decode()

        for name in ("py1", "py2"):
            cluster.spawn(name, script("data_node.py", "--name", name), env)
        await cluster.registered(cluster.operator, "py1", "py2")
        await tool("watch", *CHANNELS)
        await commits_go_on(cluster, {"py1", "py2"})
        await tool("drain", "py1")
        await commits_go_on(cluster, {"py2"})
        assert (await tool("list")).count("\twatched\tpy2\t") == len(CHANNELS)
        assert "py2" in await tool("explain", CHANNELS[0])


async def test_its_data_worker(work: Path, old: str) -> None:
    async with upgraded(work, old) as cluster:
        await start_workers(cluster, ["d1", "d2"], "--commit-every=200ms")
        await cluster.cli("channel", "add", *CHANNELS, "--collection=1")
        await commits_go_on(cluster, {"d1", "d2"})
        await cluster.cli("node", "drain", "d1", "--wait=20s")
        await commits_go_on(cluster, {"d2"})


async def test_its_query_worker(work: Path, old: str) -> None:
    """It has no rows to search. Today's writer seals segments and deletions meanwhile."""
    async with upgraded(work, old) as cluster:
        await start_workers(cluster, ["a1", "b1"], "--role=query", "--load-ms=1500")
        await cluster.fill(400)
        await cluster.cli("collection", "load", COLLECTION)
        await cluster.operator.wait_loaded(COLLECTION, 45)
        cluster.beside(cluster.judge.keep_writing())
        await drain_in_turn(cluster)


async def test_its_database(work: Path, old: str) -> None:
    """Its writer and query nodes under the judge, and its demo."""
    release, env = sources(work, old)
    async with upgraded(work, old) as cluster:
        cluster.worker_module = "vectordb.worker"
        cluster.worker_env = env
        await cluster.serve(2, rows=400)
        cluster.beside(cluster.judge.keep_writing())
        await drain_in_turn(cluster)
        await cluster.answers()
    demo = [sys.executable, "-m", "vectordb", "--seconds=5", f"--quorate={quorate_binary()}"]
    said = await asyncio.to_thread(subprocess.check_output, demo, env=os.environ | env)
    assert re.search(rb"in all: [1-9]\d* answered, \d+ stale, 0 failed, 0 wrong", said)


async def test_its_router_with_an_overloaded_node(work: Path, old: str) -> None:
    _, env = sources(work, old)
    async with word_nodes(work, "a1") as cluster:
        await add_tenant(cluster, 1, "t")
        command = [sys.executable, str(Path(__file__).with_name("flood.py")), "t"]
        env = os.environ | env | {"QUORATE_COORDINATORS": cluster.coordinators}
        said = await asyncio.to_thread(lambda: subprocess.check_output(command, env=env))
        outcomes = json.loads(said)
        print(outcomes)
        assert outcomes["answered"] >= 0.8 * CAPACITY * SECONDS and outcomes["OVERLOADED"]


async def test_its_query_nodes_with_a_fatal_query(work: Path, old: str) -> None:
    _, env = sources(work, old)
    names = ["a1", "b1", "a2", "b2"]
    async with word_nodes(work) as cluster:
        cluster.worker_env["PYTHONPATH"] = f"{env['PYTHONPATH']}:{Path(__file__).parent}"
        await cluster.add_nodes(*names)
        await add_tenant(cluster, 1, "t", replicas=len(names))
        with pytest.raises(quorate.QuorateError, match="this query of collection t ended"):
            await cluster.router.search("t", b"fatal 0", timeout=60)
        assert (await cluster.router.search("t", b"", timeout=60)).parts == [b"t"]


async def start_workers(cluster: Cluster, names: list[str], *flags: str) -> None:
    for name in names:
        command = [cluster.program, "worker", f"--name={name}", *flags]
        cluster.spawn(name, command, {"QUORATE_COORDINATORS": cluster.coordinators})
    await cluster.registered(cluster.operator, *names)


async def drain_in_turn(cluster: Cluster) -> None:
    """With the release's command, each time after new deletions have been handed off."""
    seen: set[int] = set()

    async def has_new_deletions() -> bool:
        searched = (it.spec for it in await cluster.operator.segments(COLLECTION) if it.in_current)
        new = {it.segment_id for it in searched if it.level == SEGMENT_LEVEL_L0} - seen
        seen.update(new)
        return bool(new)

    await until("deletions are handed off", has_new_deletions)
    for name in ("a1", "b1", "a1"):
        await cluster.cli("node", "drain", name, "--wait=30s")
        await cluster.cli("node", "undrain", name)
        await has_new_deletions()
        await until("hand-offs go on", has_new_deletions)
