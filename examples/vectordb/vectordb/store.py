"""The directory that all processes share, in place of a message queue and an object store."""

import contextlib
import errno
import fcntl
import json
import math
import mmap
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
    # After their last use, and so how far back a restore may go. By default none is deleted.
    keep_files_seconds: float = math.inf

    def garbage_settings(self) -> dict[str, str | float]:
        """For the group, which counts that time."""
        if self.keep_files_seconds == math.inf:
            return {}
        retention_ms = max(round(self.keep_files_seconds * 1000), 1000)
        return {"collect_garbage": True, "garbage_retention_ms": retention_ms}


class Store:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.config = Config(**json.loads((root / "config.json").read_text()))
        self.channels = self.channels_of("vectors")
        vector = ("vector", "<f4", (self.config.dimension,))
        self.record = np.dtype([("op", "u1"), ("id", "<i8"), vector])

    @classmethod
    def create(cls, root: Path, config: Config) -> Store:
        root.mkdir()
        (root / "config.json").write_text(json.dumps(asdict(config)))
        store = cls(root)
        store.add(store.channels)
        return store

    def channels_of(self, prefix: str) -> list[str]:
        """Those of one collection."""
        return [f"{prefix}_{shard}" for shard in range(self.config.shards)]

    def add(self, channels: list[str]) -> None:
        for channel in channels:
            (self.root / channel).mkdir()
            (self.root / channel / "log").touch()

    def append(self, channel: str, records: Array) -> Array:
        """Returns their ids. That of an insert says where in which log it is."""
        with (self.root / channel / "log").open("r+b") as log:
            fcntl.flock(log, fcntl.LOCK_EX)
            start = self.end(channel)
            ids = (start + np.arange(len(records))) * self.config.shards
            ids += int(channel.rpartition("_")[2])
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
        records = np.fromfile(self.root / channel / "log", self.record, end - start, offset=offset)
        if not records["op"].all():
            raise OSError(f"the log of {channel} is trimmed beyond {start}")
        return records

    def trim(self, channel: str, position: int) -> None:
        """Punches a hole, which frees the disk and leaves later records where they are."""
        pages = position * self.record.itemsize // mmap.PAGESIZE
        try:
            with (self.root / channel / "log").open("r+b") as log:
                if pages:
                    with mmap.mmap(log.fileno(), pages * mmap.PAGESIZE) as beginning:
                        beginning.madvise(mmap.MADV_REMOVE)
        except OSError as error:  # it is dropped, or its file system has no holes
            if error.errno not in (errno.ENOENT, errno.EOPNOTSUPP):
                raise

    def drop(self, channel: str) -> None:
        self.delete(f"{channel}/log".encode())

    def delete(self, name: bytes) -> None:
        """The folder of a channel goes with its last file."""
        path = self.root / name.decode()
        path.unlink(missing_ok=True)
        with contextlib.suppress(OSError):
            path.parent.rmdir()

    def segment_files(self) -> list[Path]:
        """Each is CHANNEL/COLLECTION-TERM-SEGMENT.npz."""
        return [it.relative_to(self.root) for it in self.root.glob("*/*-*-*.npz")]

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
