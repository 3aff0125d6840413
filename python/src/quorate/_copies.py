"""What a query node has in memory: segments, and shards that it leads, with their views."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ._client import Client
from ._engine import Segment, ShardLeader
from ._errors import QuorateError
from ._gauge import Gauge
from ._runtime import log
from .v1.collection_pb2 import GetShardViewRequest, GetShardViewResponse

# A replica, and the name of a channel or the id of a segment.
Key = tuple[int, str | int]


class Copy:
    """It is released only when no thread searches in it."""

    def __init__(self, collection_id: int, release: Callable[[], None]) -> None:
        self.collection_id, self.release = collection_id, release
        self.searches: set[asyncio.Future[Any]] = set()
        self.cost = 0.0
        self.gauge = Gauge()  # of the searches that begin with it
        self.good_query: bytes | None = None  # the last that it answered in time
        self.good_seconds = 0.0
        self.failures, self.failing_since = 0, 0.0  # in a row
        self.unanswered = 0  # searches that have come since its last result
        self.abandoned_at: float | None = None  # when the first of their callers stopped waiting
        self.is_on_trial = False

    def pin(self, until: asyncio.Future[Any]) -> None:
        self.searches.add(until)
        until.add_done_callback(self.searches.discard)


@contextlib.contextmanager
def pinned(copies: Iterable[Copy]) -> Iterator[None]:
    ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    for copy in copies:
        copy.pin(ended)
    try:
        yield
    finally:
        ended.set_result(None)


class Sealed[S](Copy):
    def __init__(self, segment: Segment, loaded: S, release: Callable[[S], None]) -> None:
        super().__init__(segment.collection_id, lambda: release(loaded))
        self.segment, self.loaded = segment, loaded
        # Those of the group in which its id is known to stand for these rows.
        self.generations: set[int] = set()


class Shard[S](Copy):
    """`changed` is called when there is a newer view to acknowledge."""

    def __init__(
        self, collection_id: int, leader: ShardLeader[S], changed: Callable[[], None]
    ) -> None:
        super().__init__(collection_id, leader.close)
        self.leader = leader
        self.view = GetShardViewResponse()
        # No search uses a view before this revision.
        self.known = 0
        self._changed = changed
        self._in_use: Counter[int] = Counter()
        self._wanted = 0
        self._is_behind = asyncio.Event()

    def want(self, revision: int) -> None:
        if revision > self.view.revision:
            self._wanted = max(self._wanted, revision)
            self._is_behind.set()

    async def follow(self, client: Client, key: Key) -> None:
        request = GetShardViewRequest(replica_id=key[0], channel=str(key[1]))
        while await self._is_behind.wait():
            request.read.min_revision = self._wanted
            try:
                self.view = await client.call(request, GetShardViewResponse)
            except QuorateError as error:
                log.warning("no view of %s: %s", request.channel, error)
                await asyncio.sleep(0.5)
                continue
            if self.view.revision >= self._wanted:
                self._is_behind.clear()
            self._advance()

    @contextlib.contextmanager
    def searching(self) -> Iterator[GetShardViewResponse]:
        view = self.view
        self._in_use[view.revision] += 1
        try:
            yield view
        finally:
            self._in_use -= Counter([view.revision])
            self._advance()

    def _advance(self) -> None:
        oldest = min(self._in_use, default=self.view.revision)
        if oldest > self.known:
            self.known = oldest
            self._changed()
