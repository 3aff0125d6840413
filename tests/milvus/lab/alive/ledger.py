"""A client that reads, writes and flushes a collection of its own, and knows what it is owed."""

import itertools
import re
import threading
from collections import Counter
from pathlib import Path

import grpc
from pymilvus import Collection, connections

from harness.checks import require
from harness.etcd_client import OPTIONS
from lab import story
from lab.meter import Meter, Wrong
from lab.milvus import PORT

NAME, FIRST_ROWS = "ledger", 200
# Seconds. On a healthy Milvus a Strong read takes up to one, and a flush about four.
TIMEOUT, FLUSH_TIMEOUT = 5, 10


def connect() -> None:
    """With gRPC's own backoff, a client would stay away for long after a proxy is back."""
    connections.remove_connection(NAME)
    connections.connect(NAME, host="127.0.0.1", port=PORT, timeout=30)
    handler = connections._fetch_handler(NAME)
    handler._channel.close()
    handler._channel = grpc.insecure_channel(f"127.0.0.1:{PORT}", OPTIONS)
    handler._setup_grpc_channel()


class Discarded:
    """Rows that Milvus 2.3.5 loses by itself, on etcd too. Until a segment is first synced, only
    the data coordinator's memory has its row count. A successor drops it as empty, unless another
    insert reaches it first."""

    ASSIGNED = re.compile(rb'SegmentID\\":(\d+),\\"NumOfRows\\":(\d+),\\"ExpireTime')
    DROPPED = re.compile(rb"remove empty sealed segment.*segment=(\d+)")

    def __init__(self, logs: Path) -> None:
        self.logs, self.read, self.lock = logs, Counter[Path](), threading.Lock()
        self.assigned, self.dropped = Counter[bytes](), set[bytes]()

    def rows(self) -> int:
        with self.lock:
            for log in self.logs.glob("milvus-*.log"):
                with log.open("rb") as file:
                    file.seek(self.read[log])
                    lines = file.read().rpartition(b"\n")[0]
                self.read[log] += len(lines)
                self.dropped.update(self.DROPPED.findall(lines))
                for segment, rows in self.ASSIGNED.findall(lines):
                    self.assigned[segment] += int(rows)
            return sum(self.assigned[it] for it in self.dropped)

    def explains(self, missing: int) -> bool:
        return missing <= 0 or missing <= self.rows()


class Ledger:
    """An insert that failed may still take effect, and one that pymilvus repeats may do so twice.
    So only missing rows are wrong."""

    collection: Collection

    def __init__(self, logs: Path, flushes: bool) -> None:
        self.discarded = Discarded(logs)
        self.acknowledged, self.unused = set(range(FIRST_ROWS)), itertools.count(FIRST_ROWS)
        self.meters = [
            Meter("read", 1, TIMEOUT, self.read),
            Meter("write", 1, TIMEOUT, self.write),
        ]
        self.meters += [Meter("flush", 5, 2, self.flush)] if flushes else []

    def create(self) -> None:
        connect()
        story.create(NAME, partitions=())
        self.collection = Collection(NAME, using=NAME)
        story.insert(self.collection, range(FIRST_ROWS), "_default")
        self.collection.flush(timeout=120)
        self.collection.create_index("v", story.INDEX, timeout=120)
        self.collection.load(timeout=120)

    def read(self, _: int) -> None:
        owed = len(self.acknowledged)
        if not self.discarded.explains(owed - story.count(self.collection, TIMEOUT)):
            raise Wrong("rows are missing")

    def write(self, _: int) -> None:
        """Several rows, so that every shard has some to flush."""
        rows = [next(self.unused) for _ in range(4)]
        self.collection.insert([rows, list(map(story.vector, rows))], timeout=TIMEOUT)
        self.acknowledged.update(rows)

    def flush(self, _: int) -> None:
        self.collection.flush(timeout=FLUSH_TIMEOUT)

    def is_served(self, since: float) -> bool:
        """Whether each kind of call has worked since then, and since its last failure."""
        return all(meter.right_after(since) is not None for meter in self.meters)

    def check(self, found: dict[str, object]) -> None:
        """A new load reads what the metadata names, not what a query node remembers."""
        self.collection.release(timeout=120)
        self.collection.load(timeout=120)
        rows = {row["id"] for row in self.collection.query("id >= 0", timeout=60)}
        lost = sorted(self.acknowledged - rows)
        require(self.discarded.explains(len(lost)), f"{len(lost)} rows are lost: {lost[:5]}")
        found["acknowledged rows"] = len(self.acknowledged)
        found["of them lost in segments that Milvus took for empty"] = len(lost)
