"""Cases in which a segment returns to a node that had it before, while its rows are deleted. A
shard leader replays unflushed deletes only into a copy that is new to it."""

import random
import signal
import threading
import time
from contextlib import AbstractContextManager

from pymilvus import utility

from harness.checks import Failed
from harness.waiting import wait_for
from lab.living.leaders import in_two_groups, reverse
from lab.living.scene import Scene, nodes
from lab.living.table import TIMEOUT, Table, beside
from lab.meter import Meter
from lab.milvus import Separate, query_node_port


def thinned_table(name: str, shards: int) -> Table:
    table = Table(name, shards)
    table.fill(2, 2000)
    return table


def thinned(*tables: Table) -> AbstractContextManager[None]:
    """Flushed rows are deleted ten times a second, and nothing is flushed."""

    def delete(ended: threading.Event) -> None:
        while not ended.wait(0.1):
            for table in tables:
                table.delete(1)

    return beside(delete)


def hang(scene: Scene, milvus: Separate, node: int) -> None:
    """Until Quorate has given the node up; and waits until it has taken it back."""
    name = f"querynode-127.0.0.1:{query_node_port(node)}"

    def is_up() -> bool:
        return any(name in it and "up" in it for it in map(str.split, listed()))

    def listed() -> list[str]:
        return scene.says("node", "list").splitlines()

    milvus.signal(f"querynode-{node}", signal.SIGSTOP)
    try:
        wait_for("the node to be given up", 30, lambda: not is_up())
        time.sleep(2)  # other nodes, if there are any, take over meanwhile
    finally:
        milvus.signal(f"querynode-{node}", signal.SIGCONT)
    wait_for("the node to be back", 30, is_up)


def woken(scene: Scene) -> None:
    """The only query node hangs for so long that it is given up, and then goes on."""
    milvus = scene.milvus(Separate)
    milvus.start(query_nodes=1)
    scene.connect(milvus)
    table = thinned_table("woken", 2)
    table.load()
    with thinned(table), scene.read(table, flawless=False):
        for _ in range(2):
            hang(scene, milvus, 1)
            scene.timed("all rows are readable", 30, table.readable)
    table.check()
    table.collection.release(timeout=10)  # a node with a locked segment would hang


def returned(scene: Scene) -> None:
    """A node that leads no shard hangs, loses its segments, and gets them back."""
    milvus = scene.separate()
    table = thinned_table("returned", 1)
    table.load()
    leader = scene.busiest(milvus)
    worker = next(node for node in nodes(milvus) if node != leader)

    def held(node: int) -> int:
        return len(scene.inside.distribution(node).segments)

    def gather() -> None:
        server = scene.inside.server
        for other in nodes(milvus):
            if other != worker and held(other):
                utility.load_balance(table.name, server(other), [server(worker)], timeout=TIMEOUT)
        wait_for("one node to have all", 20, lambda: held(worker) == sum(map(held, nodes(milvus))))

    gather()
    with thinned(table), scene.read(table, flawless=False):
        hang(scene, milvus, worker)
        wait_for("all rows to be readable", 30, table.readable)
        gather()
    table.check()


def undone(scene: Scene) -> None:
    """Moves are given up after the leader has turned to the new copy."""
    tables = in_two_groups(scene, 2000)

    def check(_: object) -> None:
        random.choice(tables).check()

    with thinned(*tables), Meter("checks", 0.3, 16, check) as meter:
        reverse(tables)
    scene.found["reads"] = meter.summary()
    if meter.wrong:
        raise Failed(f"{len(meter.wrong)} wrong answers, first: {meter.wrong[0]}")
    for table in tables:
        wait_for("all rows to be readable", 30, table.readable)
