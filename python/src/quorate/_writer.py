"""The writer: a data node that runs one consumer for each channel that it owns."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence

from ._acks import Acks
from ._client import Client
from ._errors import ChannelLost, QuorateError, Unavailable, shortened
from ._operator import NewSegment, Operator
from ._runtime import log, now
from ._session import Session
from .v1 import collection_pb2, common_pb2
from .v1 import node_pb2 as pb

FINAL = ("NOT_OWNER", "DROPPED", "UNKNOWN_CHANNEL", "OUT_OF_SEQUENCE", "WRONG_POSITION")
HARMLESS = ("GARBAGE_FULL", "SEGMENT_GONE")
STOP_SECONDS = 5.0


class OwnedChannel:
    """A channel during one term. Its calls are retried for as long as the term lasts."""

    def __init__(self, duties: _Consumers, directive: pb.Directive) -> None:
        self.name: str = directive.channel
        self.collection_id: int = directive.collection
        self.term: int = directive.term
        """Higher with each new owner. Put it into the names of files."""
        self.subscription: str = directive.subscription
        self.position: bytes = directive.positions
        """As last published: go on from here."""
        self._duties, self._granted = duties, duties.session.granted
        self._operator = Operator(duties.client)
        self._publishing = asyncio.Lock()
        self._sequence = 0
        self._published = directive.positions
        self._checked_at = now()
        self._is_started = False
        self._lost = ""

    def check(self) -> None:
        """Raises ChannelLost unless the lease holds. Call it before each write, and while idle.

        The first call tells the group that the consumer has started, later ones that it does not
        hang. The other methods call it too. Call it in the event loop, not in a thread.
        """
        if self._lost or not self._duties.session.is_live():
            raise ChannelLost(f"{self.name}: {self._lost or 'the lease has lapsed'}", "NOT_OWNER")
        self._checked_at = now()
        if not self._is_started:
            self._is_started = True
            self._duties.reconcile(self.name)

    async def allocate_ids(self, count: int) -> range:
        """Segment ids that nobody else gets, not even after a restore."""
        return await self._insist(lambda: self._operator.allocate_ids(count))

    async def segments(self) -> list[collection_pb2.Segment]:
        """Those with an `until_revision` were removed. Nodes may still search unlisted ones."""
        found = await self._insist(lambda: self._operator.segments(self.collection_id))
        return [it for it in found if it.spec.channel == self.name]

    async def publish(
        self,
        position: bytes,
        *,
        start: bytes | None = None,
        put: Sequence[NewSegment] = (),
        remove: Sequence[int] = (),
        grow: Sequence[collection_pb2.GrowingSpec] = (),
    ) -> None:
        """Changes segments and position, all or none, if this writer still owns the channel.

        Afterwards the sealed segments must hold exactly what the channel has before `position`.
        `start` is where you began to read these rows, so that the group refuses a gap or an
        overlap; the default is the last published position.
        If the call fails or is cancelled, the term is over: the next owner sees what came of it.
        It goes on only after two refusals. After GARBAGE_FULL, keep the new files and publish them
        later. After SEGMENT_GONE, another job has replaced a segment: list them, and begin again.
        """
        request = collection_pb2.PublishSegmentsRequest(
            channel=self.name,
            position=position,
            put=[it._spec(self.name) for it in put],
            remove=remove,
            grow=grow,
            metadata={it.segment_id: it.metadata for it in put if it.metadata},
        )
        claim, granted = request.claim, self._granted
        claim.node_id, claim.node_epoch, claim.term = granted.node_id, granted.node_epoch, self.term
        call, response = self._duties.client.call, collection_pb2.PublishSegmentsResponse
        async with self._publishing:
            request.sequence = self._sequence = self._sequence + 1
            request.start_position = self._published if start is None else start
            try:
                await self._insist(lambda: call(request, response))
            except BaseException as error:
                if isinstance(error, QuorateError) and error.reason in HARMLESS:
                    # If a delayed copy of this request gets in first, the next is out of sequence.
                    self._sequence -= 1
                else:
                    self._lost = self._lost or f"a publication ended with {error!r}"
                raise
            self.position = self._published = position

    async def _insist[T](self, call: Callable[[], Awaitable[T]]) -> T:
        told = None
        while True:
            self.check()
            try:
                return await call()
            except QuorateError as error:
                if error.reason in FINAL:
                    raise ChannelLost(str(error), error.reason, error.metadata) from None
                # An operator mends a full disk, and another writer would fare no better.
                if not isinstance(error, Unavailable) and error.reason != "DISK_LOW":
                    raise
                if error.reason != told:
                    log.warning("%s waits: %s", self.name, error)
                told = error.reason
            await asyncio.sleep(0.5)


class Writer:
    """Runs `consume` for each channel that it is given, and cancels it when the channel goes.

    A consumer that returns, raises, or does not call `check` for `stall_timeout` seconds loses its
    channel. It runs in the session's event loop: do slow work with `asyncio.to_thread`.
    """

    def __init__(
        self,
        client: Client,
        name: str,
        consume: Callable[[OwnedChannel], Awaitable[None]],
        *,
        address: str | None = None,
        labels: Mapping[str, str] | None = None,
        stall_timeout: float = 300.0,
    ) -> None:
        role = common_pb2.ROLE_DATA
        who = pb.Register(name=name, address=address or name, role=role, labels=labels)
        self._session = Session(client, who)
        self._consumers = _Consumers(client, self._session, consume, stall_timeout)

    async def run(self) -> None:
        """Until `stop`. Raises QuorateError if the group refuses this worker for good."""
        await self._session.run(self._consumers)

    def stop(self, *, timeout: float = 30.0) -> None:
        """Lets `run` return once the channels have moved away, or after `timeout` seconds."""
        self._session.stop(timeout)


class _Consumers:
    def __init__(
        self,
        client: Client,
        session: Session,
        consume: Callable[[OwnedChannel], Awaitable[None]],
        stall_timeout: float,
    ) -> None:
        self.client, self.session = client, session
        self._consume, self._stall_timeout = consume, stall_timeout
        self._wanted: dict[str, pb.Directive] = {}
        self._running: dict[str, tuple[OwnedChannel, asyncio.Task[str]]] = {}
        self._acks: Acks[str, pb.Ack] = Acks(session.hurry)

    def introduce(self, register: pb.Register) -> None:
        register.running.extend(self._runs())

    def connected(self, *, is_restored: bool) -> None:
        if is_restored:
            self._acks.pending = dict.fromkeys(self._acks.latest, 0)

    def direct(self, directives: pb.Directives) -> None:
        put = {it.channel: it for it in directives.set}
        gone = self._wanted.keys() - put.keys() if directives.full else directives.gone
        for name in gone:
            self._wanted.pop(name, None)
            self._acks.forget(name)
        self._wanted |= put
        for name in (*gone, *put):
            self.reconcile(name)

    def reconcile(self, name: str) -> None:
        want = self._wanted.get(name, pb.Directive())
        is_watch = want.kind == pb.DIRECTIVE_KIND_WATCH
        if name in self._running:
            channel = self._running[name][0]
            if not is_watch or want.term != channel.term:
                self._cancel(name, "it was taken away")
            elif channel._is_started and not channel._lost:
                self._answer(name, want.term, pb.ACK_RESULT_OK)
        elif want.kind == pb.DIRECTIVE_KIND_RELEASE:
            self._answer(name, want.term, pb.ACK_RESULT_OK)
        # One consumer for a term: a second one would not know the position or the sequence.
        elif is_watch and self._acks.latest.get(name, pb.Ack()).term < want.term:
            channel = OwnedChannel(self, want)
            task = asyncio.create_task(self._run(channel))
            task.add_done_callback(lambda _: self._ended(name))
            self._running[name] = channel, task

    def report(self, seq: int, report: pb.Report) -> None:
        for name, (channel, task) in self._running.items():
            if now() - channel._checked_at > self._stall_timeout and not task.cancelling():
                why = f"the consumer hangs: no check for {self._stall_timeout:g} s"
                log.error("%s: %s", name, why)
                self._cancel(name, why)
                self._answer(name, channel.term, pb.ACK_RESULT_FAILED, why)
        report.acks.extend(self._acks.report(seq))
        report.running.extend(self._runs())
        report.running_complete = True

    def renewed(self, message: pb.SessionResponse) -> None:
        for it in message.renewed.acks:
            if it.verdict:
                self._acks.settle(it.channel, message.seq)

    def is_idle(self) -> bool:
        return not (self._wanted or self._running)

    async def end(self, *, keep: bool) -> None:
        self.direct(pb.Directives(full=True))
        if self._running:
            await asyncio.wait([task for _, task in self._running.values()], timeout=STOP_SECONDS)

    async def _run(self, channel: OwnedChannel) -> str:
        try:
            await self._consume(channel)
        except ChannelLost as error:
            return str(error)
        except Exception as error:
            log.exception("the consumer of %s failed", channel.name)
            return f"the consumer raised {error!r}"
        return "the consumer returned"

    def _ended(self, name: str) -> None:
        channel, task = self._running.pop(name)
        channel._lost = channel._lost or ("cancelled" if task.cancelled() else task.result())
        log.info("stopped %s under term %d: %s", name, channel.term, channel._lost)
        self._answer(name, channel.term, pb.ACK_RESULT_FAILED_STOPPED, channel._lost)
        self.reconcile(name)  # which answers a release with OK instead

    def _cancel(self, name: str, why: str) -> None:
        channel, task = self._running[name]
        channel._lost = channel._lost or why
        if not task.cancelling():
            task.cancel()

    def _answer(self, name: str, term: int, result: pb.AckResult, why: str = "") -> None:
        if (want := self._wanted.get(name)) and want.term == term:
            ack = pb.Ack(channel=name, term=term, op=want.op, result=result, reason=shortened(why))
            self._acks.give(name, ack)

    def _runs(self) -> list[pb.Running]:
        channels = (channel for channel, _ in self._running.values() if not channel._lost)
        return [pb.Running(channel=it.name, term=it.term) for it in channels]
