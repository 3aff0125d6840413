"""What a router knows: which collection a name stands for, and who leads its shards.

A watch keeps that current. The watch of members up to 0.2.0 does not tell of names, so with those
a name is only as good as its last check.
"""

import asyncio
import contextlib
import math
from dataclasses import dataclass, field

import grpc

from ._catalog import reference
from ._client import ATTEMPT_SECONDS, Client, Tour
from ._errors import QuorateError, Unavailable, from_wire
from ._runtime import Tasks, now
from ._transport import method_of
from .v1 import collection_pb2 as pb
from .v1.common_pb2 import CONSISTENCY_STALE

# A member speaks at least every 6 s.
SILENCE_SECONDS = 8.0
# How long the group has to answer before callers that can go without it do so.
STALE_AFTER_SECONDS = 0.3
# After this a search has its entry read again, and waits for that if the watch omits names.
REFRESH_SECONDS = 2.0
# With such a watch, idle names are checked after the first of these times, one in each pause. After
# the second they count as if the group had been lost.
SWEEP_SECONDS, UNCHECKED_SECONDS, SWEEP_PAUSE_SECONDS = 4.0, 8.0, 0.02
LOADING = ("COLLECTION_NOT_FULLY_LOADED", "COLLECTION_ON_RECOVERING")


@dataclass
class _Entry:
    """What is known under one name or id."""

    collection: str | int
    known: pb.GetShardLeadersResponse | None = None
    read_at: float = -math.inf
    is_watched: bool = False
    # The read under way, and since when reads have got no answer.
    reading: asyncio.Task[QuorateError | None] | None = None
    asking_since: float = math.inf
    # Revisions at which collections changed during that read, and at which they lost a name.
    changes: dict[int, int] = field(default_factory=dict)
    renames: dict[int, int] = field(default_factory=dict)
    is_overtaken: bool = False  # this client has changed the name during that read


class Directory:
    def __init__(self, client: Client, name: str) -> None:
        self._client, self._name = client, name
        self._tasks = Tasks()
        self._entries: dict[str | int, _Entry] = {}
        self._watched_from: float = math.inf  # a revision
        self._heard_at, self._heard_revision = -math.inf, 0
        self._hears_names = False

    def open(self) -> None:
        self._client._name_listeners.append(self._forget)
        self._tasks.start(self._watch())
        self._tasks.start(self._sweep())

    async def close(self) -> None:
        with contextlib.suppress(ValueError):
            self._client._name_listeners.remove(self._forget)
        await self._tasks.cancel()

    def latest(self, collection: str | int) -> pb.GetShardLeadersResponse | None:
        entry = self._entries.get(collection)
        return entry.known if entry else None

    async def leaders(
        self, collection: str | int, accept_stale: bool, deadline: float
    ) -> tuple[pb.GetShardLeadersResponse, bool]:
        """The leaders, and whether they are stale."""
        entry = self._entries.setdefault(collection, _Entry(collection))
        if (known := self._current(entry)) and now() - entry.read_at <= REFRESH_SECONDS:
            return known, False
        reading = self._refresh(entry)
        if known and self._is_covered(entry):
            return known, False
        if known or (accept_stale and self._last_known(entry)):
            patience = min(deadline, entry.asking_since + STALE_AFTER_SECONDS) - now()
            await asyncio.wait([reading], timeout=patience)
            if known := self._current(entry):
                return known, False
        if not (accept_stale and self._last_known(entry)):
            await asyncio.wait([reading], timeout=deadline - now())
        silent = Unavailable("no coordinator with a quorum answers", "NO_QUORUM")
        error = reading.result() if reading.done() else silent
        if entry.known and not error:
            return entry.known, False
        if accept_stale and (known := self._last_known(entry)):
            return known, True
        raise error or silent

    def _is_covered(self, entry: _Entry) -> bool:
        """Whether the watch tells all that can change of it."""
        return self._hears_names or not isinstance(entry.collection, str)

    def _true_at(self, entry: _Entry) -> float:
        """The last moment for which it is taken to be right."""
        if not entry.is_watched:
            return entry.read_at
        heard_at = max(entry.read_at, self._heard_at)
        if self._is_covered(entry):
            return heard_at
        return min(heard_at, entry.read_at + UNCHECKED_SECONDS)

    def _current(self, entry: _Entry) -> pb.GetShardLeadersResponse | None:
        is_heard = entry.is_watched and now() - self._heard_at < SILENCE_SECONDS
        is_checked = self._is_covered(entry) or now() - entry.read_at < UNCHECKED_SECONDS
        return entry.known if is_heard and is_checked else None

    def _last_known(self, entry: _Entry) -> pb.GetShardLeadersResponse | None:
        lost_ms = (now() - self._true_at(entry)) * 1000
        return entry.known if entry.known and lost_ms < entry.known.stale_read_ms else None

    def _forget(self, collection: str | int) -> None:
        if entry := self._entries.get(collection):
            entry.known, entry.is_overtaken = None, True
            self._refresh(entry)

    def _refresh(self, entry: _Entry) -> asyncio.Task[QuorateError | None]:
        if not entry.reading:
            entry.asking_since = min(entry.asking_since, now())
            entry.reading = self._tasks.start(self._read(entry))
        return entry.reading

    async def _read(self, entry: _Entry) -> QuorateError | None:
        request = pb.GetShardLeadersRequest(collection=reference(entry.collection))
        request.with_unserviceable = True
        try:
            while True:
                entry.changes, entry.renames, entry.is_overtaken = {}, {}, False
                known = await self._client.call(request, pb.GetShardLeadersResponse)
                renamed = entry.renames.get(known.collection_id, 0)
                if known.header.revision >= renamed and not entry.is_overtaken:
                    break
        except Unavailable as error:
            return error
        except QuorateError as error:
            entry.known = None
            if self._entries.get(entry.collection) is entry:
                del self._entries[entry.collection]
            return Unavailable(str(error), error.reason) if error.reason in LOADING else error
        finally:
            entry.reading = None
        changed = entry.changes.get(known.collection_id, 0)
        entry.known, entry.read_at, entry.asking_since = known, now(), math.inf
        entry.is_watched = known.header.revision >= max(self._watched_from, changed)
        return None

    async def _sweep(self) -> None:
        """Once the group is gone it is too late to check a name for stale reads."""
        while True:
            await asyncio.sleep(SWEEP_SECONDS / 4)
            for entry in [] if self._hears_names else list(self._entries.values()):
                is_due = entry.is_watched and now() - entry.read_at > SWEEP_SECONDS
                if is_due and entry.known and not self._is_covered(entry):
                    await asyncio.wait([self._refresh(entry)])
                    await asyncio.sleep(SWEEP_PAUSE_SECONDS)

    async def _watch(self) -> None:
        tour = Tour(self._client)
        while True:
            try:
                async with self._client._connections.use(tour.address) as channel:
                    await self._listen(channel, tour)
            except QuorateError as error:
                for entry in self._entries.values():
                    self._unwatch(entry)
                self._watched_from, self._hears_names = math.inf, False
                await asyncio.sleep(tour.failed(error))

    async def _listen(self, channel: grpc.aio.Channel, tour: Tour) -> None:
        method: grpc.aio.UnaryStreamMultiCallable[bytes, bytes]
        method = channel.unary_stream(method_of(pb.WatchShardLeadersRequest)[0])
        # Even a member that has lost its quorum since can tell which names changed in between.
        request = pb.WatchShardLeadersRequest(proxy=self._name, from_revision=self._heard_revision)
        call = method(request.SerializeToString())
        with contextlib.ExitStack() as stack:
            stack.callback(call.cancel)
            is_first = True
            while True:
                async with asyncio.timeout(ATTEMPT_SECONDS if is_first else SILENCE_SECONDS):
                    data = await call.read()
                if not isinstance(data, bytes):
                    raise Unavailable(f"{tour.address} closed the stream", "UNREACHABLE")
                news = pb.WatchShardLeadersResponse.FromString(data)
                if not is_first:  # even a member without a quorum sends the first message
                    tour.answered(news.revision)
                self._take(news)
                if is_first:
                    self._hears_names, is_first = await _tells_names(channel), False

    def _take(self, news: pb.WatchShardLeadersResponse) -> None:
        self._heard_at, self._heard_revision = now(), news.revision
        everything = news.everything or self._watched_from == math.inf
        if everything:
            self._watched_from = news.revision
        changed = dict.fromkeys(news.collection_ids, news.revision)
        renamed = dict.fromkeys(news.renamed_ids, news.revision)
        for entry in self._entries.values():
            if entry.reading:
                entry.changes |= changed
                entry.renames |= renamed
            if (known := entry.known) and (everything or known.collection_id in changed):
                self._unwatch(entry)
                if known.header.revision < renamed.get(known.collection_id, 0):
                    entry.known = None
                self._refresh(entry)  # at once: the group may be gone by the next search

    def _unwatch(self, entry: _Entry) -> None:
        entry.read_at, entry.is_watched = self._true_at(entry), False


async def _tells_names(channel: grpc.aio.Channel) -> bool:
    """The watch does not say so itself, but ListSuspects came with the same release."""
    method: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes]
    method = channel.unary_unary(method_of(pb.ListSuspectsRequest)[0])
    request = pb.ListSuspectsRequest(read={"consistency": CONSISTENCY_STALE})
    try:
        await method(request.SerializeToString(), timeout=ATTEMPT_SECONDS)
    except grpc.aio.AioRpcError as error:
        return from_wire("", error).reason == "LEVEL_TOO_LOW"
    return True
