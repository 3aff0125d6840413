"""Cases in which Quorate's leader is killed while its calls to query nodes are under way."""

from contextlib import suppress
from itertools import cycle, islice

from harness.checks import Failed
from harness.waiting import wait_for
from lab.living.deletes import thinned
from lab.living.scene import Scene, nodes
from lab.living.table import Table
from lab.milvus import query_node_port

PARTITIONS, DRAINS, KILLS_EACH = 30, 5, 3


def interrupted(scene: Scene) -> None:
    """A node has a segment a moment before its load ends, so a leader is killed just then."""
    milvus, group, table = scene.separate(), scene.quorate, Table("interrupted")
    for number in range(PARTITIONS):
        table.collection.create_partition(f"part_{number}")
        table.insert(100, f"part_{number}")
    table.flush()
    table.fill(0, 0)
    table.load()

    def arrived() -> int:
        logs = (milvus.running[f"querynode-{node}"].log for node in nodes(milvus))
        return sum(log.read_bytes().count(b"load segment done") for log in logs)

    def drain(name: str) -> int:
        """How often the leader was killed in the midst of it."""

        def arrives() -> bool:
            """False: the drain is over."""
            before = arrived()
            with suppress(Failed):
                wait_for("a segment to arrive", 5, lambda: arrived() > before)
            return arrived() > before

        kills = 0
        group.order("node", "drain", name)
        while kills < KILLS_EACH and arrives():
            leader = group.kill_leader()
            kills += 1
            group.start_member(leader)
            group.caught_up(leader)
        group.order("node", "drain", name, "--wait", "60s")
        group.order("node", "undrain", name)
        return kills

    with thinned(table), scene.read(table, flawless=False):
        names = [f"querynode-127.0.0.1:{query_node_port(node)}" for node in nodes(milvus)]
        kills = sum(drain(name) for name in islice(cycle(names), DRAINS))
    scene.found["kills"] = kills
    if kills < DRAINS:
        raise Failed(f"only {kills} kills met a move")
    table.check()
