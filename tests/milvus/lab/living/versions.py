"""Cases in which query nodes of later versions arrive: their sessions, and a mock behind them."""

import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any

import grpc

from harness.checks import Failed
from harness.etcd_client import rpc
from harness.waiting import wait_for
from lab.internal import SESSIONS, call, messages
from lab.living.scene import Scene, nodes
from lab.living.table import Table
from lab.milvus import Separate

ADVICE = "start Milvus' own query coordinator"
WATCHED = 3.0  # seconds in which something must not happen; nodes are polled far more often


class Newcomers:
    """Query nodes that note every call and answer none."""

    def __init__(self, scene: Scene) -> None:
        self.scene, self.calls = scene, list[str]()
        self.servers = list[Any]()

    def service(self, details: Any) -> None:  # noqa: ANN401
        self.calls.append(details.method)

    def arrive(self, version: str) -> None:
        server = grpc.server(ThreadPoolExecutor(2), handlers=[self])
        address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        self.servers.append(server)
        with suppress(grpc.RpcError):
            call(address, "Probe/Probe", messages.Base(), messages.Base, 5)
        self.calls.remove("/milvus.proto.query.Probe/Probe")  # so it does note calls
        keys, number = self.scene.inside.keys, 1000 + len(self.servers)
        lease = keys.leases.LeaseGrant(rpc.LeaseGrantRequest(TTL=600), timeout=10).ID
        session = {"ServerID": number, "ServerName": "querynode", "Address": address}
        session |= {"TriggerKill": True, "Version": version, "LeaseID": lease}
        key, value = f"{SESSIONS}querynode-{number}".encode(), json.dumps(session).encode()
        keys.keys.Put(rpc.PutRequest(key=key, value=value, lease=lease), timeout=10)


@contextmanager
def newcomers(scene: Scene) -> Iterator[Newcomers]:
    made = Newcomers(scene)
    try:
        yield made
    finally:
        scene.found["calls to later versions"] = len(made.calls)
        for server in made.servers:
            server.stop(0)
    if made.calls:
        raise Failed(f"nodes of later versions were called: {sorted(set(made.calls))}")


def has_place(scene: Scene) -> bool:
    return "querycoord" in scene.inside.sessions("querycoord")


def stays(scene: Scene, place: bool, when: str) -> None:
    until = time.monotonic() + WATCHED
    while time.monotonic() < until:
        if has_place(scene) != place:
            raise Failed(f"session/querycoord is {'gone' if place else 'back'} {when}")
        time.sleep(0.1)


def prepared(scene: Scene) -> tuple[Separate, list[Table]]:
    milvus = scene.milvus(Separate)
    milvus.start(query_nodes=2)
    scene.connect(milvus)
    tables = [Table(name) for name in ("apples", "pears", "never_loaded")]
    for table in tables:
        table.fill(1, 200)
    tables[0].load()
    return milvus, tables


def given_up(scene: Scene, later: Newcomers, tables: list[Table]) -> None:
    """The place is free, also under a new leader; etcd's API is served; the operator is told."""
    scene.timed("session/querycoord is gone", 45, lambda: not has_place(scene))
    *loaded, unloaded = (table.name for table in tables)

    def advises(text: str) -> bool:
        return all(words in text for words in (ADVICE, *loaded))

    def logged() -> bool:
        logs = (it.log.read_text(errors="replace") for it in scene.group.members.values())
        return any(advises(line) for log in logs for line in log.splitlines())

    def told() -> None:
        wait_for("`status` to give the advice", 10, lambda: advises(scene.says("status")))
        wait_for("`health` to give the advice", 10, lambda: advises(scene.says("health")))
        if unloaded in scene.says("health"):
            raise Failed("`health` names a collection that was never loaded")

    wait_for("a member's log to give the advice", 10, logged)
    told()
    scene.found["health"] = scene.says("health").splitlines()
    killed = scene.group.kill_leader()
    scene.group.start_member(killed)
    scene.group.caught_up(killed)
    later.arrive("2.4.23")
    later.arrive("2.6.20")
    stays(scene, False, "under a new leader")
    told()
    scene.quorate.order("collection", "release", loaded[0])
    wait_for(f"`health` to drop {loaded[0]}", 10, lambda: loaded[0] not in scene.says("health"))
    if loaded[1] not in scene.says("health"):
        raise Failed(f"`health` has dropped {loaded[1]} as well")
    tables[0].insert(10)  # Milvus still has its etcd
    tables[0].flush()


def versions_beside(scene: Scene) -> None:
    """A rolling upgrade: later nodes join while those of 2.3 serve, which then go one by one."""
    milvus, tables = prepared(scene)
    with newcomers(scene) as later:
        later.arrive("2.4.5")
        later.arrive("2.6.8")
        tables[1].load()
        milvus.kill(f"querynode-{scene.busiest(milvus)}")
        stays(scene, True, "while a query node of 2.3 is left")
        for table in tables[:2]:
            table.check()
        milvus.kill(f"querynode-{nodes(milvus)[0]}")
        given_up(scene, later, tables)


def versions_after(scene: Scene) -> None:
    """All nodes of 2.3 go first. That alone is an outage, and no reason to give up."""
    milvus, tables = prepared(scene)
    tables[1].load()
    with newcomers(scene) as later:
        for node in nodes(milvus):
            milvus.kill(f"querynode-{node}")
        stays(scene, True, "although no later version is there")
        later.arrive("2.4.5")
        given_up(scene, later, tables)
