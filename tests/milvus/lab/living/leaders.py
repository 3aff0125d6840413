"""Cases in which a shard gets a new leader, which begins behind the rows that were flushed."""

from lab.living.losses import whole
from lab.living.scene import Scene
from lab.living.table import TIMEOUT, Table
from lab.meter import Meter, Wrong
from lab.processes import Failed, wait_for

ROUNDS = 6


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

    def count(_: object) -> None:
        """A Strong read would wait for the new leader to catch up, and so give it time."""
        how = {"output_fields": ["count(*)"], "consistency_level": "Eventually"}
        (found,) = table.collection.query("", timeout=TIMEOUT, **how)
        if found["count(*)"] != table.inserted:
            raise Wrong(f"{found['count(*)']} of {table.inserted} rows")

    with Meter(table.name, 0.05, 400, count) as meter:
        for _ in range(ROUNDS):
            scene.inside.unsubscribe(scene.busiest(milvus))
            wait_for("all rows to be readable", 30, table.readable)
    scene.found["reads"] = meter.summary()
    if meter.wrong:
        raise Failed(f"{len(meter.wrong)} wrong answers, first: {meter.wrong[0]}")
