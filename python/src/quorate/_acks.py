"""Acknowledgements, repeated in every report until they have a verdict."""

import itertools
from collections.abc import Callable

REPORT_ACKS_MAX = 1000


class Acks[K, A]:
    """The latest one for each key. `hurry` asks for a report."""

    def __init__(self, hurry: Callable[[], None]) -> None:
        self.latest: dict[K, A] = {}
        # The first report that carried it; 0: none yet.
        self.pending: dict[K, int] = {}
        self._hurry = hurry

    def give(self, key: K, ack: A) -> None:
        if self.latest.get(key) != ack:
            self.latest[key], self.pending[key] = ack, 0
            self._hurry()

    def report(self, seq: int) -> list[A]:
        keys = list(itertools.islice(self.pending, REPORT_ACKS_MAX))
        for key in keys:  # to the end of the line
            self.pending[key] = self.pending.pop(key) or seq
        if not all(self.pending.values()):
            self._hurry()
        return [self.latest[key] for key in keys]

    def was_in(self, key: K, seq: int) -> bool:
        """The verdict on a success is none on the failure that has replaced it since."""
        return 0 < self.pending.get(key, 0) <= seq

    def settle(self, key: K, seq: int) -> None:
        if self.was_in(key, seq):
            del self.pending[key]

    def forget(self, key: K) -> None:
        self.latest.pop(key, None)
        self.pending.pop(key, None)

    def clear(self) -> None:
        self.latest.clear()
        self.pending.clear()
