"""What a user does, with all rows counted after every step."""

import logging
import random
import time
from collections.abc import Callable

from pymilvus import (
    Collection,
    CollectionSchema,
    DataType,
    FieldSchema,
    MilvusException,
    connections,
    utility,
)

from harness.checks import Failed
from lab.milvus import PORT

NAME, DIMENSIONS, ROWS = "story", 32, 2000
SEARCH = {"metric_type": "L2", "params": {"nprobe": 16}}
NOT_LOADED = {100, 101}  # there is no such collection, or it is not loaded
INDEX = {"index_type": "IVF_FLAT", "metric_type": "L2", "params": {"nlist": 16}}


def connect() -> None:
    logging.getLogger("pymilvus").setLevel(logging.CRITICAL)  # errors are ours to tell
    connections.connect(host="127.0.0.1", port=PORT, timeout=30)


def vector(row: int) -> list[float]:
    """The same at each run."""
    numbers = random.Random(row)
    return [numbers.random() for _ in range(DIMENSIONS)]


def create(
    name: str = NAME, shards: int = 2, partitions: tuple[str, ...] = ("p1", "p2")
) -> Collection:
    fields = [
        FieldSchema("id", DataType.INT64, is_primary=True),
        FieldSchema("v", DataType.FLOAT_VECTOR, dim=DIMENSIONS),
    ]
    schema = CollectionSchema(fields)
    collection = Collection(name, schema, shards_num=shards, consistency_level="Strong")
    for partition in partitions:
        collection.create_partition(partition)
    return collection


def insert(collection: Collection, rows: range, partition: str) -> None:
    collection.insert([list(rows), [vector(row) for row in rows]], partition_name=partition)


def count(collection: Collection, timeout: int = 30) -> int:
    """How many rows the cluster says there are. The client ignores a timeout that is no integer."""
    found = collection.query("", output_fields=["count(*)"], timeout=timeout)
    return int(found[0]["count(*)"])


def nearest(collection: Collection, row: int, timeout: int = 30) -> list[int]:
    """The five rows nearest to this one; itself is the first."""
    found = collection.search([vector(row)], "v", SEARCH, 5, timeout=timeout)
    return list(found[0].ids)


def filled(rows: int = ROWS, name: str = NAME, shards: int = 2) -> Collection:
    """A loaded collection with so many rows, half of them in each partition."""
    collection = create(name, shards)
    insert(collection, range(rows // 2), "p1")
    insert(collection, range(rows // 2, rows), "p2")
    collection.flush()
    collection.create_index("v", INDEX)
    collection.load()
    return collection


class Story:
    """Does one step after the other, and notes their seconds."""

    def __init__(self, found: dict[str, object]) -> None:
        self.steps = dict[str, float]()
        found["steps"] = self.steps

    def step(self, name: str, do: Callable[[], object], rows: int | None) -> None:
        """Does it; from then on there are so many rows, or the collection is not loaded."""
        begin = time.monotonic()
        do()
        self.steps[name] = round(time.monotonic() - begin, 2)
        try:
            found = count(self.collection)
        except MilvusException as error:
            if rows is not None or error.code not in NOT_LOADED:
                raise Failed(f"after `{name}` the rows cannot be counted: {error}") from error
            return
        if found != rows:
            raise Failed(f"after `{name}` there are {found} rows, not {rows}")

    def search(self) -> None:
        for row in (0, 999, 1000, 1999):
            found = nearest(self.collection, row)
            if found[0] != row or len(found) != 5:
                raise Failed(f"nearest to row {row} are {found}")

    def run(self) -> None:
        begin = time.monotonic()
        connect()
        self.collection = it = create()
        self.steps["create"] = round(time.monotonic() - begin, 2)
        self.step("insert", lambda: insert(it, range(1000), "p1"), None)
        self.step("insert more", lambda: insert(it, range(1000, ROWS), "p2"), None)
        self.step("flush", it.flush, None)
        self.step("index", lambda: it.create_index("v", INDEX), None)
        self.step("load", it.load, ROWS)
        self.step("search", self.search, ROWS)
        self.step("insert while loaded", lambda: insert(it, range(ROWS, 2500), "p1"), 2500)
        self.step("delete", lambda: it.delete(f"id in {list(range(2000, 2100))}"), 2400)
        self.step("flush while loaded", it.flush, 2400)
        self.step("release", it.release, None)
        self.step("load again", it.load, 2400)
        self.step("search again", self.search, 2400)
        self.step("release again", it.release, None)
        self.step("load a partition", lambda: it.load(["p2"]), 1000)
        self.step("drop", lambda: utility.drop_collection(NAME), None)
        if utility.list_collections():
            raise Failed("the collection is still listed")
