"""After each drawn operation, `quorate milvus` must agree with pymilvus and etcdctl."""

import json
import random
import time
from collections.abc import Callable
from typing import NamedTuple

from pymilvus import Collection, CollectionSchema, DataType, FieldSchema, connections, db, utility
from pymilvus.grpc_gen.milvus_pb2 import DescribeCollectionRequest

from harness.checks import require
from harness.waiting import wait_for
from lab import story
from lab.alive.onlooker import META, Onlooker, Row, same
from lab.internal import messages
from lab.meter import Meter

DATABASES, NAMES = ["default", "shop"], ["books", "books_2", "films", "photos", "songs"]
OPERATIONS = ["create", "create", "insert", "flush", "load", "rename", "drop"]
KEY_OVERHEAD = 128  # bytes that the quota counts beside a key and its value
LOGICAL_BITS = 18  # of a timestamp of Milvus, below its milliseconds


class Described(NamedTuple):
    database: str
    name: str
    channels: list[str]


def described() -> dict[int, Described]:
    """By id. pymilvus leaves the channels out of its own description."""
    found = dict[int, Described]()
    for database in db.list_database():
        db.using_database(database)
        for name in utility.list_collections():
            asked = DescribeCollectionRequest(db_name=database, collection_name=name)
            it = connections._fetch_handler()._stub.DescribeCollection(asked, timeout=30)
            found[it.collectionID] = Described(database, name, list(it.virtual_channel_names))
    db.using_database("default")
    return found


def size(keys: dict[str, bytes]) -> tuple[int, int]:
    return len(keys), sum(len(key) + len(value) + KEY_OVERHEAD for key, value in keys.items())


class Contents:
    def __init__(self, look: Onlooker, seed: int) -> None:
        self.look, self.draw = look, random.Random(seed)
        self.living, self.ever = dict[int, Described](), set[int]()

    def free_name(self, database: str) -> str:
        """Often that of a dropped collection, or of one in the other database."""
        taken = {it.name for it in self.living.values() if it.database == database}
        free = [it for it in NAMES if it not in taken]
        return self.draw.choice(free or [f"more_{self.draw.getrandbits(32)}"])

    def create(self) -> str:
        db.using_database(database := self.draw.choice(DATABASES))
        key = FieldSchema("id", DataType.INT64, is_primary=True)
        vector = FieldSchema("v", DataType.FLOAT_VECTOR, dim=story.DIMENSIONS)
        name, shards = self.free_name(database), self.draw.randint(1, 3)
        Collection(name, CollectionSchema([key, vector]), shards_num=shards)
        return f"create {database}/{name}"

    def change(self, operation: str) -> str:
        database, name, _ = self.draw.choice(sorted(self.living.values()))
        db.using_database(database)
        collection = Collection(name)
        if operation in ("insert", "flush"):
            story.insert(collection, range(self.draw.randint(1, 3000)), "_default")
        if operation == "flush":
            collection.flush(timeout=120)
        elif operation == "load":
            collection.create_index("v", story.INDEX, timeout=120)
            collection.load(timeout=120)
        elif operation == "rename":
            target = self.draw.choice(DATABASES)
            utility.rename_collection(name, self.free_name(target), target)
        elif operation == "drop":
            collection.drop()
        return f"{operation} {database}/{name}"

    def beside_keys[T](self, ask: Callable[[], T]) -> tuple[T, dict[str, bytes]]:
        """An answer during which Milvus changed no key, and those keys."""

        def look() -> tuple[T, dict[str, bytes]] | None:
            before, answer = self.look.keys(), ask()
            return (answer, before) if before == self.look.keys() else None

        return wait_for("Milvus to rest", 60, look)

    def check_collections(self) -> None:
        rows = self.look.rows("collections", "--root", META)
        rows = [it for it in rows if it["state"] not in ("dropping", "dropped")]
        ours = [(int(it["collection_id"]), it["database"], it["name"], it["shards"]) for it in rows]
        theirs = [(key, *it[:2], len(it.channels)) for key, it in self.living.items()]
        same("collections", sorted(ours), sorted(theirs))

    def check_channels(self) -> None:
        begin = time.time()
        rows, keys = self.beside_keys(lambda: self.look.rows("channels"))
        rows = [it for it in rows if it["condition"] != "dropped"]
        ours = [(it["channel"], it["database"], it["collection"]) for it in rows]
        theirs = [(name, *it[:2]) for it in self.living.values() for name in it.channels]
        same("channels", sorted(ours), sorted(theirs))
        for row in rows:
            name, age = row["channel"], row["checkpoint_age_ms"]
            require(f"{META}/channelwatch/{row['owner']}/{name}" in keys, f"wrong owner: {row}")
            position = keys.get(f"{META}/datacoord-meta/channel-cp/{name}")
            same(f"whether {name} has a checkpoint", age is not None, position is not None)
            if position:
                at = messages.Position.FromString(position).timestamp >> LOGICAL_BITS
                require(begin - 1 < (at + age) / 1000 < time.time() + 1, f"wrong age: {row}")

    def check_space(self) -> None:
        said, keys = self.beside_keys(
            lambda: self.look.group.order("milvus", "space", "-o", "json")
        )
        space: Row = json.loads(said)
        for part in (space, space["kinds"]):
            same("keys and bytes", (part["keys"], part["bytes"]), size(keys))
        for name, ids in (("collections", self.living), ("dropped", self.ever - set(self.living))):
            rows = space[name]["largest"]
            ours = {int(it["collection_id"]): (it["keys"], it["bytes"]) for it in rows}
            theirs = {it: size({key: keys[key] for key in keys if str(it) in key}) for it in ids}
            same(f"keys and bytes of {name}", ours, theirs)

    def run(self, steps: int, idle: int, found: dict[str, object]) -> None:
        db.create_database(DATABASES[1])
        done, deck = list[str](), list[str]()
        with Meter("health", 0.5, 1, lambda _: self.look.no_notes()) as meter:
            for _ in range(steps):
                deck = deck or self.draw.sample(OPERATIONS, len(OPERATIONS))
                operation = deck.pop() if self.living else "create"
                done.append(self.create() if operation == "create" else self.change(operation))
                found["operations"] = ", ".join(done)
                self.living = described()
                self.ever.update(self.living)
                self.check_collections()
                self.check_channels()
                self.check_space()
            time.sleep(idle)
        found["`health --milvus` while Milvus was busy, then idle"] = meter.summary()
        require(not any(it.error for it in meter.answers), "a healthy Milvus had notes")
        for it in self.living.values():
            db.using_database(it.database)
            Collection(it.name).release(timeout=120)
        db.using_database("default")
