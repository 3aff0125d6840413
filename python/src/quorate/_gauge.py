"""Finds out how many searches an engine can run at a time without slowing down.

Queries differ in cost, so one slow search says nothing. But if all of a round take longer than
searches do when they run alone, they wait for each other, and fewer would do as much in less time.
If the queries have only become dearer, the limit falls until two run alone and show that.
"""

import math

from ._runtime import now

# With fewer, the engine would idle between two searches. So many count as running alone.
LIMIT_MIN = 2
ROUND_MIN, ROUND_MAX = 4, 8
# No search counts as slowed that took less, and less than a third of its time.
HARMLESS_SECONDS = 0.3
# A quicker search may not have needed the engine at all.
QUICK_SECONDS = 0.05
# Searches hang, rather than keep the engine busy, if none has ended this long after it was due.
STUCK_SECONDS = 0.25


class Gauge:
    """Of all searches of a node, or of those of one kind. Times are in seconds."""

    def __init__(self, limit: float = math.inf) -> None:
        self.limit = self._limit_at_rest = limit
        # What searches have taken lately; 0: none has ended yet.
        self.recent = self.least = 0.0
        self._alone = self._last_alone = 0.0
        self._running: dict[object, int] = {}  # each with how many ran when it began
        self._counted: set[object] = set()  # those that do not hang
        self._slowed: list[tuple[float, int]] = []  # in a row: their times and crowds
        self._held_at = math.inf  # since when those have kept others waiting
        self._moved_at = self._lowered_at = self._doubts_until = -math.inf

    def is_current(self) -> bool:
        return bool(self.recent) and now() - self._moved_at < self.recent + STUCK_SECONDS

    def has_room(self) -> bool:
        if now() - self._moved_at > 2 * self.recent + STUCK_SECONDS:
            self._counted.clear()
        # A round takes too long to wait for: in a flood, the crowd doubles meanwhile.
        if self._slowed and len(self._counted) + 1 >= self._slowed[0][1]:
            self._held_at = min(self._held_at, now())
            return False
        return len(self._counted) + 1 <= self.limit

    def begin(self, search: object) -> None:
        self._running[search], self._moved_at = len(self._running) + 1, now()
        self._counted.add(search)

    def forget(self, search: object) -> None:
        del self._running[search]
        self._counted.discard(search)
        self._moved_at = now()

    def note(self, search: object, took: float, had: float) -> None:
        """`had` is the time that its caller gave it."""
        self.least = min(took, 1.1 * self.least or took)
        self.recent += (took - self.recent) / 4 if self.recent else took
        if (crowd := self._running[search]) <= LIMIT_MIN:
            self._alone = max(self._alone + (took - self._alone) / 4, min(took, self._last_alone))
            self._last_alone = took
        if now() - took < self._lowered_at:
            return
        # It has the less leeway, the closer it gets to its deadline.
        bound = min(1.5 * self._alone, max(1.2 * self._alone, had / 2), had)
        bound = max(bound, min(HARMLESS_SECONDS, had / 3))
        if crowd > LIMIT_MIN and took > bound:
            self._note_slowed(took, had, crowd)
        elif took > QUICK_SECONDS or now() > self._doubts_until:
            if now() - took > self._held_at:  # the smaller crowd may be why it was not slowed
                self.limit = min(self.limit, self._slowed[0][1])
            self._slowed, self._held_at = [], math.inf
            if crowd + 1 <= self.limit:  # what has slowed the engine may be over
                self.limit += 0.05 * (self.limit < self._limit_at_rest)
            elif self.recent <= bound or crowd <= LIMIT_MIN:
                self.limit += 1 if now() > self._doubts_until else 0.25

    def _note_slowed(self, took: float, had: float, crowd: int) -> None:
        self._slowed.append((took, crowd))
        self._doubts_until = now() + 2 * took
        is_late = took > had
        if len(self._slowed) >= (ROUND_MIN if is_late else min(max(crowd, ROUND_MIN), ROUND_MAX)):
            if is_late:  # they may have become cheaper since they last ran alone
                self._alone = self._last_alone = 0.0
            at_once = crowd * self._alone / min(self._slowed[-ROUND_MIN:])[0]
            self.limit = max(min(1.2 * at_once, crowd - 1, self.limit), LIMIT_MIN)
            self._slowed, self._held_at, self._lowered_at = [], math.inf, now()
