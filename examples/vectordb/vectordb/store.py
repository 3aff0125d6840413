"""The directory that all processes share, in place of a message queue and an object store."""

import fcntl
import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]
INSERT, DELETE = 1, 2


@dataclass(frozen=True)
class Config:
    dimension: int
    shards: int = 2
    index: str = "Flat"  # for faiss.index_factory; this one is exact
    segment_rows: int = 200
    seal_seconds: float = 2.0
    # A restored backup names files again, so this must exceed the age of any that you restore.
    keep_files_seconds: float = 60.0


class Store:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.config = Config(**json.loads((root / "config.json").read_text()))
        self.channels = [f"vectors_{shard}" for shard in range(self.config.shards)]
        vector = ("vector", "<f4", (self.config.dimension,))
        self.record = np.dtype([("op", "u1"), ("id", "<i8"), vector])

    @classmethod
    def create(cls, root: Path, config: Config) -> "Store":
        root.mkdir()
        (root / "config.json").write_text(json.dumps(asdict(config)))
        store = cls(root)
        for channel in store.channels:
            (root / channel).mkdir()
            (root / channel / "log").touch()
        return store

    def append(self, channel: str, records: Array) -> Array:
        """Returns their ids. That of an insert says where in which log it is."""
        with (self.root / channel / "log").open("r+b") as log:
            fcntl.flock(log, fcntl.LOCK_EX)
            start = self.end(channel)
            ids = (start + np.arange(len(records))) * len(self.channels)
            ids += self.channels.index(channel)
            records["id"] = np.where(records["op"] == INSERT, ids, records["id"])
            log.truncate(log.seek(start * self.record.itemsize))  # a crash may leave half a record
            log.write(records.tobytes())
            log.flush()
            os.fsync(log)
        return records["id"]

    def end(self, channel: str) -> int:
        """A position is a number of records."""
        return (self.root / channel / "log").stat().st_size // self.record.itemsize

    def read(self, channel: str, start: int, end: int) -> Array:
        if not start <= end <= self.end(channel):
            raise OSError(f"the log of {channel} is cut: it ends before {max(start, end)}")
        offset = start * self.record.itemsize
        return np.fromfile(self.root / channel / "log", self.record, end - start, offset=offset)

    def save(self, name: bytes, **arrays: Any) -> None:  # noqa: ANN401
        path = self.root / name.decode()
        with path.open("xb") as file:
            np.savez(file, **arrays)
            file.flush()
            os.fsync(file)
        folder = os.open(path.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)

    def load(self, name: bytes, array: str) -> Array:
        """The format has checksums, so a damaged file raises."""
        with np.load(self.root / name.decode()) as file:
            return np.asarray(file[array])
