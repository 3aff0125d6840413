"""Searches on a query node. An answer covers the whole of one view, or there is none."""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from typing import Any

from ._client import generation_of
from ._copies import Copy, Key, Sealed, Shard, pinned
from ._deaths import ask, pass_on
from ._engine import Growing, View
from ._errors import InvalidQuery, QuorateError, Unavailable, view_behind
from ._holdings import Holdings
from ._runtime import all_of, ends_within, first_alone, log, now
from ._search_pb2 import Care, SearchResponse, SearchSegmentsRequest, SearchShardRequest
from ._transport import Connections
from ._turns import Turn, Turns

# A callback in one copy. It takes the query, and returns its cost.
Step = tuple[Copy, Callable[[bytes], float]]

# A copy is in doubt when all its searches have failed for so long. If it has never answered, so
# many failures count as proof.
FAILING_SECONDS, FAILURES_MAX = 1.0, 5
# A trial ends so long after a caller first went without an answer: `health` must know within 5 s.
TRIAL_SECONDS, TRIAL_SECONDS_MIN = 3.5, 0.5
# Other nodes get less time, so that the router still hears which of them did not answer.
REPLY_SHARE, REPLY_SECONDS_MAX = 0.15, 0.2


class Searches[S]:
    def __init__(
        self, holdings: Holdings[S], peers: Connections, searches_max: int, search_timeout: float
    ) -> None:
        self._holdings, self._peers, self._session = holdings, peers, holdings.session
        self._timeout, self._turns = search_timeout, Turns(searches_max)
        self._neighbour_turns = asyncio.Semaphore(searches_max)
        # The number of a router's trial, and the requests and threads that belong to it.
        self._trial, self._trial_work = 0, set[object]()

    async def shard(self, request: SearchShardRequest, seconds: float) -> SearchResponse:
        deadline = now() + seconds
        shard = self._holdings.held.get((request.replica_id, request.channel))
        if not isinstance(shard, Shard) or shard.collection_id != request.collection_id:
            raise Unavailable(f"this node does not lead {request.channel}", "NOT_SHARD_LEADER")
        stale = self._is_stale(request.accept_stale)
        with shard.searching() as view:
            routes = [it for it in view.routes if not it.next_only]
            if view.missing or not view.target_version:
                message = f"{request.channel} lacks {view.missing or 'its'} segments"
                raise Unavailable(message, "VIEW_INCOMPLETE")
            if view.layout_version < request.layout_version_min:
                raise view_behind(request.channel)
            common = SearchSegmentsRequest(
                collection_id=view.collection_id,
                replica_id=request.replica_id,
                accept_stale=request.accept_stale,
                generation=generation_of(view.revision),
                care=request.care if request.HasField("care") else None,
            )
            deletions = [self._sealed(common, it.segment_id) for it in routes if it.level_zero]
            seen = View(view.position, [it.loaded for it in deletions], tuple(view.growing))
            answer = SearchResponse(
                layout_version=view.layout_version, layout_shards=view.layout_shards
            )

            def lead(query: bytes) -> float:
                began = time.thread_time()
                growing: Growing = shard.leader.search(seen, query)
                answer.parts.extend(growing.parts)
                answer.position, common.query = growing.position, growing.query
                return (time.thread_time() - began) * 1e6

            by_address: dict[str, list[int]] = {}
            addresses = {it.node_id: it.address for it in view.nodes}
            for route in routes:
                if not route.level_zero:
                    by_address.setdefault(addresses[route.node_id], []).append(route.segment_id)
            # Taken now, so that a release meanwhile does not cut the search off.
            own = [self._sealed(common, it) for it in by_address.pop(self._session.who.address, ())]
            async with self._turn([shard, *own], request.care, deadline, deletions) as turn:
                await self._run([(shard, lead)], request.query, turn, deletions)
                for other in await self._spread(common, turn, own, by_address):
                    answer.parts.extend(other.parts)
                    stale |= other.stale
        answer.stale = stale
        return answer

    async def segments(self, request: SearchSegmentsRequest, seconds: float) -> SearchResponse:
        deadline = now() + seconds
        stale = self._is_stale(request.accept_stale)
        if not (copies := [self._sealed(request, it) for it in request.segment_ids]):
            return SearchResponse(stale=stale)
        async with self._turn(copies, request.care, deadline) as turn:
            return await self._search(copies, request, turn)

    @contextlib.asynccontextmanager
    async def _turn(
        self, copies: Sequence[Copy], care: Care, deadline: float, also_read: Sequence[Copy] = ()
    ) -> AsyncIterator[Turn]:
        """One for all that a request does on this node, so that it is not refused half way."""
        self._refuse_if_unsafe(care)
        for copy in copies:
            copy.unanswered += 1
        with pinned([*copies, *also_read]), contextlib.ExitStack() as stack:
            if care.trial:
                self._trial = care.trial
                self._trial_work.add(stack)
                stack.callback(self._trial_work.remove, stack)
            turn = await self._turns.take(copies[0].collection_id, copies[0].gauge, deadline)
            stack.callback(turn.leave)
            if care.trial:
                self._trial_work.add(turn.ended)
                turn.ended.add_done_callback(self._trial_work.remove)
            yield turn

    def _refuse_if_unsafe(self, care: Care) -> None:
        if self._trial_work and care.trial not in (0, self._trial):
            busy = "tries another one"
        elif care.spares_loads and self._holdings.is_loading():
            busy = "loads"
        else:
            return
        message = (
            f"a query under which nodes have ended waits while {self._session.who.name} {busy}"
        )
        raise Unavailable(message, "OVERLOADED", {"limit": "suspects"})

    async def _spread(
        self,
        common: SearchSegmentsRequest,
        turn: Turn,
        own: Sequence[Sealed[S]],
        by_address: dict[str, list[int]],
    ) -> list[SearchResponse]:
        """Has the sealed segments of a shard searched, here and on other nodes."""
        unanswered: list[str] = []
        until = turn.deadline - min(REPLY_SHARE * (turn.deadline - now()), REPLY_SECONDS_MAX)

        def work() -> Iterator[Coroutine[Any, Any, SearchResponse]]:
            if own:
                yield self._search(own, common, turn)
            for address, ids in sorted(by_address.items()):
                asked = SearchSegmentsRequest(segment_ids=ids)
                asked.MergeFrom(common)
                yield ask(self._peers, address, asked, until, unanswered)

        if not own:
            turn.leave()
        try:
            return await (first_alone if common.HasField("care") else all_of)(work())
        except QuorateError as error:
            pass_on(error, unanswered)
            raise

    async def _search(
        self, copies: Sequence[Sealed[S]], request: SearchSegmentsRequest, turn: Turn
    ) -> SearchResponse:
        answer = SearchResponse(stale=self._is_stale(request.accept_stale))
        await self._run([self._step(it, answer) for it in copies], request.query, turn)
        turn.leave()  # two nodes that kept their turns would wait for each other
        return answer

    def _step(self, copy: Sealed[S], answer: SearchResponse) -> Step:
        def search(query: bytes) -> float:
            began, engine = time.thread_time(), self._holdings.engine
            answer.parts.append(engine.search(copy.loaded, query))
            return engine.cost(copy.loaded, query, (time.thread_time() - began) * 1e6)

        return copy, search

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

    async def _run(
        self, steps: Sequence[Step], query: bytes, turn: Turn, also_read: Sequence[Copy] = ()
    ) -> None:
        """The steps are run and judged even if the caller goes."""
        used = [*(it for it, _ in steps), *also_read]
        judging = self._holdings.tasks.start(self._judge(steps, query, used, turn))
        turn.last_until(judging)
        for copy in used:
            copy.pin(judging)
        try:
            if error := await asyncio.shield(judging):
                raise error
        except asyncio.CancelledError:
            for copy, _ in steps:
                if copy.unanswered:
                    copy.abandoned_at = copy.abandoned_at or now()
            raise

    async def _judge(
        self, steps: Sequence[Step], query: bytes, used: Sequence[Copy], turn: Turn
    ) -> QuorateError | None:
        done, error = await self._in_thread(steps, query, used, self._timeout)
        turn.has_failed |= error is not None
        if error is None or isinstance(error, InvalidQuery):
            return error
        copy = steps[done][0]
        if not copy.failures:
            log.error("%s", error, exc_info=error.__cause__)
            copy.failing_since = now()
        copy.failures += 1
        hangs = error.__cause__ is None
        if (hangs or now() - copy.failing_since >= FAILING_SECONDS) and not copy.is_on_trial:
            copy.is_on_trial = True
            trial = self._holdings.tasks.start(self._try_copy(steps[done], used, str(error), hangs))
            for it in used:
                it.pin(trial)
        return error

    async def _try_copy(self, step: Step, used: Sequence[Copy], why: str, hangs: bool) -> None:
        """If it still answers what it answered before, the queries were to blame."""
        copy = step[0]
        left = (copy.abandoned_at or now()) + TRIAL_SECONDS - now()
        seconds = min(self._timeout, max(left, TRIAL_SECONDS_MIN, 4 * copy.good_seconds))
        if copy.good_query is not None:
            _, error = await self._in_thread([step], copy.good_query, used, seconds)
            has_failed = error is not None
        else:
            answered = (it.good_query for it in self._neighbours(copy).values())
            if (borrowed := next(answered, None)) is not None:  # an answer clears its failures
                await self._in_thread([step], borrowed, used, seconds)
            elif hangs:
                await asyncio.sleep(seconds)
            has_failed = hangs or copy.failures >= FAILURES_MAX
        copy.is_on_trial = False
        # One slow query may block the trial, but does no harm while nobody else waits.
        if has_failed and copy.failures and copy.unanswered > 1:
            self._holdings.give_up(copy, why)
            if isinstance(copy, Sealed):
                for key, other in self._neighbours(copy).items():
                    self._holdings.tasks.start(self._try_neighbour(key, other))

    def _neighbours(self, copy: Copy) -> dict[Key, Sealed[S] | Shard[S]]:
        """Other copies of its kind and collection that have answered."""
        return {
            key: it
            for key, it in self._holdings.held.items()
            if type(it) is type(copy) and it.collection_id == copy.collection_id
            if it is not copy and it.good_query is not None
        }

    async def _try_neighbour(self, key: Key, copy: Sealed[S] | Shard[S]) -> None:
        """A search ends at its first broken segment, so many would be found only one by one."""
        async with self._neighbour_turns:
            is_due = self._holdings.held.get(key) is copy and not copy.is_on_trial
            if is_due and isinstance(copy, Sealed) and copy.good_query is not None:
                step, copy.is_on_trial = self._step(copy, SearchResponse()), True
                _, error = await self._in_thread([step], copy.good_query, [copy], self._timeout)
                copy.is_on_trial = False
                if error and not isinstance(error, InvalidQuery):
                    self._holdings.give_up(copy, str(error))

    async def _in_thread(
        self, steps: Sequence[Step], query: bytes, used: Sequence[Copy], seconds: float
    ) -> tuple[int, QuorateError | None]:
        """How many steps succeeded, and what stopped the next. Each has all the seconds."""
        done, is_late = 0, False

        def work() -> None:
            nonlocal done
            for copy, call in steps:
                began = now()
                cost = call(query)
                copy.cost += cost if cost > 0 else 0.0  # unlike max(), this drops NaN
                # Even if it is late: what is slow is not broken.
                copy.failures, copy.unanswered, copy.abandoned_at = 0, 0, None
                if is_late:
                    return
                copy.good_query, copy.good_seconds, done = query, now() - began, done + 1

        running, seen = self._holdings.threads.start(work), -1
        for copy in used:
            copy.pin(running)
        while not running.done() and (seen < done or done == len(steps)):
            seen = done
            await ends_within(running, seconds)
        if is_late := not running.done():
            why = f"a search hangs: no result in {seconds:g} s"
            return seen, QuorateError(why, "SEARCH_FAILED")
        cause = running.exception()
        if cause is None or isinstance(cause, InvalidQuery):
            return done, cause
        error = QuorateError(f"a search raised {cause!r}", "SEARCH_FAILED")
        error.__cause__ = cause
        return done, error
