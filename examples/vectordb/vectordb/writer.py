"""The writer's part: seal the end of a channel's log, and compact."""

import asyncio
import logging
import time

import faiss
import numpy as np
from quorate import NewSegment, OwnedChannel, QuorateError
from quorate.v1.collection_pb2 import SEGMENT_LEVEL_L0, GrowingSpec, Segment

from .store import DELETE, INSERT, Array, Store

log = logging.getLogger("vectordb")

# So many segments that are small, or hold deletions, are worth a compaction.
FRAGMENTS_MAX = 6


class Consumer:
    """One channel during one term."""

    def __init__(self, store: Store, channel: OwnedChannel) -> None:
        self.store, self.config, self.channel = store, store.config, channel
        # One that is written, but that the list of garbage has had no room for.
        self.compaction: tuple[list[NewSegment], list[int]] | None = None

    async def run(self) -> None:
        due, has_news = 0.0, True
        while True:
            self.channel.check()
            start, end = int(self.channel.position or 0), self.store.end(self.channel.name)
            is_due = (has_news or self.compaction or end > start) and time.monotonic() >= due
            if end - start < self.config.segment_rows and not is_due:
                await asyncio.sleep(0.1)
                continue
            present = [it for it in await self.channel.segments() if not it.until_revision]
            await self.compact([it for it in present if not it.growing])
            if has_news := end > start:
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
        began = b"%d" % start if start else b""
        await self.channel.publish(b"%d" % end, start=began, put=sealed, remove=growing, grow=grow)

    async def compact(self, sealed: list[Segment]) -> None:
        self.compaction = self.compaction or await self.merge(sealed)
        if not self.compaction:
            return
        new, removed = self.compaction
        try:
            await self.channel.publish(self.channel.position, put=new, remove=removed)
            self.compaction = None
        except QuorateError as error:
            if error.reason != "GARBAGE_FULL":
                raise
            log.warning("%s is not compacted: %s", self.channel.name, error)

    async def merge(self, sealed: list[Segment]) -> tuple[list[NewSegment], list[int]] | None:
        """Merges the small segments, and rewrites those with deleted rows."""
        size = self.config.segment_rows
        deletions = [it for it in sealed if it.spec.level == SEGMENT_LEVEL_L0]
        old = [it for it in sealed if it in deletions or it.spec.rows < size / 2]
        if len(old) < FRAGMENTS_MAX:
            return None
        deleted = await self.read(deletions, "ids")
        for it in sealed:
            if it not in old and np.isin(await self.read([it], "ids"), deleted).any():
                old.append(it)
        records = await self.read(old, "records")
        live = records[~np.isin(records["id"], deleted)]
        parts = [live[at : at + size] for at in range(0, len(live), size)]
        ids = await self.channel.allocate_ids(len(parts)) if parts else ()
        new = [await self.write(*it) for it in zip(ids, parts, strict=True)]
        return new, [it.spec.segment_id for it in old]

    async def read(self, segments: list[Segment], array: str) -> Array:
        parts = [await asyncio.to_thread(self.store.load, it.metadata, array) for it in segments]
        return np.concatenate(parts) if parts else np.empty(0, "<i8")

    async def write(self, segment_id: int, records: Array) -> NewSegment:
        channel = self.channel
        name = f"{channel.name}/{channel.collection_id}-{channel.term}-{segment_id}.npz".encode()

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
