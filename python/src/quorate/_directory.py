"""What a router knows: which collection a name stands for, and who leads its shards.

A watch keeps that current, and a lease says for how long that can be trusted. Only searches,
and what the watch names, cause work.
"""

import asyncio
import contextlib
import itertools
import math
from collections.abc import Iterator
from dataclasses import dataclass, field

import grpc

from ._catalog import reference
from ._client import ATTEMPT_SECONDS, Client, Tour
from ._demand import Load, is_on_demand
from ._errors import QuorateError, Unavailable
from ._router_lease import RouterLease
from ._runtime import Tasks, now
from ._transport import method_of
from .v1 import collection_pb2 as pb

# A member speaks at least every 6 s.
SILENCE_SECONDS = 8.0
# How long the group has to answer before callers that can go without it do so.
STALE_AFTER_SECONDS = 0.3
# For so long after an answer behind which other reads were queued, the group is not blamed.
CROWDED_SECONDS = 2.0
LAG_CHECK_SECONDS = 0.1
# After this a search has its entry read again, without waiting for that.
REFRESH_SECONDS = 2.0
# Reads under way at a time, and so retried without a quorum; of these, ones that no search needs.
READS_MAX, CATCH_UP_MAX, CATCH_UP_PAUSE_SECONDS = 32, 8, 0.1
LOADING = ("COLLECTION_NOT_FULLY_LOADED", "COLLECTION_ON_RECOVERING")


@dataclass(eq=False)
class Entry:
    """What is known under one name or id. It is kept while it has leaders or searches."""

    collection: str | int
    known: pb.GetShardLeadersResponse | None = None
    read_at: float = -math.inf
    # What was known until it was released on demand. Searches that began before may end by it.
    released: pb.GetShardLeadersResponse | None = None
    searches: int = 0
    # Of the searches that wait for leaders. Without any, nothing is loaded.
    deadlines: list[float] = field(default_factory=list)
    # The read under way, and since when reads have got no answer.
    reading: asyncio.Task[QuorateError | None] | None = None
    asking_since: float = math.inf
    is_queued: bool = False  # that read waits for its turn
    load: Load | None = None  # it waits for this
    # What the watch has said during that read.
    news: list[pb.WatchShardLeadersResponse] = field(default_factory=list)
    # What came with the lease during that read. A change may have returned since.
    confirmed: list[pb.WatchShardLeadersResponse] = field(default_factory=list)


class Directory:
    def __init__(self, client: Client, name: str) -> None:
        self._client, self._name = client, name
        self._tasks, self._lease = Tasks(), RouterLease(client, name, self._confirm)
        self._entries: dict[str | int, Entry] = {}
        self._by_id: dict[int, set[Entry]] = {}
        # An entry with leaders is either kept current by the watch, or due to be read again.
        self._watched: set[Entry] = set()
        self._due: dict[Entry, None] = {}
        self._is_behind = asyncio.Event()
        self._reading: set[Entry] = set()
        self._turns = asyncio.Semaphore(READS_MAX)
        self._asking_since = math.inf  # since when no read at all has got an answer
        self._crowded_at = -math.inf
        self._lag_check: asyncio.TimerHandle | None = None
        self._watched_from: float = math.inf  # a revision
        self._heard_at, self._heard_revision = -math.inf, 0

    def open(self) -> None:
        self._tasks.start(self._lease.run())
        self._tasks.start(self._watch())
        self._tasks.start(self._catch_up())

    async def close(self) -> None:
        await self._tasks.cancel()
        await self._lease.leave()

    @contextlib.contextmanager
    def searching(self, collection: str | int) -> Iterator[Entry]:
        if not (entry := self._entries.get(collection)):
            entry = self._entries[collection] = Entry(collection)
        entry.searches += 1
        try:
            yield entry
        finally:
            entry.searches -= 1
            self._tidy(entry)

    async def leaders(
        self, entry: Entry, accept_stale: bool, deadline: float
    ) -> tuple[pb.GetShardLeadersResponse, bool]:
        """The leaders, and whether they are stale. Has a marked collection loaded."""
        if not self._lease.is_held():
            if accept_stale and self._last_known(entry):
                await self._lease.wait(min(deadline, self._lease.until + STALE_AFTER_SECONDS))
                if not self._lease.is_held() and (known := self._last_known(entry)):
                    return known, True
            if not await self._lease.wait(deadline):
                raise self._silence(entry, deadline)
        if known := self._current(entry):
            if now() - entry.read_at > REFRESH_SECONDS:
                self._refresh(entry)
            return known, False
        reading = self._refresh(entry)
        entry.deadlines.append(deadline)
        self._schedule_lag_check()
        try:
            if accept_stale and self._last_known(entry):
                patience = min(entry.asking_since, self._asking_since) + STALE_AFTER_SECONDS
                await asyncio.wait([reading], timeout=min(deadline, patience) - now())
                if known := self._current(entry):
                    return known, False
            if not (accept_stale and self._last_known(entry)):
                await asyncio.wait([reading], timeout=deadline - now())
        finally:
            entry.deadlines.remove(deadline)
        if entry.load and (obstacle := entry.load.obstacle()):
            raise obstacle
        silent = self._silence(entry, deadline)
        error = reading.result() if reading.done() else silent
        if entry.known and not error:
            return entry.known, False
        if accept_stale and (known := self._last_known(entry)):
            return known, True
        raise error or silent

    def distrust(self, entry: Entry) -> None:
        """Has its leaders read again, because a node knows more than the watch has told."""
        if entry.known:
            self._unwatch(entry)

    def _silence(self, entry: Entry, deadline: float) -> Unavailable:
        if deadline - self._crowded_at < CROWDED_SECONDS:
            message = f"the router has too many names to look up; {entry.collection} had to wait"
            return Unavailable(message, "TOO_MANY_LOOKUPS")
        return Unavailable("no coordinator with a quorum answers", "NO_QUORUM")

    def _schedule_lag_check(self) -> None:
        if not self._lag_check:
            loop, since = asyncio.get_running_loop(), now()
            # One turn of the loop later, when the reads that were just started have queued up.
            self._lag_check = loop.call_later(
                LAG_CHECK_SECONDS, lambda: loop.call_soon(self._check_lag, since)
            )

    def _check_lag(self, since: float) -> None:
        """A flood also holds up the event loop, which then reads no answers."""
        self._lag_check = None
        if self._turns.locked() and now() - since > STALE_AFTER_SECONDS:
            self._crowded_at = now()
        if self._reading:
            self._schedule_lag_check()

    def _true_at(self, entry: Entry) -> float:
        """The last moment for which it is taken to be right."""
        return max(entry.read_at, self._heard_at) if entry in self._watched else entry.read_at

    def _current(self, entry: Entry) -> pb.GetShardLeadersResponse | None:
        is_heard = entry in self._watched and now() - self._heard_at < SILENCE_SECONDS
        return entry.known if is_heard else None

    def _last_known(self, entry: Entry) -> pb.GetShardLeadersResponse | None:
        lost_ms = (now() - self._true_at(entry)) * 1000
        return entry.known if entry.known and lost_ms < entry.known.stale_read_ms else None

    def _note(self, entry: Entry, known: pb.GetShardLeadersResponse | None) -> None:
        if entry.known:
            alike = self._by_id[entry.known.collection_id]
            alike.remove(entry)
            if not alike:
                del self._by_id[entry.known.collection_id]
        self._watched.discard(entry)
        entry.known = known
        if known:
            self._by_id.setdefault(known.collection_id, set()).add(entry)

    def _tidy(self, entry: Entry) -> None:
        if entry.searches or entry.known or entry in self._due:
            return
        if entry.reading:
            if not entry.is_queued:
                return  # its answer may serve the next search
            entry.reading.cancel()
        if self._entries.get(entry.collection) is entry:
            del self._entries[entry.collection]

    def _refresh(self, entry: Entry) -> asyncio.Task[QuorateError | None]:
        if not entry.reading:
            entry.asking_since = min(entry.asking_since, now())
            entry.reading = self._tasks.start(self._read(entry))
        return entry.reading

    async def _read(self, entry: Entry) -> QuorateError | None:
        self._reading.add(entry)
        try:
            while True:
                entry.news, entry.confirmed = [], []
                known = await self._find(entry)
                news = [it for it in entry.news if known.collection_id in it.collection_ids]
                is_renamed = any(known.collection_id in it.renamed_ids for it in news)
                if not (is_renamed or any(_outdates(it, known) for it in entry.confirmed)):
                    break
            self._note(entry, known)
            entry.read_at = now()
            if known.header.revision >= max([self._watched_from, *(it.revision for it in news)]):
                self._watched.add(entry)
        except Unavailable as error:
            return error
        except QuorateError as error:
            self._note(entry, None)
            return Unavailable(str(error), error.reason) if error.reason in LOADING else error
        finally:
            entry.reading, entry.news, entry.confirmed = None, [], []
            self._reading.remove(entry)
            self._due.pop(entry, None)
            if entry.known and entry not in self._watched:
                self._unwatch(entry)
            self._tidy(entry)
        return None

    async def _find(self, entry: Entry) -> pb.GetShardLeadersResponse:
        try:
            return await self._ask(entry)
        except QuorateError as error:
            if not is_on_demand(error):
                raise
            entry.released = entry.known or entry.released
            self._note(entry, None)
            self._due.pop(entry, None)
            if not entry.deadlines:
                raise
        entry.load = Load(self._client, entry.collection)
        try:
            return await entry.load.run(entry.deadlines)
        except QuorateError as error:
            if error.reason != "COLLECTION_NOT_LOADED":
                raise
            refusal = error
        finally:
            entry.load = None
        try:  # the name may have gone to a collection that is loaded, and has no mark
            return await self._ask(entry)
        except QuorateError as error:
            raise (refusal if is_on_demand(error) else error) from None

    async def _ask(self, entry: Entry) -> pb.GetShardLeadersResponse:
        request = pb.GetShardLeadersRequest(collection=reference(entry.collection))
        request.with_unserviceable = True
        entry.is_queued = True
        async with self._turns:
            entry.is_queued, self._asking_since = False, min(self._asking_since, now())
            try:
                known = await self._client.call(request, pb.GetShardLeadersResponse)
            except QuorateError as error:
                if not isinstance(error, Unavailable):
                    self._note_answer(entry)
                raise
            self._note_answer(entry)
        return known

    def _note_answer(self, entry: Entry) -> None:
        entry.asking_since = self._asking_since = math.inf
        if self._turns.locked():
            self._crowded_at = now()

    async def _catch_up(self) -> None:
        """Reads what is due before a search needs it: the group may be gone by then."""
        while await self._is_behind.wait():
            if not self._due or self._watched_from == math.inf:
                self._is_behind.clear()
                continue
            some = list(itertools.islice(self._due, CATCH_UP_MAX))
            # With a limit, since one that a search has joined may wait for a load.
            await asyncio.wait([self._refresh(it) for it in some], timeout=CATCH_UP_PAUSE_SECONDS)
            if all(it in self._due for it in some):
                await asyncio.sleep(CATCH_UP_PAUSE_SECONDS)

    async def _watch(self) -> None:
        tour = Tour(self._client)
        while True:
            try:
                async with self._client._connections.use(tour.address) as channel:
                    await self._listen(channel, tour)
            except QuorateError as error:
                for entry in list(self._watched):
                    self._unwatch(entry)
                self._watched_from = math.inf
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
                    self._asking_since = math.inf
                self._take(news)
                is_first = False

    def _take(self, news: pb.WatchShardLeadersResponse) -> None:
        self._heard_at, self._heard_revision = now(), news.revision
        if news.everything or self._watched_from == math.inf:
            self._watched_from = news.revision
            for entry in list(self._watched):
                self._unwatch(entry)
            self._is_behind.set()
        for entry in self._reading if news.collection_ids else ():
            entry.news.append(news)
        self._drop(news)

    def _confirm(self, changes: pb.WatchShardLeadersResponse) -> None:
        """Acts on what came with the lease, of which the watch may not have told yet."""
        for entry in self._reading if changes.everything or changes.collection_ids else ():
            entry.confirmed.append(changes)
        for entry in list(self._watched) if changes.everything else ():
            if entry.known and _outdates(changes, entry.known):
                self._unwatch(entry)
        self._drop(changes)

    def _drop(self, news: pb.WatchShardLeadersResponse) -> None:
        renamed = set(news.renamed_ids)
        for collection_id in news.collection_ids:
            for entry in list(self._by_id.get(collection_id, ())):
                is_older = entry.known and entry.known.header.revision < news.revision
                if is_older or collection_id in renamed:
                    self._unwatch(entry)
                if is_older and collection_id in renamed:
                    self._note(entry, None)
                    entry.released = None

    def _unwatch(self, entry: Entry) -> None:
        entry.read_at = self._true_at(entry)
        self._watched.discard(entry)
        self._due[entry] = None
        self._is_behind.set()


def _outdates(changes: pb.WatchShardLeadersResponse, known: pb.GetShardLeadersResponse) -> bool:
    is_named = changes.everything or known.collection_id in changes.collection_ids
    return is_named and known.header.revision < changes.revision
