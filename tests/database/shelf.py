"""What a query node holds and searches, for the nodes whose session is not the package's."""

import argparse
import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import grpc
import quorate
from quorate._errors import from_wire, to_wire
from quorate._search_pb2 import SearchResponse, SearchSegmentsRequest, SearchShardRequest

from rigged import RiggedEngine
from vectordb.engine import Leader, Loaded
from vectordb.store import Store

# A replica, and the name of a channel or the id of a segment.
Key = tuple[int, str | int]
SERVICE = "quorate.python.v1.SearchService"


@dataclass
class Used:
    """Has the searches that still read it."""

    searches: set[asyncio.Future[Any]] = field(default_factory=set, init=False)

    def pin(self, search: asyncio.Future[Any]) -> None:
        self.searches.add(search)
        search.add_done_callback(self.searches.discard)

    async def is_unused(self) -> None:
        while self.searches:
            await asyncio.wait(self.searches)


@dataclass
class Sealed(Used):
    loaded: Loaded


@dataclass
class Plan:
    """A view that can be searched."""

    position: bytes
    deletions: list[int]
    sealed: dict[str, list[int]]  # by the address of their node


@dataclass
class Shard(Used):
    collection_id: int
    leader: Leader
    plan: Plan | None = None


class Shelf:
    def __init__(self, store: Store, may_serve: Callable[[], bool]) -> None:
        self.engine, self.may_serve = RiggedEngine(store), may_serve
        self.on_broken: Callable[[Key, str], None] = lambda *_: None
        self.segments: dict[Key, Sealed] = {}
        self.shards: dict[Key, Shard] = {}
        self.peers: dict[str, grpc.aio.Channel] = {}
        self.threads = ThreadPoolExecutor(500)  # those that hang must not hold up the others

    async def listen(self) -> str:
        handlers = {
            "SearchShard": handler(SearchShardRequest.FromString, self.search_shard),
            "SearchSegments": handler(SearchSegmentsRequest.FromString, self.search_segments),
        }
        service = grpc.method_handlers_generic_handler(SERVICE, handlers)
        self.server = grpc.aio.server(handlers=[service], options=[("grpc.so_reuseport", 0)])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        await self.server.start()
        return self.address

    async def load(self, replica_id: int, segment: quorate.Segment) -> None:
        def discard(late: asyncio.Future[Loaded]) -> None:
            if not late.exception():
                self.engine.release(late.result())

        key = replica_id, segment.segment_id
        if key in self.segments:
            return
        loading = self.in_thread(lambda: self.engine.load(segment))
        try:
            self.segments[key] = Sealed(await asyncio.shield(loading))
        except asyncio.CancelledError:
            loading.add_done_callback(discard)
            raise

    def lead(self, key: Key, collection_id: int) -> None:
        leader = self.engine.lead(collection_id, str(key[1]))
        self.shards.setdefault(key, Shard(collection_id, leader))

    async def show(self, key: Key, plan: Plan | None) -> None:
        """Returns once no search uses an older view."""
        if shard := self.shards.get(key):
            shard.plan = plan
            if shard.searches:
                await asyncio.wait(set(shard.searches))

    async def release(self, key: Key) -> None:
        if shard := self.shards.pop(key, None):
            await shard.is_unused()
        if sealed := self.segments.pop(key, None):
            try:
                await sealed.is_unused()
            finally:
                if not sealed.searches:
                    self.engine.release(sealed.loaded)

    def clear(self) -> None:
        """At once: searches that are under way keep what they read."""
        self.shards.clear()
        while self.segments:
            if not (sealed := self.segments.popitem()[1]).searches:
                self.engine.release(sealed.loaded)

    async def search_shard(self, request: SearchShardRequest, seconds: float) -> SearchResponse:
        shard = self.shards.get((request.replica_id, request.channel))
        if not shard or shard.collection_id != request.collection_id:
            raise quorate.Unavailable(f"it does not lead {request.channel}", "NOT_SHARD_LEADER")
        if not (plan := shard.plan):
            raise quorate.Unavailable(f"{request.channel} lacks segments", "VIEW_INCOMPLETE")
        with searching(shard):
            growing = await self.search(
                request.replica_id,
                plan.deletions,
                lambda it: shard.leader.search(quorate.View(plan.position, it, ()), request.query),
            )
            answer = SearchResponse(parts=growing.parts, position=growing.position)
            for address, ids in plan.sealed.items():
                asked = SearchSegmentsRequest(
                    collection_id=request.collection_id,
                    replica_id=request.replica_id,
                    segment_ids=ids,
                    query=growing.query,
                )
                answer.parts.extend((await self.ask(address, asked, seconds)).parts)
        return answer

    async def search_segments(self, request: SearchSegmentsRequest, _: float) -> SearchResponse:
        def search(segments: list[Loaded]) -> None:
            for loaded in segments:
                parts.append(self.engine.search(loaded, request.query))

        ids, parts = list(request.segment_ids), list[bytes]()
        try:
            await self.search(request.replica_id, ids, search)
        except quorate.QuorateError as error:
            if error.reason == "SEARCH_FAILED":
                self.on_broken((request.replica_id, ids[len(parts)]), str(error))
            raise
        return SearchResponse(parts=parts)

    async def ask(
        self, address: str, request: SearchSegmentsRequest, limit: float
    ) -> SearchResponse:
        if address == self.address:
            return await self.search_segments(request, limit)
        if address not in self.peers:
            self.peers[address] = grpc.aio.insecure_channel(address)
        call: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes]
        call = self.peers[address].unary_unary(f"/{SERVICE}/SearchSegments")
        try:
            return SearchResponse.FromString(await call(request.SerializeToString(), timeout=limit))
        except grpc.aio.AioRpcError as error:
            raise from_wire(address, error) from None

    async def search[T](
        self, replica_id: int, ids: list[int], work: Callable[[list[Loaded]], T]
    ) -> T:
        if not self.may_serve():
            raise quorate.Unavailable("it has lost the group", "SESSION_LAPSED")
        if lacking := [it for it in ids if (replica_id, it) not in self.segments]:
            raise quorate.Unavailable(f"it does not hold {lacking}", "SEGMENT_NOT_LOADED")
        used = [self.segments[replica_id, it] for it in ids]
        running = self.in_thread(lambda: work([it.loaded for it in used]))
        for it in used:
            it.pin(running)
        try:
            return await asyncio.shield(running)
        except (RuntimeError, OSError) as error:
            raise quorate.QuorateError(f"a search raised {error!r}", "SEARCH_FAILED") from None

    def in_thread[T](self, work: Callable[[], T]) -> asyncio.Future[T]:
        return asyncio.get_running_loop().run_in_executor(self.threads, work)


@contextlib.contextmanager
def searching(shard: Shard) -> Iterator[None]:
    ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    shard.pin(ended)
    try:
        yield
    finally:
        ended.set_result(None)


def handler[T](
    parse: Callable[[bytes], T], search: Callable[[T, float], Awaitable[SearchResponse]]
) -> grpc.RpcMethodHandler[Any, SearchResponse]:
    async def handle(
        asked: T, context: grpc.aio.ServicerContext[T, SearchResponse]
    ) -> SearchResponse:
        try:
            return await search(asked, context.time_remaining() or 60)
        except quorate.QuorateError as error:
            await context.abort(*to_wire(error))

    return grpc.unary_unary_rpc_method_handler(handle, parse, SearchResponse.SerializeToString)


def command_line() -> argparse.Namespace:
    """That of the example's worker."""
    parser = argparse.ArgumentParser()
    parser.add_argument("role", choices=["query"])
    parser.add_argument("name")
    parser.add_argument("store", type=Path)
    parser.add_argument("--zone", default="a")
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    return parser.parse_args()
