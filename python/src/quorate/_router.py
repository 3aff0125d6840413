"""The router: finds a leader for each shard of a collection, and collects their answers."""

import asyncio
import contextlib
import math
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Self

import grpc

from ._client import ATTEMPT_SECONDS, Client, Tour
from ._errors import InvalidQuery, QuorateError, Unavailable
from ._operator import reference
from ._runtime import Tasks, all_of, now
from ._search_pb2 import SearchResponse, SearchShardRequest
from ._transport import Connections, Credentials, method_of
from .v1 import collection_pb2 as pb

# A member speaks at least every 6 s.
SILENCE_SECONDS = 8.0
# How long the group has to answer before callers that accept stale answers go without it.
STALE_AFTER_SECONDS = 0.3
# The watch does not tell of names that come to stand for another collection.
REFRESH_SECONDS = 2.0
AVOID_SECONDS = 5.0
LOADING = ("COLLECTION_NOT_FULLY_LOADED", "COLLECTION_ON_RECOVERING")


@dataclass(frozen=True)
class Answer:
    parts: Sequence[bytes]
    """What the searches returned, in no order. Together they cover each row once."""
    positions: Mapping[str, bytes]
    """By channel: the answer is exact for what the channel has before this position."""
    stale: bool
    """The router or a node had lost the group, so there may be newer segments or shards."""


@dataclass
class _Leaders:
    """What is known of one collection."""

    collection: str | int
    known: pb.GetShardLeadersResponse | None = None
    read_at: float = -math.inf
    is_watched: bool = False
    # The read under way, and since when reads have got no answer.
    reading: asyncio.Task[QuorateError | None] | None = None
    asking_since: float = math.inf
    # Revisions at which collections changed during that read.
    changes: dict[int, int] = field(default_factory=dict)


class Router:
    """Use it with `async with`. `tls` is for the query nodes, not for the coordinators."""

    def __init__(
        self, client: Client, name: str = "router", *, tls: Credentials | None = None
    ) -> None:
        self._client, self._name = client, name
        self._nodes, self._tasks = Connections(tls), Tasks()
        self._cache: dict[str | int, _Leaders] = {}
        self._failed_at: dict[str, float] = {}
        self._watched_from: float = math.inf  # a revision
        self._heard_at = -math.inf

    async def __aenter__(self) -> Self:
        self._tasks.start(self._watch())
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._tasks.cancel()
        await self._nodes.close()

    async def search(
        self,
        collection: str | int,
        query: bytes,
        *,
        accept_stale: bool = False,
        timeout: float = 10.0,
    ) -> Answer:
        """Searches every shard, or raises. Tries other replicas and leaders for `timeout` seconds.

        `accept_stale` has an effect only within the group's setting `stale_read_ms`.
        """
        deadline, pause = now() + timeout, 0.01
        answers: dict[str, SearchResponse] = {}
        obstacle: Unavailable | None = None

        async def ask(collection_id: int, shard: pb.ShardLeaders) -> None:
            if shard.channel not in answers:
                request = SearchShardRequest(collection_id=collection_id, channel=shard.channel)
                request.query, request.accept_stale = query, accept_stale
                answers[shard.channel] = await self._search_shard(shard, request, deadline)

        while True:
            try:
                known, stale = await self._leaders(collection, accept_stale, deadline)
                await all_of(ask(known.collection_id, shard) for shard in known.shards)
                break
            except Unavailable as error:
                # That the last try ran out of time says less than why the one before failed.
                obstacle = obstacle if obstacle and now() >= deadline else error
                if now() + pause >= deadline:
                    raise obstacle from None
                await asyncio.sleep(pause)
                pause = min(2 * pause, 0.1)
        shards = {it.channel: answers[it.channel] for it in known.shards}
        return Answer(
            [part for it in shards.values() for part in it.parts],
            {channel: it.position for channel, it in shards.items()},
            stale or any(it.stale for it in shards.values()),
        )

    async def _search_shard(
        self, shard: pb.ShardLeaders, request: SearchShardRequest, deadline: float
    ) -> SearchResponse:
        lately = now() - AVOID_SECONDS
        self._failed_at = {it: at for it, at in self._failed_at.items() if at > lately}
        leaders = [it for it in shard.leaders if it.serviceable]
        leaders.sort(key=lambda it: (self._failed_at.get(it.address, lately), random.random()))
        errors: list[QuorateError] = []
        for leader in leaders:
            request.replica_id = leader.replica_id
            # One that hangs leaves time for the next.
            seconds = (deadline - now()) / (1 if leader is leaders[-1] else 2)
            try:
                return await self._nodes.call(leader.address, request, SearchResponse, seconds)
            except InvalidQuery:
                raise
            except QuorateError as error:
                self._failed_at[leader.address] = now()
                errors.append(error)
        # A query that made an engine raise is not repeated: that would count against the node.
        nobody = Unavailable(f"no replica can serve {shard.channel}", "CHANNEL_NOT_AVAILABLE")
        raise min(errors, key=lambda it: isinstance(it, Unavailable), default=nobody)

    async def _leaders(
        self, collection: str | int, accept_stale: bool, deadline: float
    ) -> tuple[pb.GetShardLeadersResponse, bool]:
        """The leaders, and whether they are stale."""
        entry = self._cache.setdefault(collection, _Leaders(collection))
        if entry.known and entry.is_watched and now() - self._heard_at < SILENCE_SECONDS:
            if now() - entry.read_at > REFRESH_SECONDS:
                self._refresh(entry)
            return entry.known, False
        reading = self._refresh(entry)
        if accept_stale and self._last_known(entry):
            deadline = min(deadline, entry.asking_since + STALE_AFTER_SECONDS)
        await asyncio.wait([reading], timeout=deadline - now())
        silent = Unavailable("no coordinator with a quorum answers", "NO_QUORUM")
        error = reading.result() if reading.done() else silent
        if entry.known and not error:
            return entry.known, False
        if accept_stale and (known := self._last_known(entry)):
            return known, True
        raise error or silent

    def _last_known(self, entry: _Leaders) -> pb.GetShardLeadersResponse | None:
        lost_ms = (now() - entry.read_at) * 1000
        if entry.is_watched:
            lost_ms = min(lost_ms, (now() - self._heard_at) * 1000)
        return entry.known if entry.known and lost_ms < entry.known.stale_read_ms else None

    def _refresh(self, entry: _Leaders) -> asyncio.Task[QuorateError | None]:
        if not entry.reading:
            entry.asking_since = min(entry.asking_since, now())
            entry.reading, entry.changes = self._tasks.start(self._read(entry)), {}
        return entry.reading

    async def _read(self, entry: _Leaders) -> QuorateError | None:
        request = pb.GetShardLeadersRequest(collection=reference(entry.collection))
        request.with_unserviceable = True
        try:
            known = await self._client.call(request, pb.GetShardLeadersResponse)
        except Unavailable as error:
            return error
        except QuorateError as error:
            entry.known = None
            self._cache.pop(entry.collection, None)
            return Unavailable(str(error), error.reason) if error.reason in LOADING else error
        finally:
            entry.reading = None
        changed = entry.changes.get(known.collection_id, 0)
        entry.known, entry.read_at, entry.asking_since = known, now(), math.inf
        entry.is_watched = known.header.revision >= max(self._watched_from, changed)
        return None

    async def _watch(self) -> None:
        tour = Tour(self._client)
        while True:
            try:
                async with self._client._connections.use(tour.address) as channel:
                    await self._listen(channel, tour)
            except QuorateError as error:
                self._watched_from = math.inf
                for entry in self._cache.values():
                    self._unwatch(entry)
                await asyncio.sleep(tour.failed(error))

    async def _listen(self, channel: grpc.aio.Channel, tour: Tour) -> None:
        method: grpc.aio.UnaryStreamMultiCallable[bytes, bytes]
        method = channel.unary_stream(method_of(pb.WatchShardLeadersRequest)[0])
        call = method(pb.WatchShardLeadersRequest(proxy=self._name).SerializeToString())
        with contextlib.ExitStack() as stack:
            stack.callback(call.cancel)
            patience = ATTEMPT_SECONDS
            while True:
                async with asyncio.timeout(patience):
                    data = await call.read()
                if not isinstance(data, bytes):
                    raise Unavailable(f"{tour.address} closed the stream", "UNREACHABLE")
                news, patience = pb.WatchShardLeadersResponse.FromString(data), SILENCE_SECONDS
                # Even a member without a quorum sends the first message.
                if self._watched_from < math.inf:
                    tour.answered(news.revision)
                self._take(news)

    def _take(self, news: pb.WatchShardLeadersResponse) -> None:
        self._heard_at = now()
        everything = news.everything or self._watched_from == math.inf
        if everything:
            self._watched_from = news.revision
        changed = dict.fromkeys(news.collection_ids, news.revision)
        for entry in self._cache.values():
            if entry.reading:
                entry.changes |= changed
            if entry.known and (everything or entry.known.collection_id in changed):
                self._unwatch(entry)
                self._refresh(entry)  # at once: the group may be gone by the next search

    def _unwatch(self, entry: _Leaders) -> None:
        if entry.is_watched:
            entry.read_at, entry.is_watched = max(entry.read_at, self._heard_at), False
