"""Loads that hold Python's interpreter lock, and the process that renews the session meanwhile."""

import asyncio
import contextlib
import json
import os
import signal
import sys
import time
from pathlib import Path

import pytest
import quorate
from quorate._search_pb2 import SearchResponse, SearchShardRequest
from quorate.v1.collection_pb2 import GetShardLeadersRequest, GetShardLeadersResponse

from cluster import SHORT_SESSIONS, Cluster
from harness.paths import ROOT
from harness.waiting import until
from test_package import authority
from vectordb.processes import MEMBERS
from words import Words, add_node, add_tenant, found, refused, segment, sessions

# A session that is not renewed ends within 2.5 s.
BRIEF_SESSIONS = {"ttl_ms": 2000, "expiry_grace_ms": 500, "margin_ms": 1000}


async def start(cluster: Cluster, name: str, **options: object) -> int:
    """Returns its node id."""
    env = {"QUORATE_COORDINATORS": cluster.coordinators, "LOCKS": str(cluster.folder / "locks")}
    command = [sys.executable, str(ROOT / "tests/database/locking.py"), name, json.dumps(options)]
    cluster.spawn(name, command, cluster.worker_env | env)
    await cluster.registered(cluster.operator, name)
    return (await sessions(cluster))[name]


def locks(cluster: Cluster) -> list[str]:
    """The nodes that have taken the lock, once for each time."""
    file = cluster.folder / "locks"
    return file.read_text().split() if file.exists() else []


async def begin_load(cluster: Cluster, *words: str, replicas: int = 1) -> None:
    await cluster.operator.create_collection(9, "heavy", ["heavy_0"], writers=False)
    segments = [segment(number, it) for number, it in enumerate(words, 1)]
    await cluster.operator.import_segments(9, "heavy_0", segments)
    await cluster.operator.load(9, replicas=replicas, wait=0)
    await until("the load holds the lock", lambda: len(locks(cluster)) >= replicas)


def renewer_of(cluster: Cluster, name: str) -> int | None:
    tasks = Path(f"/proc/{cluster.running[name].pid}/task")
    children = (pid for it in tasks.glob("*/children") for pid in it.read_text().split())
    own = (it for it in children if b"_renewer" in Path(f"/proc/{it}/cmdline").read_bytes())
    return next(map(int, own), None)


def has_ended(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] == "Z"
    except FileNotFoundError, ProcessLookupError:
        return True


async def loses_its_session(cluster: Cluster, node_id: int, seconds: float = 15) -> None:
    async def is_gone() -> bool:
        return node_id not in (await sessions(cluster)).values()

    await until("the session ends", is_gone, seconds)


async def outlasts_the_ttl(cluster: Cluster, node_id: int) -> None:
    await asyncio.sleep(2 * BRIEF_SESSIONS["ttl_ms"] / 1000)
    assert node_id in (await sessions(cluster)).values()


async def test_a_load_that_holds_the_lock_for_30_s(work: Path) -> None:
    async with Cluster(work).group(replace_dead_query_nodes=True) as cluster:
        before = {name: await start(cluster, name) for name in ("a1", "b1")}
        await add_tenant(cluster, 1, "one", replicas=2)
        await add_tenant(cluster, 2, "two")
        await begin_load(cluster, "lock 30", replicas=2)
        loading = asyncio.create_task(cluster.operator.wait_loaded(9, wait=60))
        searches, began = [], time.monotonic()
        while not loading.done():
            searches += [
                asyncio.create_task(found(cluster.router, it, timeout=40)) for it in ("one", "two")
            ]
            assert await sessions(cluster) == before
            await asyncio.wait([loading], timeout=0.5)
        await loading
        assert time.monotonic() - began > 25
        assert await asyncio.gather(*searches) == [["one"], ["two"]] * (len(searches) // 2)
        assert await found(cluster.router, "heavy") == ["lock 30"]
        assert await sessions(cluster) == before and sorted(locks(cluster)) == ["a1", "b1"]
        assert "held up the interpreter" in (work / "a1.log").read_text()
        print(f"{len(searches)} searches succeeded")


@pytest.mark.gate
async def test_a_load_outlasts_the_ttl(work: Path) -> None:
    async with Cluster(work).group(**BRIEF_SESSIONS) as cluster:
        node_id = await start(cluster, "a1")
        await begin_load(cluster, "lock 4")
        assert await found(cluster.router, "heavy", timeout=20) == ["lock 4"]
        assert await sessions(cluster) == {"a1": node_id} and locks(cluster) == ["a1"]


@pytest.mark.parametrize("loads_max", [1, 8])
@pytest.mark.parametrize("seconds", [1, 5])
async def test_one_such_load_after_the_other(work: Path, loads_max: int, seconds: int) -> None:
    async with Cluster(work).group(**SHORT_SESSIONS) as cluster:
        node_id = await start(cluster, "a1", loads_max=loads_max)
        words = [f"lock {seconds} {it}" for it in range(15 // seconds)]
        await begin_load(cluster, *words)
        assert await found(cluster.router, "heavy", timeout=45) == sorted(words)
        assert await sessions(cluster) == {"a1": node_id} and len(locks(cluster)) == len(words)


async def test_tls_a_token_and_a_change_of_leader(work: Path) -> None:
    cluster, token = Cluster(work), work / "token"
    group = await authority(cluster, "group", cluster.host)
    cluster.member_flags = [f"--tls-{kind}={file}" for kind, file in group.items()]
    cluster.member_flags.append("--auth-bind-sessions=true")
    cluster.cli_flags = [f"--{kind}-file={file}" for kind, file in group.items()]
    cluster.credentials = quorate.Credentials(group["ca"], None, group["cert"], group["key"])
    cluster.worker_env |= {"QUORATE_CA_FILE": group["ca"], "QUORATE_TOKEN_FILE": str(token)}
    async with cluster.group(leader_grace_ms=1000, **SHORT_SESSIONS):
        await cluster.cli("user", "add", "workers", "--role=worker", f"--token-out={token}")
        node_id = await start(cluster, "a1")
        await begin_load(cluster, "lock 20")
        await outlasts_the_ttl(cluster, node_id)
        cluster.kill(await cluster.leader())
        assert await found(cluster.router, "heavy", timeout=45) == ["lock 20"]
        assert await sessions(cluster) == {"a1": node_id} and locks(cluster) == ["a1"]


async def test_a_suspended_node_loses_its_session(work: Path) -> None:
    async with Cluster(work).group(**BRIEF_SESSIONS) as cluster:
        node_id = await start(cluster, "a1")
        await begin_load(cluster, "lock 60")
        await outlasts_the_ttl(cluster, node_id)
        cluster.running["a1"].send_signal(signal.SIGSTOP)
        await loses_its_session(cluster, node_id)
        # Once it runs again, its renewer must not take the name from a successor.
        await add_node(cluster, "a1", Words())
        successor = (await sessions(cluster))["a1"]
        cluster.running["a1"].send_signal(signal.SIGCONT)
        await outlasts_the_ttl(cluster, successor)


async def test_a_load_that_is_stuck_loses_the_session(work: Path) -> None:
    async with Cluster(work).group(**BRIEF_SESSIONS) as cluster:
        node_id = await start(cluster, "a1", load_timeout=7)
        await begin_load(cluster, "lock 60")
        await outlasts_the_ttl(cluster, node_id)
        await loses_its_session(cluster, node_id)


async def test_a_node_that_is_stuck_without_a_load_loses_its_session(work: Path) -> None:
    async with Cluster(work).group(**BRIEF_SESSIONS) as cluster:
        node_id = await start(cluster, "a1")
        await begin_load(cluster, "lock 1")
        await cluster.operator.wait_loaded(9, wait=45)
        with pytest.raises(quorate.Unavailable):
            await cluster.router.search(9, b"lock 60", timeout=1)
        await loses_its_session(cluster, node_id)


async def test_a_node_fences_itself_if_its_renewer_has_lost_the_group(work: Path) -> None:
    async with Cluster(work).group(stale_read_ms=60_000, **BRIEF_SESSIONS) as cluster:
        node_id = await start(cluster, "a1", keep_segments=True)
        await add_tenant(cluster, 1, "one")
        asked = GetShardLeadersRequest(collection={"collection_id": 1})
        (leader,) = (await cluster.client.call(asked, GetShardLeadersResponse)).shards
        await begin_load(cluster, "lock 8")
        await outlasts_the_ttl(cluster, node_id)
        cluster.kill(*MEMBERS)
        request = SearchShardRequest(collection_id=1, channel=leader.channel)
        request.replica_id, address = leader.leaders[0].replica_id, leader.leaders[0].address
        async with refused("SESSION_LAPSED"):
            await cluster.router._nodes.call(address, request, SearchResponse, 45)


@pytest.mark.parametrize("has_forked", [False, True])
async def test_the_renewer_ends_with_its_node(work: Path, has_forked: bool) -> None:
    async with Cluster(work).group(**BRIEF_SESSIONS) as cluster:
        node_id = await start(cluster, "a1")
        await add_tenant(cluster, 1, "fork" if has_forked else "one")
        await begin_load(cluster, "lock 60")
        await outlasts_the_ttl(cluster, node_id)
        renewer, group = renewer_of(cluster, "a1"), cluster.running["a1"].pid
        assert renewer
        cluster.kill("a1")
        await until("the renewer ends", lambda: has_ended(renewer), 1)
        await loses_its_session(cluster, node_id)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(group, signal.SIGKILL)  # what it has forked


async def test_a_renewer_that_dies_is_replaced(work: Path) -> None:
    async with Cluster(work).group(**SHORT_SESSIONS) as cluster:
        node_id = await start(cluster, "a1")
        first = renewer_of(cluster, "a1")
        assert first
        os.kill(first, signal.SIGKILL)
        await until("there is another", lambda: renewer_of(cluster, "a1") not in (first, None))
        await begin_load(cluster, "lock 7")
        assert await found(cluster.router, "heavy", timeout=45) == ["lock 7"]
        assert await sessions(cluster) == {"a1": node_id}


async def test_a_node_without_a_renewer(work: Path) -> None:
    async with Cluster(work).group(**BRIEF_SESSIONS) as cluster:
        node_id = await start(cluster, "a1", renewer=False)
        assert not renewer_of(cluster, "a1")
        await begin_load(cluster, "lock 60")
        await loses_its_session(cluster, node_id)
