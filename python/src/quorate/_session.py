"""A worker's session: registration, renewals, the lease, fences and the goodbye.

No digest is sent, so each stream begins with all directives, from a leader that has just committed.
What is wanted therefore never goes back in time, and the duties need not compare terms or epochs.
"""

import asyncio
import contextlib
import itertools
import math
import secrets
from typing import Protocol

from ._client import ATTEMPT_SECONDS, Client, Tour, generation_of
from ._errors import QuorateError, Unavailable
from ._renewer import Orders, Renewer
from ._runtime import log, now
from ._stream import Stream, lifetime
from .v1 import node_pb2 as pb
from .v1.maintenance_pb2 import IdentifyRequest, IdentifyResponse

TAKEN_OVER = "was taken over by another process"
RIVAL_PAUSE_SECONDS = 10.0
REMIND_SECONDS = 30.0


class Duties(Protocol):
    """What a writer or a query node does under its session."""

    def introduce(self, register: pb.Register) -> None: ...
    def connected(self, *, is_restored: bool) -> None: ...
    def direct(self, directives: pb.Directives) -> None: ...
    def report(self, seq: int, report: pb.Report) -> None: ...
    def renewed(self, message: pb.SessionResponse) -> None: ...
    def is_idle(self) -> bool: ...
    async def end(self, *, keep: bool) -> None: ...


class _Over(Exception):
    """The session has ended, not only its stream."""


class Session:
    """One session after the other. With `keep`, a lapsed lease does not end one."""

    def __init__(self, client: Client, who: pb.Register, *, keep: bool = False) -> None:
        self.who = who
        self.node: tuple[int, int] | None = None  # id and epoch
        self.granted = pb.Registered()
        self.renewer = Renewer(who.name)
        self._lease_until = -math.inf
        # How many streams the renewer had opened when ours began, and when a report was recorded.
        self._opened_after = self._recorded_after = 0
        self._client, self._keep = client, keep
        self._tour = Tour(client)
        self._wake = asyncio.Event()
        self._seq = self._leader_term = self._rivals = 0
        self._has_news = self._was_admitted = False
        self._leave_by = self._remind_at = math.inf
        self._restart_within = 0.0
        # The common part tells the group that a new session is not of another process.
        process = secrets.token_hex(16)
        self._incarnations = (f"{process}#{number}" for number in itertools.count(1))
        who.incarnation, who.level = next(self._incarnations), 1

    @property
    def lease_until(self) -> float:
        """Right also in the first moment after a stall, before the session's task has run."""
        if self.node and now() >= self._lease_until:
            self._lease_until = max(self._lease_until, self.renewer.lease_until())
        return self._lease_until

    async def catch_up(self) -> None:
        """After a stall, lets a report go out before the next load can stall everything again."""
        deadline = now() + ATTEMPT_SECONDS
        while self.renewer.streams() != self._recorded_after and now() < deadline:
            await asyncio.sleep(0.05)

    def is_live(self) -> bool:
        return now() < self.lease_until

    def hurry(self) -> None:
        """There is something to report."""
        self._has_news = True
        self._wake.set()

    def stop(self, timeout: float, restart_within: float = 0.0) -> None:
        if self._leave_by == math.inf:
            self._restart_within = restart_within
        self._leave_by = min(self._leave_by, now() + timeout)
        self.hurry()

    async def run(self, duties: Duties) -> None:
        self._duties = duties
        resume_at = 0.0
        try:
            while now() < self._leave_by and (self.node or self._leave_by == math.inf):
                try:
                    if now() < resume_at:
                        await self._wait(resume_at)
                    else:
                        resume_at = await self._attempt() + now()
                except _Over as over:
                    resume_at = await self._start_over(str(over)) + now()
        finally:
            await self._end(keep=False)

    async def _attempt(self) -> float:
        """Serves one stream; returns the pause before the next."""
        try:
            if not self.who.cluster_id and not self.node:
                await self._choose_group()
            self._opened_after = self.renewer.streams()
            async with self._client._connections.use(self._tour.address) as channel:
                with contextlib.closing(Stream(channel)) as stream:
                    await self._register(stream)
                    if await self._serve(stream):
                        await self._say_goodbye(stream)
            return 0.0
        except QuorateError as error:
            if error.reason == "STALE_NODE":
                raise _Over(str(error)) from None
            # Credentials that were good once may be in the middle of a renewal.
            is_passing = isinstance(error, Unavailable) or error.reason == "DISK_LOW"
            if error.reason == "INVALID_ARGUMENT" or not (is_passing or self._was_admitted):
                raise
            if error.reason == "OTHER_GROUP" and not self.who.generation and self._is_spent():
                await self._end(keep=False)
                self.who.cluster_id = ""  # the group may have been founded anew
            pause = self._tour.failed(error)
            if self._remind_at == math.inf:
                self._remind_at = now() + ATTEMPT_SECONDS
            elif now() >= self._remind_at:
                self._remind_at = now() + REMIND_SECONDS
                log.warning(
                    "%s is still trying to register: %s", self.who.name, self._tour.obstacle
                )
            return pause

    def _is_spent(self) -> bool:
        return now() >= self.lease_until + self._keep * self.granted.stale_read_ms / 1000

    async def _choose_group(self) -> None:
        call = self._client._connections.call
        asked = (call(it, IdentifyRequest(), IdentifyResponse, 1) for it in self._client.addresses)
        answers = await asyncio.gather(*asked, return_exceptions=True)
        members = [it for it in answers if isinstance(it, IdentifyResponse) and it.cluster_id]
        newest = max((it.generation for it in members), default=0)
        groups = sorted({it.cluster_id for it in members if it.generation == newest})
        if len(groups) > 1:
            raise Unavailable(f"the addresses lead to several groups: {groups}", "MIXED_GROUPS")
        if groups:
            self.who.cluster_id, self.who.generation = groups[0], newest

    async def _register(self, stream: Stream) -> None:
        request = pb.SessionRequest(register=self.who)
        self._duties.introduce(request.register)
        sent_at = self._send(stream, request)
        # A member that hangs must not use up the lease.
        patience = self.granted.renew_every_ms / 1000 if self.is_live() else 2 * ATTEMPT_SECONDS
        while not (message := await self._receive(stream, sent_at + patience)):
            if now() >= min(sent_at + patience, self._leave_by):
                raise TimeoutError
        self._tour.answered(message.revision)
        is_restored = generation_of(message.revision) > self.who.generation
        self.who.cluster_id = message.cluster_id
        self.who.generation = generation_of(message.revision)
        node = (message.registered.node_id, message.registered.node_epoch)
        is_new = node != self.node
        if not (is_new or is_restored) and message.leader_term < self._leader_term:
            raise Unavailable(f"{self._tour.address} is a deposed leader", "NOT_LEADER")
        if is_new and self.node:
            self.renewer.instruct(None)
            if not self._keep:
                raise _Over("the group knows it no more")
            await self._duties.end(keep=True)
        self.node, self.granted, self._leader_term = node, message.registered, message.leader_term
        self._was_admitted, self._remind_at = True, math.inf
        if is_new:  # reconnecting is not renewing
            self._extend(sent_at)
            log.info("%s is registered as node %d", self.who.name, node[0])
        self._duties.connected(is_restored=is_restored)

    async def _serve(self, stream: Stream) -> bool:
        """Returns True when it is time to leave, and False when it needs a new stream."""
        every, due = self.granted.renew_every_ms / 1000, 0.0
        while not (self._restart_ms() or now() >= self._leave_by):
            if self.renewer.streams() != self._opened_after:
                return False  # the leader tells its news to the latest stream only
            stopping = self._leave_by < math.inf
            if now() >= due or (self._has_news and not stream.unanswered):
                if now() - min(stream.unconfirmed.values(), default=math.inf) >= every:
                    raise TimeoutError
                due = self._report(stream, stopping) + every
            is_heard = stream.has_directives and not stream.unanswered
            if stopping and is_heard and self._duties.is_idle():
                break
            if message := await self._receive(stream, due):
                self._take(stream, message)
        return True

    def _report(self, stream: Stream, stopping: bool) -> float:
        granted, self._has_news = self.granted, False
        report = pb.Report(node_id=granted.node_id, node_epoch=granted.node_epoch)
        report.stopping = stopping
        self._duties.report(self._seq + 1, report)
        sent_at = self._send(stream, pb.SessionRequest(report=report))
        stream.unconfirmed[self._seq], stream.unanswered = sent_at, self._seq
        self._instruct_renewer(report)
        return sent_at

    def _instruct_renewer(self, last: pb.Report) -> None:
        report = pb.Report(node_id=last.node_id, node_epoch=last.node_epoch, stopping=last.stopping)
        report.memory_bytes, report.used_bytes = last.memory_bytes, last.used_bytes
        report.cpus = last.cpus
        orders = Orders(
            session=(self.who.incarnation, self.who.generation, last.node_id, last.node_epoch),
            addresses=(self._tour.address, *self._client.addresses),
            credentials=self._client._connections.credentials,
            register=self.who.SerializeToString(),
            report=report.SerializeToString(),
            leader_term=self._leader_term,
            every=self.granted.renew_every_ms / 1000,
        )
        self.renewer.instruct(orders)

    def _take(self, stream: Stream, message: pb.SessionResponse) -> None:
        body = message.WhichOneof("body")
        if body in ("heard", "renewed"):
            seq = message.heard.seq or message.seq
            self._extend(stream.unconfirmed.get(seq, -math.inf))
            stream.unconfirmed = {it: at for it, at in stream.unconfirmed.items() if it > seq}
        if body == "renewed":
            if message.seq >= stream.unanswered:
                stream.unanswered, self._recorded_after = 0, self._opened_after
            self.granted.stale_read_ms = message.renewed.stale_read_ms
            self.granted.restart_wait_max_ms = message.renewed.restart_wait_max_ms
            self._duties.renewed(message)
        elif body == "directives":
            stream.pieces.MergeFrom(message.directives)
            if message.directives.last_chunk:
                self._duties.direct(stream.pieces)
                stream.pieces, stream.has_directives = pb.Directives(), True

    async def _say_goodbye(self, stream: Stream) -> None:
        goodbye = pb.Goodbye(node_id=self.granted.node_id, node_epoch=self.granted.node_epoch)
        last = pb.Report(node_id=goodbye.node_id, node_epoch=goodbye.node_epoch)
        last.restart_within_ms = self._restart_ms()
        await self._end(keep=False)
        if last.restart_within_ms:
            self._send(stream, pb.SessionRequest(report=last))
        self._send(stream, pb.SessionRequest(goodbye=goodbye))
        async with asyncio.timeout(ATTEMPT_SECONDS):
            while True:  # the fence comes once the goodbye is in the log
                await asyncio.wait([stream.reading])
                if stream.take().HasField("fence"):
                    return

    def _restart_ms(self) -> int:
        return math.ceil(min(self._restart_within * 1000, self.granted.restart_wait_max_ms))

    def _extend(self, sent_at: float) -> None:
        self._lease_until = max(self._lease_until, sent_at + lifetime(self.granted))
        self.renewer.note_renewal(sent_at)

    def _send(self, stream: Stream, request: pb.SessionRequest) -> float:
        request.seq = self._seq = self._seq + 1
        stream.outbox.put_nowait(request.SerializeToString())
        return now()

    async def _receive(self, stream: Stream, until: float) -> pb.SessionResponse | None:
        await self._wait(until, stream.reading)
        message = stream.take() if stream.reading.done() else None
        if message and message.HasField("fence"):
            raise _Over(message.fence.reason)
        return message

    async def _wait(self, until: float, *also: asyncio.Task[object]) -> None:
        """Every wait of a session is this one, so none outlasts the lease."""
        woken = asyncio.create_task(self._wake.wait())
        try:
            timeout = min(until, self._fence_at(), self._leave_by) - now()
            await asyncio.wait([woken, *also], timeout=timeout, return_when="FIRST_COMPLETED")
        finally:
            woken.cancel()
        self._wake.clear()
        if now() >= self._fence_at():
            raise _Over("no renewal was confirmed in time")

    def _fence_at(self) -> float:
        return self.lease_until if self.node and not self._keep else math.inf

    async def _start_over(self, why: str) -> float:
        log.warning("the session of %s is over: %s", self.who.name, why)
        await self._end(keep=self._keep)
        if TAKEN_OVER not in why:
            return 0.05
        # To come back is to take everything from that process in turn.
        self._rivals = min(self._rivals + 1, 3)
        return RIVAL_PAUSE_SECONDS * self._rivals

    async def _end(self, *, keep: bool) -> None:
        self.node, self._lease_until = None, min(self.lease_until, now())
        self.renewer.instruct(None)
        self.who.incarnation = next(self._incarnations)
        await self._duties.end(keep=keep)
