"""Cases in which shard leaders come and go under readers. A new one begins behind the rows that
were flushed, and an old one still sends searches to the copies that it knows."""

import random
import time
from collections.abc import Iterator
from contextlib import contextmanager

from pymilvus import utility

from harness.checks import Failed
from harness.waiting import wait_for
from lab.living.losses import whole
from lab.living.scene import Scene
from lab.living.table import TIMEOUT, Table
from lab.meter import Meter, Wrong
from lab.milvus import Standalone
from lab.stories.model import DEFAULT_GROUP

ROUNDS, REVERSALS, RELOADS = 6, 20, 20
GROUPS = ("a", "b")


def count(table: Table) -> int:
    """A Strong read would wait for a new leader to catch up, and so give it time."""
    how = {"output_fields": ["count(*)"], "consistency_level": "Eventually"}
    return int(table.collection.query("", timeout=TIMEOUT, **how)[0]["count(*)"])


@contextmanager
def counted(scene: Scene, tables: list[Table]) -> Iterator[None]:
    """Twenty times a second, of tables that nobody writes to. A read may fail, but not be wrong."""

    def check(_: object) -> None:
        table = random.choice(tables)
        if (found := count(table)) != table.inserted:
            raise Wrong(f"{table.name}: {found} of {table.inserted} rows")

    with Meter("counts", 0.05, 16, check) as meter:
        yield
    scene.found["reads"] = meter.summary()
    if meter.wrong:
        raise Failed(f"{len(meter.wrong)} wrong answers, first: {meter.wrong[0]}")
    for table in tables:
        wait_for("all rows to be readable", 30, table.readable)


def added(scene: Scene) -> None:
    """A replica is added while the first flushed segments are handed over."""
    milvus = scene.separate()
    for number in range(ROUNDS):
        table = Table(f"added{number}")
        table.fill(0, 0)
        table.load()
        with scene.read(table, flawless=True):
            table.insert(3000)
            table.flush()
            table.load(replicas=2)
            whole(scene, milvus, table)
        table.collection.drop()


def unsubscribed(scene: Scene) -> None:
    """A query node loses a channel and goes on running."""
    milvus = scene.separate()
    table = Table("unsubscribed")
    table.fill(2, 1000)
    table.load()
    with counted(scene, [table]):
        for _ in range(ROUNDS):
            scene.inside.unsubscribe(scene.busiest(milvus))
            wait_for("all rows to be readable", 30, table.readable)


def in_two_groups(scene: Scene, rows: int) -> list[Table]:
    """Two groups have a node each, and the first has the tables."""
    scene.separate()
    for group in GROUPS:
        utility.create_resource_group(group)
        utility.transfer_node(DEFAULT_GROUP, group, 1)
    tables = [Table(f"reversed{number}") for number in range(4)]
    for table in tables:
        table.fill(1, rows)
        table.collection.load(_resource_groups=[GROUPS[0]], timeout=TIMEOUT)
        table.check()
    return tables


def reverse(tables: list[Table]) -> None:
    dice, (at, to) = random.Random(1), GROUPS
    for _ in range(REVERSALS):
        utility.transfer_node(DEFAULT_GROUP, at, 1)
        time.sleep(dice.uniform(0, 2))
        utility.transfer_node(at, DEFAULT_GROUP, 1)
        for _ in range(dice.randint(1, 3)):
            for table in tables:
                utility.transfer_replica(at, to, table.name, 1)
            at, to = to, at
            time.sleep(dice.uniform(0, 1))


def reversals(scene: Scene) -> None:
    """Nodes and replicas are transferred, and back again before their segments have followed."""
    tables = in_two_groups(scene, 100)
    with counted(scene, tables):
        reverse(tables)
    for table in tables:
        table.collection.release(timeout=10)  # a node with a locked segment would hang


def reloaded(scene: Scene) -> None:
    """A collection is released under readers. Milvus can hang if a segment goes while it is being
    searched. What these readers get is not judged: they overlap the next load too."""
    milvus = scene.milvus(Standalone)
    milvus.start()
    scene.connect(milvus)
    table = Table("reloaded")
    table.fill(4, 200)
    table.insert(200)
    table.load()
    with Meter(table.name, 0.02, 16, lambda _: count(table)) as meter:
        for _ in range(RELOADS):
            table.collection.release(timeout=10)
            table.load()
    scene.found["reads"] = meter.summary()
