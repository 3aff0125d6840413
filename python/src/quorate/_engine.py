"""What the author of a query node writes. `S` is a loaded segment, in whatever form."""

import abc
from collections.abc import Sequence
from dataclasses import dataclass

from ._memory import limit_bytes, resident_bytes


@dataclass(frozen=True, kw_only=True)
class Segment:
    """A sealed segment to load, as it was published."""

    collection_id: int
    partition_id: int
    segment_id: int
    channel: str
    rows: int
    memory_bytes: int
    metadata: bytes
    level_zero: bool
    """It holds deletions only. It is never searched, but is in its shard leader's `View`."""
    indexed: bool
    field_ids: tuple[int, ...]
    """Empty: all."""


@dataclass(frozen=True)
class View[S]:
    """What one search sees of a shard, beside its sealed rows."""

    position: bytes
    """Where in the channel the sealed segments end; empty: at its start. It can go back."""
    deletions: Sequence[S]
    """Every `level_zero` segment before that position."""
    growing: Sequence[int]


@dataclass(frozen=True)
class Growing:
    """A shard leader's share of one search."""

    parts: Sequence[bytes]
    """What it found in the rows after the view's position."""
    query: bytes
    """What the sealed segments are asked: the query, with the rows that are deleted."""
    position: bytes
    """How far it has read the channel."""


@dataclass(frozen=True)
class Memory:
    """0: unknown."""

    total_bytes: int = 0
    used_bytes: int = 0


class ShardLeader[S]:
    """Reads one channel. This one serves sealed rows only, and refuses shards with any other."""

    def search(self, view: View[S], query: bytes) -> Growing:
        if view.deletions or view.growing:
            raise NotImplementedError("deletions and growing segments need Engine.lead")
        return Growing((), query, view.position)

    def close(self) -> None:
        """Called when the node leads the shard no more, after its last search."""


class Engine[S](abc.ABC):
    """All methods, a ShardLeader's too, are called in threads, several at a time, and may block.

    One that keeps the interpreter lock holds up every search of the node. Only `load` and `lead`
    may keep it for long without costing the session.
    """

    @abc.abstractmethod
    def load(self, segment: Segment) -> S:
        """Raise FileNotFoundError if the storage lacks it, and MemoryError if there is no room."""

    @abc.abstractmethod
    def search(self, loaded: S, query: bytes) -> bytes:
        """One part of the answer. Raise InvalidQuery if the query is to blame."""

    def release(self, loaded: S) -> None:  # noqa: B027  (an engine need not have it)
        """Called once for each load that returned, after the last search in it."""

    def lead(self, collection_id: int, channel: str) -> ShardLeader[S]:
        """Called when the node is to lead a shard."""
        return ShardLeader()

    def memory(self) -> Memory:
        """By default the lowest limit of its cgroups or the machine, and its resident set."""
        return Memory(limit_bytes(), resident_bytes())

    def cost(self, loaded: S, query: bytes, cpu_microseconds: float) -> float:
        """What a search adds to its segment's load figure: by default its thread's CPU time."""
        return cpu_microseconds
