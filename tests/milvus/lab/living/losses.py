"""Cases in which query nodes are killed, stop, or have no room."""

import json
import signal
import time

from pymilvus import utility

from harness.checks import Failed
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from lab.living.scene import Scene, nodes, restart
from lab.living.table import Table
from lab.milvus import Separate
from lab.stories.model import DEFAULT_GROUP

# Ten seconds are still well within the lease of the killed node.
KILLS, WHOLE_AFTER = (10, 3.0) if IS_JUDGED else (4, 10.0)


def kills(scene: Scene) -> None:
    """Under a writer: a call that begins 3 s after the kill of a shard's leader has all rows."""
    milvus = scene.separate()
    table = Table("kills")
    table.fill(2, 1000)
    table.load()
    killed, slowest = list[float](), 0.0
    with table.written(), scene.read(table, flawless=False) as meter:
        for _ in range(KILLS):
            victim = scene.busiest(milvus)
            killed.append(time.monotonic())
            milvus.kill(f"querynode-{victim}")
            time.sleep(max(0, killed[-1] + WHOLE_AFTER - time.monotonic()))
            # The next kill waits for this call, so it cannot be what makes the call fail.
            begin = time.monotonic()
            table.check()
            slowest = max(slowest, time.monotonic() - begin)
            scene.found["seconds of the slowest call after a kill"] = round(slowest, 1)
            restart(milvus, victim)
            table.check()
    table.check()
    scene.found["kills"] = len(killed)
    for it in meter.answers:
        if it.error and not any(it.begin < at + WHOLE_AFTER and it.end > at for at in killed):
            raise Failed(f"a call failed that was not within {WHOLE_AFTER} s of a kill: {it.error}")


def killed(scene: Scene) -> None:
    """`health` tells of a killed query node until it is back."""
    milvus = scene.separate()
    table = Table("killed")
    table.fill(1, 200)
    table.load()

    def told() -> bool:
        return '"worker_dead"' in scene.says("health", "-o", "json")

    if told():
        raise Failed("`health` has worker_dead before any node is killed")
    victim = scene.busiest(milvus)
    whole_at = time.monotonic() + WHOLE_AFTER
    milvus.kill(f"querynode-{victim}")
    scene.timed("`health` has worker_dead", 10, told)
    restart(milvus, victim)
    scene.timed("`health` has it no more", 10, lambda: not told())
    time.sleep(max(0, whole_at - time.monotonic()))  # so long the proxy may know the dead node
    table.check()


def short(scene: Scene) -> None:
    """A group that gives a node away while another is down still gets that one back."""
    milvus = scene.separate()
    for name in "ab":
        utility.create_resource_group(name)
    utility.transfer_node(DEFAULT_GROUP, "a", 3)

    def has(number: int) -> bool:
        return bool(utility.describe_resource_group("a").num_available_node == number)

    milvus.kill("querynode-3")
    scene.timed("the group has lost the node", 90, lambda: has(2))
    utility.transfer_node("a", "b", 1)
    if (capacity := utility.describe_resource_group("a").capacity) != 2 or not has(1):
        raise Failed(f"a group of three gave one node away, and has the capacity {capacity}")
    restart(milvus, 3)
    scene.timed("the node is back in its group", 30, lambda: has(2))

    table = Table("short")
    table.fill(1, 100)
    table.collection.load(_resource_groups=["a"], timeout=120)
    milvus.kill("querynode-3")
    scene.timed("the group has lost it again", 90, lambda: has(1))
    utility.transfer_node("a", "b", 1)
    # Quorate leaves no group that has a replica without a node.
    left = 1 if scene.group.coordinator else 0
    scene.timed(f"the group has {left} nodes", 10, lambda: has(left))
    restart(milvus, 3)

    def is_settled() -> bool:
        return has(1) and utility.describe_resource_group("b").num_available_node == 2

    scene.timed("both groups have their nodes", 30, is_settled)


def doubled(scene: Scene, **settings: str) -> tuple[Separate, Table]:
    milvus = scene.separate(**settings)
    table = Table("replicas")
    table.fill(2, 1000)
    table.load(replicas=2)
    return milvus, table


def whole(scene: Scene, milvus: Separate, table: Table) -> None:
    def look() -> bool:
        # A node that has just started is healthy a moment before it has its session.
        live = {scene.inside.server(node) for node in nodes(milvus)}
        return [len(it & live) for it in scene.inside.leaders(table.id)] == [2, 2]

    try:
        wait_for("two leaders of each shard", 60, look)
    except Failed:
        scene.found["explain"] = scene.says("explain", "collection", table.name).splitlines()
        scene.found["events"] = scene.says("events", "--no-keys", "--last", "60").splitlines()
        raise
    table.check()


def replicas(scene: Scene) -> None:
    """With two replicas no call fails while each query node is killed in turn. The proxy
    must give the dead node up while its session is still there, or it tries no other."""
    milvus, table = doubled(scene, GRPC_CLIENT_MAXMAXATTEMPTS="3")
    with table.written(), scene.read(table, flawless=True):
        for node in nodes(milvus):
            milvus.kill(f"querynode-{node}")
            table.check()
            restart(milvus, node)
            whole(scene, milvus, table)


def restarts(scene: Scene) -> None:
    """With two replicas no call fails in rolling restarts of three nodes and of two, where a
    stopping node has nobody to hand its replica to."""
    milvus, table = doubled(scene)
    stops = list[float]()
    scene.found["seconds until a stopping node exits"] = stops

    def stop(node: int) -> None:
        process, begin = milvus.running.pop(f"querynode-{node}"), time.monotonic()
        process.signal(signal.SIGTERM)
        others = len(nodes(milvus))
        wait_for(f"node {node} to exit, beside {others} more", 60, lambda: not process.running())
        stops.append(round(time.monotonic() - begin, 1))

    def roll() -> None:
        for node in nodes(milvus):
            stop(node)
            table.check()
            restart(milvus, node)
            whole(scene, milvus, table)

    with table.written(), scene.read(table, flawless=True):
        roll()
        stop(3)
        whole(scene, milvus, table)
        roll()


def memory(scene: Scene) -> None:
    """Two nodes refuse every segment; `health` says why. The load ends when a third has room."""
    milvus = scene.milvus(Separate)
    milvus.start(query_nodes=0)
    for node in (1, 2):
        milvus.start_query_node(node, QUERYCOORD_OVERLOADEDMEMORYTHRESHOLDPERCENTAGE="0.1")
    scene.connect(milvus)
    table = Table("heavy")
    table.fill(2, 600)

    def told() -> bool:
        return "memory" in json.dumps(json.loads(scene.quorate.ask("health", "-o", "json").stdout))

    def loaded() -> bool:
        return bool(utility.loading_progress(table.name)["loading_progress"] == "100%")

    if told():
        raise Failed("`health` speaks of memory before any load")
    table.collection.load(_async=True)
    scene.timed("`health` names the lack of memory", 30, told)
    scene.found["health"] = scene.says("health").splitlines()
    if loaded():
        raise Failed("the load is complete although no node has room")
    if "is loading" not in (said := scene.says("explain", "collection", f"default/{table.name}")):
        raise Failed(f"`explain` does not say that it is loading: {said}")
    restart(milvus, 3)
    scene.timed("the load is complete", 45, loaded)
    table.check()
    scene.timed("`health` names it no more", 45, lambda: not told())
