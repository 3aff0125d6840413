"""The writer's part: seal the end of a channel's log, compact, and delete old files."""

import asyncio
import time
from pathlib import Path

import faiss
import numpy as np
from quorate import NewSegment, OwnedChannel
from quorate.v1.collection_pb2 import SEGMENT_LEVEL_L0, GrowingSpec, Segment

from .store import DELETE, INSERT, Array, Store

# So many segments that are small, or hold deletions, are worth a compaction.
FRAGMENTS_MAX = 6


class Consumer:
    """One channel during one term."""

    def __init__(self, store: Store, channel: OwnedChannel) -> None:
        self.store, self.config, self.channel = store, store.config, channel
        self.unused_since: dict[Path, float] = {}

    async def run(self) -> None:
        due = 0.0
        while True:
            self.channel.check()
            start, end = int(self.channel.position or 0), self.store.end(self.channel.name)
            if end - start < self.config.segment_rows and time.monotonic() < due:
                await asyncio.sleep(0.1)
                continue
            listed = await self.channel.segments()
            self.delete_unused_files(listed)
            present = [it for it in listed if not it.until_revision]
            await self.compact([it for it in present if not it.growing])
            if end > start:
                growing = [it.spec.segment_id for it in present if it.growing]
                await self.seal(start, min(end, start + self.config.segment_rows), growing)
            due = time.monotonic() + self.config.seal_seconds

    async def seal(self, start: int, end: int, growing: list[int]) -> None:
        records = await asyncio.to_thread(self.store.read, self.channel.name, start, end)
        parts = [records[records["op"] == op] for op in (INSERT, DELETE)]
        next_id, *ids = await self.channel.allocate_ids(3)
        sealed = [await self.write(*it) for it in zip(ids, parts, strict=True) if len(it[1])]
        # Until here they are only files. A writer that has lost the channel gets no further.
        grow = [GrowingSpec(segment_id=next_id, partition_id=1)]
        await self.channel.publish(b"%d" % end, put=sealed, remove=growing, grow=grow)

    async def compact(self, sealed: list[Segment]) -> None:
        """Merges the small segments, and rewrites those with deleted rows."""
        size = self.config.segment_rows
        deletions = [it for it in sealed if it.spec.level == SEGMENT_LEVEL_L0]
        old = [it for it in sealed if it in deletions or it.spec.rows < size / 2]
        if len(old) < FRAGMENTS_MAX:
            return
        deleted = await self.read(deletions, "ids")
        for it in sealed:
            if it not in old and np.isin(await self.read([it], "ids"), deleted).any():
                old.append(it)
        records = await self.read(old, "records")
        live = records[~np.isin(records["id"], deleted)]
        parts = [live[at : at + size] for at in range(0, len(live), size)]
        ids = await self.channel.allocate_ids(len(parts)) if parts else ()
        new = [await self.write(*it) for it in zip(ids, parts, strict=True)]
        removed = [it.spec.segment_id for it in old]
        await self.channel.publish(self.channel.position, put=new, remove=removed)

    def delete_unused_files(self, listed: list[Segment]) -> None:
        """Nobody loads what is not listed. But a later owner may be about to publish its files."""
        used, now = {self.store.root / it.metadata.decode() for it in listed}, time.monotonic()
        self.unused_since = {
            file: self.unused_since.get(file, now)
            for file in (self.store.root / self.channel.name).glob("*-*.npz")
            if file not in used and int(file.name.split("-")[0]) <= self.channel.term
        }
        for file, since in self.unused_since.items():
            self.channel.check()
            if now - since >= self.config.keep_files_seconds:
                file.unlink(missing_ok=True)

    async def read(self, segments: list[Segment], array: str) -> Array:
        parts = [await asyncio.to_thread(self.store.load, it.metadata, array) for it in segments]
        return np.concatenate(parts) if parts else np.empty(0, "<i8")

    async def write(self, segment_id: int, records: Array) -> NewSegment:
        name = f"{self.channel.name}/{self.channel.term}-{segment_id}.npz".encode()

        def build() -> int:
            index = faiss.index_factory(self.config.dimension, self.config.index)
            index.add(records["vector"][records["op"] == INSERT])
            packed = faiss.serialize_index(index)
            self.store.save(name, records=records, ids=records["id"], index=packed)
            return len(packed) + records["id"].nbytes

        self.channel.check()
        return NewSegment(
            segment_id=segment_id,
            rows=len(records),
            memory_bytes=await asyncio.to_thread(build),
            metadata=name,
            level_zero=bool(records["op"][0] == DELETE),
        )
