"""The example's worker, with the faults that NAME.json asks for. It notes events in NAME.events."""

import asyncio
import dataclasses
import functools
import json
import os
import random
import signal
import sys
import threading
import time
from pathlib import Path
from typing import Any
from unittest.mock import patch

import quorate
from google.protobuf.message import Message
from quorate._searches import Searches
from quorate.v1 import collection_pb2 as pb

from vectordb import worker
from vectordb.engine import Engine, Leader, Loaded
from vectordb.messages import Query
from vectordb.store import Array, Store
from vectordb.writer import Consumer

STEM = Path(sys.argv[3]).parent / sys.argv[2]
RIG = STEM.with_suffix(".json")


def rig() -> dict[str, Any]:
    status = RIG.stat()
    return read_rig((status.st_ino, status.st_mtime_ns, status.st_size))


@functools.cache
def read_rig(version: object) -> dict[str, Any]:
    return dict(json.loads(RIG.read_text()))


def note(event: str, value: object) -> None:
    with STEM.with_suffix(".events").open("a") as file:
        file.write(f"{event} {value}\n")


def misbehave(callback: str) -> None:
    if how := rig().get(callback):
        note("misbehaved", callback)
    if how == "raises":
        raise RuntimeError(f"{callback} is rigged")
    while how == "hangs" and rig().get(callback):
        time.sleep(0.2)


def misbehave_in(segment: quorate.Segment, callback: str) -> None:
    """Only in one collection, and there only in the segments with an id above `after`."""

    def how() -> str:
        bad = rig().get(f"bad_{callback}") or {}
        is_hit = bad.get("collection") == segment.collection_id
        return str(bad["how"]) if is_hit and segment.segment_id > bad.get("after", 0) else ""

    if how() == "crashes":
        crash(segment.segment_id)
    if how() == "raises":
        raise RuntimeError(f"the {callback} of this segment is rigged")
    while how() == "hangs":
        time.sleep(0.2)


def crash(why: object) -> None:
    """As in native code: no handler runs, and no goodbye is sent."""
    note("crashed", why)
    os.kill(os.getpid(), signal.SIGKILL)


class RiggedEngine(Engine):
    def __init__(self, store: Store) -> None:
        super().__init__(store)
        self.segments: dict[int, quorate.Segment] = {}
        self.peak_bytes, self.cpu_microseconds = 0, 0.0
        self.lock = threading.Lock()

    def load(self, segment: quorate.Segment) -> Loaded:
        self.check_file(segment)
        misbehave("load")
        time.sleep(rig().get("load_seconds", 0))
        time.sleep(rig().get("deletions_seconds", 0) if segment.level_zero else 0)
        misbehave_in(segment, "load")
        loaded = super().load(segment)
        self.segments[id(loaded)] = segment
        note("loaded", segment.segment_id)
        return loaded

    def check_file(self, segment: quorate.Segment) -> None:
        """The example has its segments in memory. An engine that maps them needs their files."""
        if not (segment.metadata and segment.rows):
            note("changed", segment.segment_id)
        elif not (self.store.root / segment.metadata.decode()).exists():
            note("deleted", segment.metadata.decode())

    def lead(self, collection_id: int, channel: str) -> Leader:
        return RiggedLeader(self.store, channel, self)

    def release(self, loaded: Loaded) -> None:
        misbehave("release")
        note("released", self.segments.pop(id(loaded)).segment_id)
        super().release(loaded)

    def search(self, loaded: Loaded, query: bytes) -> bytes:
        self.check_file(self.segments[id(loaded)])
        misbehave("search")
        misbehave_in(self.segments[id(loaded)], "search")
        if self.segments[id(loaded)].collection_id == rig().get("broken_collection"):
            raise RuntimeError("the segment is rigged")
        k = Query.decode(query, 64).k
        if k == rig().get("poison_k"):
            raise RuntimeError("the query is rigged")
        if k == rig().get("fatal_k"):
            crash("query")
        if k == rig().get("slow_k"):
            time.sleep(5)
        with self.lock:
            if k == rig().get("blocking_k"):
                time.sleep(9)
                note("unblocked", k)
        if self.segments[id(loaded)].segment_id in rig().get("hot", ()):
            until = time.thread_time() + 0.002
            while time.thread_time() < until:
                super().search(loaded, query)
        return super().search(loaded, query)

    def cost(self, loaded: Loaded, query: bytes, cpu_microseconds: float) -> float:
        self.cpu_microseconds += cpu_microseconds
        costs = rig().get("costs", [cpu_microseconds])
        return float(costs[int(time.monotonic() / 3) % len(costs)])

    def memory(self) -> quorate.Memory:
        """With `overheads`, that of a node of 16 GiB."""
        misbehave("memory")
        note("cpu", self.cpu_microseconds)
        if "overheads" not in rig():
            return super().memory()
        used = sum(it.memory_bytes for it in list(self.segments.values()))
        self.peak_bytes = max(self.peak_bytes, used)
        used = (self.peak_bytes if rig().get("leaks") else used) + random.choice(rig()["overheads"])
        return quorate.Memory(16 << 30, used)


@dataclasses.dataclass
class RiggedLeader(Leader):
    engine: RiggedEngine

    def search(self, view: quorate.View[Loaded], query: bytes) -> quorate.Growing:
        if Query.decode(query, 64).k == rig().get("slow_leader_k"):
            time.sleep(2)
        for loaded in view.deletions:
            self.engine.check_file(self.engine.segments[id(loaded)])
        try:
            return super().search(view, query)
        except OSError:
            note("deleted", f"{self.channel}/log")
            raise


class RiggedConsumer(Consumer):
    async def write(self, segment_id: int, records: Array) -> quorate.NewSegment:
        await asyncio.to_thread(misbehave, "write")
        new = await super().write(segment_id, records)
        return dataclasses.replace(new, memory_bytes=rig().get("segment_bytes", new.memory_bytes))


class RiggedClient(quorate.Client):
    async def call[M: Message](
        self, request: Message, response: type[M], timeout: float | None = None
    ) -> M:
        if isinstance(request, pb.PublishSegmentsRequest) and request.grow and rig().get("suspend"):
            return await asyncio.shield(self.publish_late(request, response))
        answer = await super().call(request, response, timeout)
        if isinstance(request, pb.PublishSegmentsRequest):
            note("sealed" if request.grow else "compacted", request.channel)
        if isinstance(answer, pb.GetShardViewResponse) and rig().get("hole") == "view":
            served = [it for it in answer.routes if it.node_id]
            answer.ClearField("routes")
            answer.routes.extend(served)
            answer.missing = 0
        return answer

    async def publish_late[M: Message](
        self, request: pb.PublishSegmentsRequest, response: type[M]
    ) -> M:
        """Suspends after the last look at the clock, so that only the group can refuse it."""
        if rig().get("suspend"):  # else it was, for another channel
            note("suspended", request.channel)
            os.kill(os.getpid(), signal.SIGSTOP)
        if rig().get("hole") == "publication":
            unfenced = pb.PutCatalogRequest()
            unfenced.changes.add(segments=pb.SegmentChange(collection_id=1, put=request.put))
            unfenced.changes.add(metadata={"collection_id": 1, "metadata": request.metadata})
            await super().call(unfenced, pb.PutCatalogResponse)
        try:
            return await super().call(request, response)
        except quorate.QuorateError as error:
            note("refused", error.reason)
            raise


def delay(name: str) -> None:
    search = getattr(Searches, name)

    async def delayed(*arguments: object) -> object:
        await asyncio.sleep(rig().get("delay_seconds", 0))
        return await search(*arguments)

    setattr(Searches, name, delayed)


if __name__ == "__main__":
    delay("shard")
    delay("segments")
    patch("quorate.Client", RiggedClient).start()
    patch("vectordb.worker.Consumer", RiggedConsumer).start()
    for role in (quorate.QueryNode, quorate.Writer):
        patch.dict(role.__init__.__kwdefaults__, rig().get(role.__name__, {})).start()
    worker.main(RiggedEngine)
