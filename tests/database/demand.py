"""A node with room for a few tenants, and a router whose calls are counted."""

import asyncio
import contextlib
import re
import threading
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass
from typing import Any

import quorate
from google.protobuf.message import Message
from quorate.v1 import collection_pb2 as pb

from cluster import Cluster
from harness.waiting import until
from words import SEGMENT_BYTES, Words, add_node, found

ROOM = 8
# Of which the group uses 90 %.
TOTAL_BYTES = int((ROOM + 0.5) * SEGMENT_BYTES / 0.9)
PATIENT = 60.0


class Gate:
    """Holds up callbacks while it is closed."""

    def __init__(self) -> None:
        self._open, self.has_held = threading.Event(), False
        self.open()

    def open(self) -> None:
        self._open.set()

    def close(self) -> None:
        self._open.clear()

    def enter(self) -> None:
        self.has_held |= not self._open.is_set()
        self._open.wait(2 * PATIENT)

    async def holds(self) -> None:
        await until("a callback is held up", lambda: self.has_held)


@dataclass
class Leader(quorate.ShardLeader[bytes]):
    gate: Gate

    def search(self, view: quorate.View[bytes], query: bytes) -> quorate.Growing:
        self.gate.enter()
        return super().search(view, query)


class Small(Words):
    """Its memory in use follows what it holds."""

    def __init__(self) -> None:
        super().__init__()
        self.gates = {it: Gate() for it in ("load", "lead", "search")}
        self.most, self._lock = 0, threading.Lock()

    def held(self) -> set[str]:
        with self._lock:
            return {it.decode() for it in self.loads - self.releases}

    def load(self, segment: quorate.Segment) -> bytes:
        self.gates["load"].enter()
        with self._lock:
            self.most = max(self.most, self.loads.total() - self.releases.total() + 1)
            return super().load(segment)

    def release(self, loaded: bytes) -> None:
        with self._lock:
            super().release(loaded)

    def lead(self, collection_id: int, channel: str) -> Leader:
        return Leader(self.gates["lead"])

    def search(self, loaded: bytes, query: bytes) -> bytes:
        self.gates["search"].enter()
        assert loaded.decode() in self.held(), "it was released under a search"
        return loaded

    def memory(self) -> quorate.Memory:
        return quorate.Memory(TOTAL_BYTES, 1 + len(self.held()) * SEGMENT_BYTES)


class Counting(quorate.Client):
    def __init__(self, *arguments: Any) -> None:  # noqa: ANN401
        super().__init__(*arguments)
        # By kind of request: all calls, those under way, and the most at a time.
        self.calls, self.running, self.most = (Counter[type[Message]]() for _ in range(3))
        self.reports: list[pb.ReportUseRequest] = []

    async def call[M: Message](
        self, request: Message, response: type[M], timeout: float | None = None
    ) -> M:
        if (kind := type(request)) is pb.RenewRouterLeaseRequest:  # one a second, whatever happens
            return await super().call(request, response, timeout)
        self.calls[kind] += 1
        self.running[kind] += 1
        self.most[kind] = max(self.most[kind], self.running[kind])
        try:
            return await super().call(request, response, timeout)
        finally:
            self.running[kind] -= 1
            if isinstance(request, pb.ReportUseRequest):
                self.reports.append(request)


def names(first: int, last: int) -> list[str]:
    return [f"t{it}" for it in range(first, last + 1)]


async def put_tenants(cluster: Cluster, ids: Iterable[int], size: int = SEGMENT_BYTES) -> None:
    """Each has one segment, whose only word is its name: `t` and its id."""
    changes = []
    for it in ids:
        name = f"t{it}"
        spec = pb.CollectionSpec(collection_id=it, name=name, channels=[name])
        spec.partitions.add(partition_id=1, name="default")
        segment = quorate.NewSegment(segment_id=1, rows=1, memory_bytes=size)._spec(name)
        changes += [
            pb.CatalogChange(collection=spec),
            pb.CatalogChange(segments={"collection_id": it, "put": [segment]}),
            pb.CatalogChange(metadata={"collection_id": it, "metadata": {1: name.encode()}}),
        ]
    for at in range(0, len(changes), 150):
        request = pb.PutCatalogRequest(changes=changes[at : at + 150])
        await cluster.client.call(request, pb.PutCatalogResponse)


@dataclass
class Demand:
    cluster: Cluster
    operator: quorate.Operator
    node: quorate.QueryNode[bytes]
    engine: Small
    client: Counting
    router: quorate.Router

    async def answers(self, *chosen: str) -> None:
        for name in chosen:
            assert await found(self.router, name, timeout=PATIENT) == [name]

    def begin(self, name: str) -> asyncio.Task[list[str]]:
        return asyncio.create_task(found(self.router, name, timeout=PATIENT))

    async def heat(self, *chosen: str) -> None:
        """Searches them until the log says of as many collections that they are hot."""
        searching, noted = self.keep_hot(*chosen), 0
        async with asyncio.timeout(PATIENT), contextlib.aclosing(self.operator.events(0)) as log:
            while noted < len(chosen):
                for event in (await anext(log)).events:
                    if event.kind == "CollectionsHot":
                        more = re.search(r"and (\d+) more", event.text)
                        noted += event.text.count(",") + 1 + int(more[1] if more else 0)
        searching.cancel()

    def keep_hot(self, *chosen: str) -> asyncio.Task[None]:
        async def search() -> None:
            while True:
                await self.answers(*chosen)
                await asyncio.sleep(0.05)

        return self.cluster.beside(search())

    async def remembers(self, *chosen: str) -> None:
        """Waits until the router has nothing of any other name."""
        directory = self.router._directory
        await until("the router forgets", lambda: set(directory._entries) <= set(chosen))
        indexed = {it for alike in directory._by_id.values() for it in alike}
        assert {*indexed, *directory._watched, *directory._due} <= {*directory._entries.values()}

    async def revision(self) -> int:
        asked = pb.ListCollectionsRequest(page_size=1)
        return (await self.cluster.client.call(asked, pb.ListCollectionsResponse)).header.revision


@contextlib.asynccontextmanager
async def on_demand(cluster: Cluster, count: int, **settings: str | float) -> AsyncIterator[Demand]:
    """So many released tenants, in a database that is marked."""
    async with (
        cluster.group(**settings),
        Counting(cluster.coordinators, cluster.credentials) as client,
        quorate.Router(client) as router,
    ):
        engine = Small()
        node = await add_node(cluster, "a1", engine, keep_segments=True, search_timeout=PATIENT)
        await put_tenants(cluster, range(1, count + 1))
        await cluster.operator.set_on_demand(True, database="")
        try:
            yield Demand(cluster, cluster.operator, node, engine, client, router)
        finally:
            for gate in engine.gates.values():
                gate.open()
            for task in cluster.background[1:]:  # they need the router
                task.cancel()
        assert engine.most <= ROOM, "the node was given more than it has room for"
