"""Searches on a query node. An answer covers the whole of one view, or there is none."""

import asyncio
import time
from collections.abc import Callable, Sequence
from typing import Generic

from ._client import generation_of
from ._copies import Copy, Sealed, Shard
from ._engine import Growing, S, View
from ._errors import InvalidQuery, QuorateError, Unavailable
from ._holdings import Holdings
from ._runtime import all_of, ends_within, log, now
from ._search_pb2 import SearchResponse, SearchSegmentsRequest, SearchShardRequest
from ._transport import Connections

# A callback in one copy. It returns its cost.
Step = tuple[Copy, Callable[[], float]]


class Searches(Generic[S]):
    def __init__(
        self, holdings: Holdings[S], peers: Connections, searches_max: int, search_timeout: float
    ) -> None:
        self._holdings, self._peers, self._session = holdings, peers, holdings.session
        self._turns, self._timeout = asyncio.Semaphore(searches_max), search_timeout

    async def shard(self, request: SearchShardRequest, seconds: float) -> SearchResponse:
        shard = self._holdings.held.get((request.replica_id, request.channel))
        if not isinstance(shard, Shard) or shard.view.collection_id != request.collection_id:
            raise Unavailable(f"this node does not lead {request.channel}", "NOT_SHARD_LEADER")
        stale = self._is_stale(request.accept_stale)
        with shard.searching() as view:
            routes = [it for it in view.routes if not it.next_only]
            if view.missing or not view.target_version:
                message = f"{request.channel} lacks {view.missing or 'its'} segments"
                raise Unavailable(message, "VIEW_INCOMPLETE")
            common = SearchSegmentsRequest(
                collection_id=view.collection_id,
                replica_id=request.replica_id,
                accept_stale=request.accept_stale,
                generation=generation_of(view.revision),
            )
            deletions = [self._sealed(common, it.segment_id) for it in routes if it.level_zero]
            seen = View(view.position, [it.loaded for it in deletions], tuple(view.growing))
            answer = SearchResponse()

            def lead() -> float:
                began = time.thread_time()
                growing: Growing = shard.leader.search(seen, request.query)
                answer.parts.extend(growing.parts)
                answer.position, common.query = growing.position, growing.query
                return (time.thread_time() - began) * 1e6

            await self._run([(shard, lead)], deletions)
            by_node: dict[int, list[int]] = {}
            for route in routes:
                if not route.level_zero:
                    by_node.setdefault(route.node_id, []).append(route.segment_id)
            addresses = {it.node_id: it.address for it in view.nodes}
            asked = (self._ask(addresses[it], ids, common, seconds) for it, ids in by_node.items())
            for other in await all_of(asked):
                answer.parts.extend(other.parts)
                stale |= other.stale
        answer.stale = stale
        return answer

    async def segments(self, request: SearchSegmentsRequest, seconds: float) -> SearchResponse:
        answer = SearchResponse(stale=self._is_stale(request.accept_stale))
        engine, query = self._holdings.engine, request.query

        def step(copy: Sealed[S]) -> Step:
            def search() -> float:
                began = time.thread_time()
                answer.parts.append(engine.search(copy.loaded, query))
                return engine.cost(copy.loaded, query, (time.thread_time() - began) * 1e6)

            if copy.segment.level_zero:
                raise QuorateError("views of this group do not mark deletions", "LEVEL_TOO_LOW")
            return copy, search

        await self._run([step(self._sealed(request, it)) for it in request.segment_ids])
        return answer

    async def _ask(
        self, address: str, ids: list[int], common: SearchSegmentsRequest, seconds: float
    ) -> SearchResponse:
        request = SearchSegmentsRequest(segment_ids=ids)
        request.MergeFrom(common)
        if address == self._session.who.address:
            return await self.segments(request, seconds)
        return await self._peers.call(address, request, SearchResponse, seconds)

    def _is_stale(self, is_accepted: bool) -> bool:
        lapsed_ms = (now() - self._session.lease_until) * 1000
        if lapsed_ms >= (self._session.granted.stale_read_ms if is_accepted else 0):
            raise Unavailable(f"{self._session.who.name} has lost the group", "SESSION_LAPSED")
        return lapsed_ms >= 0

    def _sealed(self, request: SearchSegmentsRequest, segment_id: int) -> Sealed[S]:
        held = self._holdings.held.get((request.replica_id, segment_id))
        _, kept = self._holdings.kept.get((request.collection_id, segment_id), (0, None))
        for copy in (held, kept):
            if (
                isinstance(copy, Sealed)
                and copy.segment.collection_id == request.collection_id
                and request.generation in copy.generations
            ):
                return copy
        message = f"{self._session.who.name} does not hold segment {segment_id}"
        raise Unavailable(message, "SEGMENT_NOT_LOADED")

    async def _run(self, steps: Sequence[Step], also_read: Sequence[Copy] = ()) -> None:
        """Runs the steps in one thread. Their copies stay until it ends, caller or not."""
        used = [*(copy for copy, _ in steps), *also_read]
        over: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        costs: list[float] = []

        def unpin(_: object = None) -> None:
            for copy in used:
                copy.searches.discard(over)
            over.set_result(None)

        def work() -> None:
            for _, call in steps:
                costs.append(float(call()))

        for copy in used:
            copy.searches.add(over)
        try:
            await self._turns.acquire()
        except asyncio.CancelledError:
            unpin()
            raise
        running = self._holdings.threads.start(work)
        running.add_done_callback(unpin)
        judging = self._holdings.tasks.start(self._judge(running, steps, costs))
        if error := await asyncio.shield(judging):
            raise error

    async def _judge(
        self, running: asyncio.Future[None], steps: Sequence[Step], costs: list[float]
    ) -> QuorateError | None:
        done = -1
        while not running.done() and done < len(costs):  # each step has the whole timeout
            done = len(costs)
            await ends_within(running, self._timeout)
        self._turns.release()
        for (copy, _), cost in zip(steps, costs, strict=False):
            copy.failures = 0
            copy.cost += cost if cost > 0 else 0.0  # unlike max(), this drops NaN
        if not running.done():
            why = f"a search hangs: no result in {self._timeout:g} s"
            self._holdings.give_up(why)
            return QuorateError(why, "SEARCH_FAILED")
        error = running.exception()
        if error is None or isinstance(error, InvalidQuery):
            return error
        why, copy = f"a search raised {error!r}", steps[len(costs)][0]
        if not copy.failures:
            log.error("a search failed", exc_info=error)
        if copy.failed():
            self._holdings.give_up(why)
        return QuorateError(why, "SEARCH_FAILED")
