"""Cases in which Milvus' root or data coordinator does not answer for a long time."""

import signal
import time
from concurrent.futures import ThreadPoolExecutor

import grpc

from harness.checks import Failed
from harness.waiting import wait_for
from lab.internal import messages
from lab.living.scene import Scene, nodes
from lab.living.table import Table
from lab.milvus import Apart

TOLD_AFTER, MARGIN = 60.0, 20.0
RETRIED = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)


def away_data(scene: Scene) -> None:
    away(scene, "datacoord")


def away_root(scene: Scene) -> None:
    away(scene, "rootcoord")


def away(scene: Scene, role: str) -> None:
    """Nothing that is served is released, no load is refused for good, and `health` tells."""
    milvus = scene.milvus(Apart, COMMON_SESSION_TTL="300")  # else it exits when it wakes up
    milvus.start(query_nodes=2)
    scene.connect(milvus)
    served, waiting, direct = tables = [Table(name) for name in ("served", "waiting", "direct")]
    for table in tables:
        table.fill(1, 300)
    served.load()
    proxy_works = role != "rootcoord"  # without it the proxy has no timestamp for any call

    def held() -> list[object]:
        found = [scene.inside.distribution(node) for node in nodes(milvus)]
        segments = [{s.id for s in it.segments if s.collection == served.id} for it in found]
        channels = [{c.name for c in it.channels if c.collection == served.id} for it in found]
        return [segments, channels, scene.inside.leaders(served.id)]

    def told() -> bool:
        return "catalogue" in scene.says("health")

    def told_while_served() -> bool:
        if held() != before:
            raise Failed(f"nodes and leaders had {before}, and now have {held()}")
        if proxy_works:
            served.check(10)
        time.sleep(0.5)
        return told()

    before = held()
    if told():
        raise Failed("`health` speaks of the catalogue while all is well")
    with ThreadPoolExecutor(2) as pool:
        milvus.signal(role, signal.SIGSTOP)
        try:
            load = pool.submit(waiting.collection.load, timeout=180) if proxy_works else None
            asked = pool.submit(load_directly, scene, direct)
            scene.timed("`health` names the catalogue", TOLD_AFTER + MARGIN, told_while_served)
            scene.found["health"] = scene.says("health").splitlines()
            scene.found["a load meanwhile"] = asked.result()
        finally:
            milvus.signal(role, signal.SIGCONT)
        if load:
            load.result()
            waiting.check()
    direct.load()
    served.check()
    wait_for("`health` to name the catalogue no more", 30, lambda: not told())


def load_directly(scene: Scene, table: Table) -> str:
    """The proxy itself waits for the absent coordinator before it passes a load on. This is the
    load that it passed on a moment before."""
    request = messages.LoadRequest(base={}, collection=table.id, replica_number=1)
    try:
        status = scene.inside.coordinator("LoadCollection", request, messages.Status, 30)
    except grpc.RpcError as error:
        if error.code() not in RETRIED:
            raise
        return str(error.code().name)
    if (status.code or status.error_code) and not status.retriable:
        raise Failed(f"a load is refused for good, with code {status.code}: {status.reason}")
    return f"retriable: {status.reason}" if status.retriable else "taken"
