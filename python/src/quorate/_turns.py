"""Which searches a query node runs now, which wait, and which it refuses.

An engine that is given more searches than it can run makes all of them late, and a thread cannot
be called back. So those beyond the limits of the gauges wait here, where collections take turns,
and only while their deadline can still be met.
"""

import asyncio
import math
from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from ._errors import QuorateError, Unavailable
from ._gauge import Gauge
from ._runtime import now

# A search may wait if it is expected to end within this share of its time.
WAITING_SHARE = 0.7
TICK_SECONDS = 0.05


def is_overload(error: QuorateError) -> bool:
    """Whether a query node has refused a search. The group's limits have the same reason."""
    return error.reason == "OVERLOADED" and error.metadata.get("limit") == "searches"


@dataclass(eq=False)
class Turn:
    """It ends when its search has left, and all that it waits for is done."""

    collection_id: int
    gauge: Gauge
    deadline: float
    _on_end: Callable[[Turn], None]
    came_at: float = field(default_factory=now)
    # Whether it may run.
    verdict: asyncio.Future[bool] = field(default_factory=asyncio.Future)
    ended: asyncio.Future[None] = field(default_factory=asyncio.Future)
    began_at: float = math.inf
    has_failed: bool = False  # so its time says nothing of the engine's
    _holders: set[object] = field(default_factory=lambda: {None})

    def last_until(self, work: asyncio.Future[Any]) -> None:
        self._holders.add(work)
        work.add_done_callback(self.leave)

    def leave(self, holder: object = None) -> None:
        if holder in self._holders:
            self._holders.remove(holder)
            if not self._holders:
                self._on_end(self)
                self.ended.set_result(None)


class Turns:
    def __init__(self, searches_max: int) -> None:
        self._searches_max = searches_max
        # Each kind of search has a gauge too, since an engine may have a lock for each segment.
        self._gauge = Gauge(2 * searches_max)
        # By collection. The one that has had a turn last is at the end.
        self._waiting: dict[int, deque[Turn]] = {}
        self._running: Counter[int] = Counter()
        self._tick: asyncio.TimerHandle | None = None

    async def take(self, collection_id: int, gauge: Gauge, deadline: float) -> Turn:
        """Raises OVERLOADED as soon as it is clear that the search would be late."""
        turn, left = Turn(collection_id, gauge, deadline, self._end), deadline - now()
        if self._gauge.has_room() and self._has_room_for(turn):
            # One always runs, or the node would never learn that they have become faster.
            needs = gauge.least if self._running[collection_id] else 0.0
            if needs >= left:
                raise _refusal(turn, needs)
            self._begin(turn)
            return turn
        if (needs := self._wait_of(turn) + self._time_of(turn)) >= WAITING_SHARE * left:
            raise _refusal(turn, needs)
        self._waiting.setdefault(collection_id, deque()).append(turn)
        self._keep_ticking()
        try:
            if not await turn.verdict:
                raise _refusal(turn, now() - turn.came_at + self._time_of(turn))
        except asyncio.CancelledError:
            if turn.began_at < math.inf:
                turn.has_failed = True
                turn.leave()
            raise
        return turn

    def _has_room_for(self, turn: Turn) -> bool:
        return self._running[turn.collection_id] < self._searches_max and turn.gauge.has_room()

    def _time_of(self, turn: Turn) -> float:
        return (turn.gauge if turn.gauge.is_current() else self._gauge).recent

    def _wait_of(self, turn: Turn) -> float:
        """Each other collection gets turns before it, until it has had as many as its own."""
        queue = self._waiting.get(turn.collection_id, ())
        own, ahead = self._running[turn.collection_id] + len(queue) + 1, 1
        for other, its_queue in self._waiting.items():
            ahead += min(len(its_queue), max(own - self._running[other], 0))
        alike = sum(it.gauge is turn.gauge for it in queue) + 1
        for_own = alike * self._time_of(turn) / min(turn.gauge.limit, self._searches_max)
        return max(for_own, ahead * self._gauge.recent / self._gauge.limit)

    def _may_stay(self, turn: Turn) -> bool:
        """Refuses it early enough for its caller to hear why."""
        reply = min(2 * TICK_SECONDS, (turn.deadline - turn.came_at) / 4)
        needs = max(1.25 * self._time_of(turn), reply)
        if not turn.verdict.done() and now() + needs > turn.deadline:
            turn.verdict.set_result(False)
        return not turn.verdict.done()

    def _begin(self, turn: Turn) -> None:
        self._running[turn.collection_id] += 1
        self._gauge.begin(turn)
        turn.gauge.begin(turn)
        turn.began_at = now()
        turn.verdict.set_result(True)

    def _end(self, turn: Turn) -> None:
        for gauge in (self._gauge, turn.gauge):
            if not turn.has_failed:
                gauge.note(turn, now() - turn.began_at, turn.deadline - turn.came_at)
            gauge.forget(turn)
        self._running[turn.collection_id] -= 1
        if not self._running[turn.collection_id]:
            del self._running[turn.collection_id]
        self._fill()

    def _fill(self) -> None:
        while self._gauge.has_room() and (turn := self._next()):
            queue = self._waiting.pop(turn.collection_id)
            queue.remove(turn)
            if self._may_stay(turn):
                self._begin(turn)
            if queue:
                self._waiting[turn.collection_id] = queue

    def _next(self) -> Turn | None:
        """Of the collection that has the fewest running."""
        for collection_id in sorted(self._waiting, key=self._running.__getitem__):
            if self._running[collection_id] >= self._searches_max:
                break
            if turn := next(filter(self._has_room_for, self._waiting[collection_id]), None):
                return turn
        return None

    def _keep_ticking(self) -> None:
        if self._waiting and not self._tick:
            self._tick = asyncio.get_running_loop().call_later(TICK_SECONDS, self._look)

    def _look(self) -> None:
        staying = ((it, deque(filter(self._may_stay, all_))) for it, all_ in self._waiting.items())
        self._waiting, self._tick = {it: queue for it, queue in staying if queue}, None
        self._fill()
        self._keep_ticking()


def _refusal(turn: Turn, needs: float) -> Unavailable:
    has = max(turn.deadline - turn.came_at, 0.0)
    message = (
        f"the node is overloaded: a search of collection {turn.collection_id} would take about "
        f"{needs:.2f} s, and has {has:.2f} s"
    )
    return Unavailable(message, "OVERLOADED", {"limit": "searches"})
