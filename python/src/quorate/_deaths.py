"""Calls to query nodes, and how a caller learns that a node's process has ended under one."""

import asyncio
import math
from collections.abc import Callable
from dataclasses import dataclass, field

from ._errors import QuorateError
from ._runtime import Tasks, now
from ._search_pb2 import SearchResponse, SearchSegmentsRequest, SearchShardRequest
from ._transport import Connections

# The address of a process, and when it was found to be gone.
Death = tuple[str, float]

# In the metadata of a shard leader's error: the nodes that it asked, and that did not answer.
UNANSWERED, UNANSWERED_MAX = "unanswered", 64
LOOK_SECONDS, LOOK_PAUSE_SECONDS = 1.0, 0.1
REMEMBER_SECONDS = 600.0


async def ask(
    nodes: Connections,
    address: str,
    request: SearchShardRequest | SearchSegmentsRequest,
    deadline: float,
    unanswered: list[str],
) -> SearchResponse:
    """`unanswered` has the nodes that got the query, for as long as they have not answered.

    A node that was gone before is not among them, which is why a new connection is tried first.
    So is that of a trial: a large process keeps its connections for seconds while it dies.
    """
    if request.care.trial or not nodes.is_ready(address):
        await _greet(nodes, address, deadline - now())
    unanswered.append(address)
    try:
        answer = await nodes.call(address, request, SearchResponse, deadline - now())
    except QuorateError as error:
        if error.reason != "UNREACHABLE" or UNANSWERED in error.metadata:
            unanswered.remove(address)
        unanswered.extend(error.metadata.pop(UNANSWERED, "").split())
        raise
    unanswered.remove(address)
    return answer


def pass_on(error: QuorateError, unanswered: list[str]) -> None:
    """Has a shard leader's error tell the router."""
    error.metadata[UNANSWERED] = " ".join(sorted(set(unanswered))[:UNANSWERED_MAX])


@dataclass(eq=False)
class Call[W]:
    """One that a node has not answered."""

    witness: W
    address: str
    sent_at: float
    until: float  # a later death is not put down to it
    has_died: asyncio.Event = field(default_factory=asyncio.Event)

    def is_over(self) -> bool:
        return self.has_died.is_set() or now() >= self.until


class Deaths[W]:
    """Watches nodes that left a call unanswered. A connection can break while its node lives, and
    a query that fills the memory may end its node only after the caller has given up.
    """

    def __init__(
        self, nodes: Connections, tasks: Tasks, died: Callable[[list[tuple[W, Death]]], None]
    ) -> None:
        self._nodes, self._tasks, self._died = nodes, tasks, died
        self._calls: dict[str, list[Call[W]]] = {}
        self._ended_at: dict[str, float] = {}

    def watch(self, call: Call[W]) -> None:
        if call.address not in self._calls:
            self._tasks.start(self._watch(call.address))
        self._calls.setdefault(call.address, []).append(call)

    async def _watch(self, address: str) -> None:
        calls = self._calls[address]
        try:
            while calls:
                looked_at = now()
                if await self._has_ended(address):
                    self._died([(it.witness, self._death_under(it)) for it in calls])
                    for it in calls:
                        it.has_died.set()
                    return
                await asyncio.sleep(LOOK_PAUSE_SECONDS)
                calls[:] = [it for it in calls if looked_at < it.until]
        finally:
            del self._calls[address]

    async def _has_ended(self, address: str) -> bool:
        """Silence proves nothing: the node may be busy, or cut off."""
        try:
            async with asyncio.timeout(LOOK_SECONDS):
                await _greet(self._nodes, address, 60 * LOOK_SECONDS)
        except (QuorateError, TimeoutError) as error:
            return isinstance(error, QuorateError)
        return False

    def _death_under(self, call: Call[W]) -> Death:
        """The same for all calls that one process has taken with it."""
        if self._ended_at.get(call.address, -math.inf) < call.sent_at:
            lately = now() - REMEMBER_SECONDS
            self._ended_at = {it: at for it, at in self._ended_at.items() if at > lately}
            self._ended_at[call.address] = now()
        return call.address, self._ended_at[call.address]


async def _greet(nodes: Connections, address: str, seconds: float) -> None:
    """A search of no segments, which nodes of every release answer without their engine."""
    try:
        await nodes.call(address, SearchSegmentsRequest(), SearchResponse, seconds)
    except QuorateError as error:
        if error.reason == "UNREACHABLE":
            raise
