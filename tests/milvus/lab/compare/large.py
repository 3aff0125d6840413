"""One large collection: how long until two replicas of it serve all rows."""

import time
from pathlib import Path

import numpy as np
from pymilvus import CollectionSchema, DataType, FieldSchema

from harness.checks import Failed
from harness.waiting import wait_for
from lab.stories.calls import imported
from lab.stories.client import Handler

TIMEOUT = 600
NAME, DIMENSIONS, REPLICAS = "large", 128, 2
INDEX = {"index_type": "IVF_FLAT", "metric_type": "L2", "params": {"nlist": 16}}


def schema(dimensions: int) -> CollectionSchema:
    key = FieldSchema("id", DataType.INT64, is_primary=True)
    return CollectionSchema([key, FieldSchema("v", DataType.FLOAT_VECTOR, dim=dimensions)])


def counted(handler: Handler, name: str, rows: int) -> None:
    (found,) = handler.query(name, "", ["count(*)"], consistency_level="Strong", timeout=TIMEOUT)
    if found["count(*)"] != rows:
        raise Failed(f"{name} is loaded with {found['count(*)']} rows, not {rows}")


def fill(folder: Path, rows: int, partitions: int, handler: Handler) -> None:
    """By import: the mock of Kafka keeps only a few megabytes."""
    handler.create_collection(NAME, schema(DIMENSIONS), shards_num=2, timeout=TIMEOUT)
    numbers, files = np.random.default_rng(1), [folder / "id.npy", folder / "v.npy"]
    for number, keys in enumerate(np.array_split(np.arange(rows), partitions)):
        np.save(files[0], keys)
        np.save(files[1], numbers.random((len(keys), DIMENSIONS), dtype=np.float32))
        handler.create_partition(NAME, f"p{number}", timeout=TIMEOUT)
        imported(handler, NAME, f"p{number}", files)
    handler.create_index(NAME, "v", INDEX, timeout=TIMEOUT)

    # That call does not wait for imported segments; every turn would build their indexes anew.
    def indexed() -> bool:
        return bool(handler.get_index_build_progress(NAME, "")["indexed_rows"] == rows)

    wait_for("the index", TIMEOUT, indexed)


def load(handler: Handler, rows: int) -> float:
    # Moves the checkpoints to now; else later turns would replay more of the log.
    handler.flush([NAME], timeout=TIMEOUT)
    begin = time.monotonic()
    handler.load_collection(NAME, REPLICAS, timeout=TIMEOUT)
    counted(handler, NAME, rows)
    seconds = time.monotonic() - begin
    if len(handler.get_replicas(NAME, timeout=TIMEOUT).groups) != REPLICAS:
        raise Failed(f"{NAME} has not {REPLICAS} replicas")
    return seconds
