"""Keeps a query node's session while a load holds the interpreter lock: the child process.

It stands in only while all of this holds, so that a node which is of no use loses its session:

- The node's process lives, and is not suspended.
- A load runs there that has not reached its timeout.
- The node's event loop has stalled since its last renewal, and the next is overdue.

It resumes the node's session on a stream of its own, and acts on no directive.
"""

import asyncio
import contextlib
import math
import os
import sys
import threading

from ._client import ATTEMPT_SECONDS, Client, Tour, generation_of
from ._errors import QuorateError, Unavailable
from ._mailbox import Mailbox
from ._renewer import NodeState, Orders, Outcome, SessionKey
from ._runtime import now
from ._stream import Stream, lifetime
from .v1 import node_pb2 as pb

TICK_SECONDS = 0.1
# In the time between two renewals.
STALLED_AFTER, OVERDUE_AFTER = 0.5, 1.5


class _Over(Exception):
    """The session has ended. Only the node may begin another."""


class _StandIn:
    def __init__(self, inbox: Mailbox[NodeState], outbox: Mailbox[Outcome], status: int) -> None:
        self._inbox, self._outbox, self._status = inbox, outbox, status
        self._outcome = outbox.get() or Outcome()
        self._stalled_at = -math.inf
        self._ended: SessionKey | None = None

    async def run(self) -> None:
        while True:
            if orders := self._orders():
                renewing = asyncio.create_task(self._renew(orders))
                while not renewing.done() and self._is_needed(orders):
                    await asyncio.wait([renewing], timeout=TICK_SECONDS)
                renewing.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await renewing
            await asyncio.sleep(TICK_SECONDS)

    def _orders(self) -> Orders | None:
        """None: it is not to stand in now."""
        is_running, node = _is_running(self._status), self._inbox.get()
        if not node or not (orders := node.orders) or orders.session == self._ended:
            return None
        if now() - node.awake_at > STALLED_AFTER * orders.every:
            self._stalled_at = now()
        is_overdue = now() - node.renewed_at > OVERDUE_AFTER * orders.every
        is_held_up = self._stalled_at > node.renewed_at and now() < node.loading_until
        return orders if is_running and is_overdue and is_held_up else None

    def _is_needed(self, orders: Orders) -> bool:
        latest = self._orders()
        return latest is not None and latest.session == orders.session

    async def _renew(self, orders: Orders) -> None:
        async with Client(orders.addresses, orders.credentials) as client:
            tour = Tour(client)
            while True:
                try:
                    await _check_session(client, tour.address, orders)
                    async with client._connections.use(tour.address) as channel:
                        with contextlib.closing(Stream(channel)) as stream:
                            granted = await self._resume(stream, tour, orders)
                            await self._report(stream, granted, orders)
                            return
                except QuorateError as error:
                    if error.reason not in ("UNKNOWN_NODE", "STALE_NODE"):
                        await asyncio.sleep(tour.failed(error))
                        continue
                except _Over:
                    pass
                self._ended = orders.session
                return

    async def _resume(self, stream: Stream, tour: Tour, orders: Orders) -> pb.Registered:
        request = pb.SessionRequest(seq=1, register=pb.Register.FromString(orders.register))
        stream.outbox.put_nowait(request.SerializeToString())
        try:
            message = await _receive(stream, now() + orders.every)
        finally:  # even without an answer, the leader may have taken this stream for the node's
            self._outcome.streams += 1
            self._outbox.put(self._outcome)
        if message is None:
            raise TimeoutError
        granted = message.registered
        session = generation_of(message.revision), granted.node_id, granted.node_epoch
        if session != orders.session[1:]:
            raise _Over
        if message.leader_term < orders.leader_term:
            raise Unavailable(f"{tour.address} is a deposed leader", "NOT_LEADER")
        tour.answered(message.revision)
        return granted

    async def _report(self, stream: Stream, granted: pb.Registered, orders: Orders) -> None:
        request = pb.SessionRequest(seq=1, report=pb.Report.FromString(orders.report))
        while self._is_needed(orders):
            request.seq += 1
            sent_at, is_confirmed = now(), False
            stream.outbox.put_nowait(request.SerializeToString())
            while message := await _receive(stream, sent_at + orders.every):
                if request.seq in (message.heard.seq, message.HasField("renewed") and message.seq):
                    self._outcome.session, is_confirmed = orders.session, True
                    self._outcome.lease_until = sent_at + lifetime(granted)
                    self._outbox.put(self._outcome)
            if not is_confirmed:
                raise TimeoutError


async def _check_session(client: Client, address: str, orders: Orders) -> None:
    """To register after the session has ended would begin a new one, and displace a successor."""
    _, generation, node_id, node_epoch = orders.session
    request = pb.DescribeNodeRequest(node={"node_id": node_id})
    seconds = min(orders.every, ATTEMPT_SECONDS)
    found = await client._connections.call(address, request, pb.DescribeNodeResponse, seconds)
    if generation_of(found.header.revision) != generation:
        raise Unavailable(f"{address} is of another generation", "OTHER_GROUP")
    if found.node.node_epoch != node_epoch or found.node.status == pb.NODE_STATUS_DOWN:
        raise _Over


async def _receive(stream: Stream, until: float) -> pb.SessionResponse | None:
    await asyncio.wait([stream.reading], timeout=until - now())
    message = stream.take() if stream.reading.done() else None
    if message and message.HasField("fence"):
        raise _Over
    return message


def _is_running(status: int) -> bool:
    """Exits if the node has: a process that it forked may be holding the pipe open."""
    try:
        state = os.pread(status, 4096, 0).rpartition(b") ")[2][:1]
    except OSError:
        state = b"X"
    if state in b"XZ":
        os._exit(0)
    return state not in b"Tt"


def _end_with_the_pipe() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(0)


def main() -> None:
    threading.Thread(target=_end_with_the_pipe, daemon=True).start()
    inbox, outbox, status = map(int, sys.argv[1:])
    asyncio.run(_StandIn(Mailbox(inbox), Mailbox(outbox), status).run())
