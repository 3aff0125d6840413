"""The router: finds a leader for each shard of a collection, and collects their answers."""

import asyncio
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Self

from . import _forks
from ._client import Client
from ._deaths import ask
from ._demand import WAITS, Use
from ._directory import Directory
from ._errors import InvalidQuery, QuorateError, Unavailable, view_behind
from ._runtime import Tasks, all_of, first_alone, now
from ._search_pb2 import SearchResponse, SearchShardRequest
from ._suspects import Attempt, Query, Suspects
from ._transport import Connections, Credentials
from ._turns import is_overload
from .v1 import collection_pb2 as pb

AVOID_SECONDS = 5.0
# A call that fails so shortly before its deadline has run out of time.
LATE_SECONDS = 0.02


@dataclass(frozen=True)
class Answer:
    parts: Sequence[bytes]
    """What the searches returned, in no order. Together they cover each row once."""
    positions: Mapping[str, bytes]
    """By channel: the answer is exact for what the channel has before this position."""
    stale: bool
    """The router or a node had lost the group, so there may be newer segments or shards."""


class Router:
    """Use it with `async with`. `tls` is for the query nodes, not for the coordinators."""

    def __init__(
        self, client: Client, name: str = "router", *, tls: Credentials | None = None
    ) -> None:
        self._directory, self._nodes = Directory(client, name), Connections(tls)
        self._use, self._tasks = Use(client), Tasks()
        self._suspects = Suspects(self._nodes, self._tasks)
        # By address and channel; without a channel, the whole node failed.
        self._failed_at: dict[tuple[str, str], float] = {}

    async def __aenter__(self) -> Self:
        _forks.refuse_if_forked()
        _forks.opened(self)
        self._directory.open()
        self._tasks.start(self._use.run())
        return self

    async def __aexit__(self, *_: object) -> None:
        if _forks.is_forked():
            return
        _forks.closed(self)
        await self._directory.close()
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

        Rows that have moved between shards are found once: a shard that is behind is asked again.
        A collection that is loaded on demand is loaded first, within the same time.
        It raises at once if all replicas of a shard are overloaded, or if the query ends nodes.
        `accept_stale` has an effect only within the group's setting `stale_read_ms`.
        """
        _forks.refuse_if_forked()
        tries, asked = _Tries(timeout), Query(collection, query)
        answers = _Answers()

        async def cover(shard: pb.ShardLeaders, attempt: Attempt) -> None:
            request = SearchShardRequest(collection_id=attempt.collection_id, care=attempt.care)
            request.channel, request.query = shard.channel, query
            request.accept_stale = accept_stale
            request.layout_version_min = answers.layout_version()
            answer = await self._search_shard(shard, request, attempt, tries.deadline)
            answers.add(request, answer)

        deadline = tries.deadline
        with self._directory.searching(collection) as entry, self._use.search() as uses:
            while True:
                try:
                    known, stale = await self._directory.leaders(entry, accept_stale, deadline)
                    uses(known)
                    async with self._suspects.attempt(asked, known.collection_id, deadline) as it:
                        run = first_alone if it.care else all_of
                        await run(cover(shard, it) for shard in answers.missing(known))
                    if behind := answers.missing(known):
                        raise view_behind(behind[0].channel)
                    if answers.layout_shards() > len(known.shards):
                        self._directory.distrust(entry)
                    elif _is_same(known, entry.known) or _is_same(known, entry.released):
                        break
                    message = f"{collection} changed during the search"
                    raise Unavailable(message, "COLLECTION_CHANGED")
                except Unavailable as error:
                    if is_overload(error):  # to ask again would add to the load
                        raise
                    await tries.failed(error)
        shards = {it.channel: answers.of(it.channel) for it in known.shards}
        return Answer(
            [part for it in shards.values() for part in it.parts],
            {channel: it.position for channel, it in shards.items()},
            stale or any(it.stale for it in shards.values()),
        )

    async def warm(self, collection: str | int, *, timeout: float = 10.0) -> None:
        """Has a collection on demand loaded ahead of its searches, and waits until it can answer.

        It raises as `search` does. Unlike a search, it does not make the collection hot.
        """
        _forks.refuse_if_forked()
        tries = _Tries(timeout)
        with self._directory.searching(collection) as entry:
            while True:
                try:
                    known, _ = await self._directory.leaders(entry, False, tries.deadline)
                    self._use.keep(known)
                    for shard in known.shards:
                        if not any(it.serviceable for it in shard.leaders):
                            raise _nobody(shard)
                    return
                except Unavailable as error:
                    await tries.failed(error)

    async def _search_shard(
        self, shard: pb.ShardLeaders, request: SearchShardRequest, attempt: Attempt, deadline: float
    ) -> SearchResponse:
        """Leaves the replica that answered in `request`."""

        def failed_at(leader: pb.ShardLeader) -> float:
            keys = ((leader.address, ""), (leader.address, shard.channel))
            return max(self._failed_at.get(it, lately) for it in keys)

        lately = now() - AVOID_SECONDS
        self._failed_at = {it: at for it, at in self._failed_at.items() if at > lately}
        leaders = [it for it in shard.leaders if it.serviceable]
        if not attempt.care:  # suspects all go the same way, and so end the same node
            random.shuffle(leaders)
        leaders.sort(key=failed_at)
        errors: list[QuorateError] = []
        for leader in leaders:
            request.replica_id = leader.replica_id
            # One that hangs leaves time for the next.
            until = deadline if leader is leaders[-1] else (now() + deadline) / 2
            try:
                return await ask(self._nodes, leader.address, request, until, attempt.unanswered)
            except InvalidQuery:
                raise
            except QuorateError as error:
                errors.append(error)
                if error.reason == "OVERLOADED":  # to avoid it would overload the next
                    continue
                # One collection's bad queries must not crowd all others onto the other replica.
                # Nor must its release.
                is_own = error.reason in ("SEARCH_FAILED", "NOT_SHARD_LEADER", "VIEW_BEHIND")
                channel = shard.channel if is_own else ""
                self._failed_at[leader.address, channel] = now()
                is_broken = error.reason == "UNREACHABLE"
                is_broken &= attempt.care is not None or now() < until - LATE_SECONDS
                if attempt.unanswered and is_broken:  # the query may have ended a node
                    raise
        # A query that made an engine raise is not repeated: that would count against the node.
        errors.sort(key=lambda it: (isinstance(it, Unavailable), it.reason != "OVERLOADED"))
        raise errors[0] if errors else _nobody(shard)


class _Answers:
    """What the shards have answered in the tries of one search."""

    def __init__(self) -> None:
        # By channel, each with the collection and replica that it is from.
        self._found: dict[str, tuple[tuple[int, int], SearchResponse]] = {}

    def add(self, request: SearchShardRequest, answer: SearchResponse) -> None:
        self._found[request.channel] = (request.collection_id, request.replica_id), answer

    def of(self, channel: str) -> SearchResponse:
        return self._found[channel][1]

    def layout_version(self) -> int:
        return max((it.layout_version for _, it in self._found.values()), default=0)

    def layout_shards(self) -> int:
        return max((it.layout_shards for _, it in self._found.values()), default=0)

    def missing(self, known: pb.GetShardLeadersResponse) -> list[pb.ShardLeaders]:
        """Forgets the answers that cannot be joined with the others, and says whom to ask."""
        # Between two tries the name may go to another collection, even one with the same id and
        # channels. Its replicas are others in any case.
        sources = {
            (shard.channel, (known.collection_id, leader.replica_id))
            for shard in known.shards
            for leader in shard.leaders
        }
        self._found = {key: it for key, it in self._found.items() if (key, it[0]) in sources}
        newest = self.layout_version()
        for channel, (_, answer) in list(self._found.items()):
            if answer.HasField("layout_version") and answer.layout_version < newest:
                del self._found[channel]
        return [it for it in known.shards if it.channel not in self._found]


class _Tries:
    """The pauses between the tries of one call, and its error when the time is over."""

    def __init__(self, timeout: float) -> None:
        self.deadline, self._pause = now() + timeout, 0.01
        self._obstacle: Unavailable | None = None

    async def failed(self, error: Unavailable) -> None:
        # That the last try ran out of time says less than why the one before failed.
        if not self._obstacle or now() < self.deadline or error.reason in WAITS:
            self._obstacle = error
        if now() + self._pause >= self.deadline:
            raise self._obstacle from None
        await asyncio.sleep(self._pause)
        self._pause = min(2 * self._pause, 0.1)


def _nobody(shard: pb.ShardLeaders) -> Unavailable:
    return Unavailable(f"no replica can serve {shard.channel}", "CHANNEL_NOT_AVAILABLE")


def _is_same(known: pb.GetShardLeadersResponse, latest: pb.GetShardLeadersResponse | None) -> bool:
    """Whether both speak of the same collection."""
    if latest is known:
        return True
    if latest is None or latest.collection_id != known.collection_id:
        return False
    replicas = {it.replica_id for shard in known.shards for it in shard.leaders}
    return any(it.replica_id in replicas for shard in latest.shards for it in shard.leaders)
