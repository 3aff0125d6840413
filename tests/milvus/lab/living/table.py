"""A collection whose rows are known at every moment, also while it is written to."""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager

import grpc
from pymilvus import Collection, CollectionSchema, DataType, FieldSchema, MilvusException

from lab.meter import Wrong
from lab.story import DIMENSIONS, INDEX, vector

TIMEOUT = 60


@contextmanager
def beside(work: Callable[[threading.Event], None]) -> Iterator[None]:
    """Runs `work` in a thread, and sets its event at the end. Its failure fails the case."""
    ended = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        worker = pool.submit(work, ended)
        try:
            yield
        finally:
            ended.set()
        worker.result()


class Table:
    """Keys are inserted in rising order and deleted from the lowest on, so the rows are a range.
    Each end has two marks: what was asked for, and what was acknowledged."""

    def __init__(self, name: str, shards: int = 2, lossy: bool = False) -> None:
        fields = [
            FieldSchema("id", DataType.INT64, is_primary=True),
            FieldSchema("v", DataType.FLOAT_VECTOR, dim=DIMENSIONS),
        ]
        how = {"shards_num": shards, "consistency_level": "Strong"}
        self.name, self.collection = name, Collection(name, CollectionSchema(fields), **how)
        self.id: int = self.collection.describe()["collection_id"]
        self.lossy = lossy  # Milvus' compaction can lose deletes that arrive while it runs
        self.inserting = self.inserted = self.deleting = self.deleted = 0

    def insert(self, number: int, partition: str | None = None) -> None:
        keys = range(self.inserted, self.inserted + number)
        self.inserting = keys.stop
        rows = [list(keys), [vector(key) for key in keys]]
        self.collection.insert(rows, partition, timeout=TIMEOUT)
        self.inserted = keys.stop

    def delete(self, number: int) -> None:
        keys = range(self.deleted, self.deleted + number)
        self.deleting = keys.stop
        self.collection.delete(f"id in {list(keys)}", timeout=TIMEOUT)
        self.deleted = keys.stop

    def flush(self) -> None:
        self.collection.flush(timeout=TIMEOUT)

    def fill(self, flushes: int, rows: int) -> None:
        """Each flush leaves a sealed segment in each shard."""
        for _ in range(flushes):
            self.insert(rows)
            self.flush()
        self.collection.create_index("v", INDEX, index_name="vectors", timeout=TIMEOUT)

    def load(self, replicas: int = 1) -> None:
        self.collection.load(replica_number=replicas, timeout=TIMEOUT)
        self.check()

    def check(self, timeout: int = TIMEOUT) -> None:
        """A query shows which rows there are; only a count shows one that is served twice."""
        lowest, inserted = 0 if self.lossy else self.deleted, self.inserted
        found = {row["id"] for row in self.collection.query("id >= 0", timeout=timeout)}
        (counted,) = self.collection.query("", output_fields=["count(*)"], timeout=timeout)
        certain, possible = range(self.deleting, inserted), range(lowest, self.inserting)
        missing, extra = set(certain) - found, found - set(possible)
        if missing or extra:
            raise Wrong(f"{self.name}: {len(missing)} rows are missing, {len(extra)} too many")
        if not len(certain) <= counted["count(*)"] <= len(possible):
            between = f"{len(certain)} to {len(possible)}"
            raise Wrong(f"{self.name}: {counted['count(*)']} rows counted, expected {between}")

    def readable(self) -> bool:
        """For a wait after a kill: an error is a no, a wrong answer still fails."""
        try:
            self.check(3)
        except MilvusException, grpc.RpcError:
            return False
        return True

    def written(self, deletes: bool = True) -> AbstractContextManager[None]:
        """Under a writer: five batches a second, and a flush after every fifteen."""

        def write(ended: threading.Event) -> None:
            while not ended.is_set():
                for _ in range(15):
                    if ended.wait(0.2):
                        return
                    self.insert(20)
                    if deletes:
                        self.delete(15)
                self.flush()

        return beside(write)
