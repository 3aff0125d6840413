"""A query node on plain gRPC that does what the protocol page of release 0.1.2 asks, and no more.

It fetches a view when its channel arrives and at each notice, acknowledges views separately, and
repeats every other acknowledgement unchanged until its verdict. Do not teach it anything newer: it
stands for the workers that were written then.
"""

import asyncio
import contextlib
import itertools
import logging
import os
import secrets
import time
from collections.abc import Coroutine
from typing import Any

import grpc
from quorate import Segment
from quorate.v1 import collection_pb2, common_pb2
from quorate.v1 import node_pb2 as pb

from rigged import note
from shelf import Key, Plan, Shelf, command_line
from vectordb.store import Store

log = logging.getLogger("plain")
Call = grpc.aio.StreamStreamCall[pb.SessionRequest, pb.SessionResponse]


class Over(Exception):
    """The session has ended, not only its stream."""


class Items:
    """The directives of one session, and what is to be said about them."""

    def __init__(self, shelf: Shelf, members: list[grpc.aio.Channel]) -> None:
        self.shelf, self.members = shelf, members
        self.wanted: dict[Key, pb.ItemDirective] = {}
        self.obeying: dict[Key, asyncio.Task[None]] = {}
        self.following: dict[Key, asyncio.Task[None]] = {}
        self.noticed: dict[Key, int] = {}
        self.acks: dict[Key, pb.ItemAck] = {}
        self.views: dict[Key, int] = {}
        self.views_due: set[Key] = set()
        self.has_news = asyncio.Event()

    def direct(self, directives: pb.Directives) -> None:
        put = {key_of(it.key): it for it in directives.items}
        gone = self.wanted.keys() - put if directives.full else map(key_of, directives.items_gone)
        for key in gone:
            self.wanted.pop(key, None)
            self.start(key, self.release(key))
        for key, new in put.items():
            old, self.wanted[key] = self.wanted.get(key), new
            if not old or (old.epoch, old.release) != (new.epoch, new.release):
                self.start(key, self.obey(key, new, directives.to_revision))
            elif not new.release and segment_of(old) != segment_of(new):
                note("changed", key[1])
        for notice in directives.views:
            key = notice.replica_id, notice.channel
            self.noticed[key] = notice.revision
            if key in self.shelf.shards and key not in self.following:
                self.following[key] = asyncio.create_task(self.follow(key))

    def start(self, key: Key, work: Coroutine[Any, Any, None]) -> None:
        self.acks.pop(key, None)
        if key in self.obeying:
            self.obeying[key].cancel()
        self.obeying[key] = asyncio.create_task(work)

    async def obey(self, key: Key, directive: pb.ItemDirective, revision: int) -> None:
        ack = pb.ItemAck(key=directive.key, epoch=directive.epoch, result=pb.ITEM_RESULT_LOADED)
        try:
            if directive.release:
                await self.release(key)
                ack.result = pb.ITEM_RESULT_RELEASED
            elif directive.key.channel:
                self.shelf.lead(key, directive.collection_id)
                self.noticed[key] = max(self.noticed.get(key, 0), revision)
                if key not in self.following:
                    self.following[key] = asyncio.create_task(self.follow(key))
                await asyncio.shield(self.following[key])
                ack.view_revision = self.views[key]
            else:
                await self.shelf.load(key[0], segment_of(directive))
        except FileNotFoundError:
            ack.result = pb.ITEM_RESULT_MISSING
        except (RuntimeError, OSError) as error:
            ack.result, ack.reason = pb.ITEM_RESULT_FAILED, str(error)[:200]
        self.acks[key] = ack
        self.has_news.set()

    async def release(self, key: Key) -> None:
        if key in self.following:
            self.following.pop(key).cancel()
        self.noticed.pop(key, None)
        self.views.pop(key, None)
        await self.shelf.release(key)

    async def follow(self, key: Key) -> None:
        while self.views.get(key, -1) < self.noticed[key]:
            view = await self.fetch(key)
            await self.shelf.show(key, plan_of(view))
            self.views[key] = view.revision
            self.views_due.add(key)
            self.has_news.set()
        del self.following[key]

    async def fetch(self, key: Key) -> collection_pb2.GetShardViewResponse:
        request = collection_pb2.GetShardViewRequest(replica_id=key[0], channel=str(key[1]))
        members = itertools.cycle(self.members)
        while True:
            request.read.min_revision = self.noticed[key]
            call = next(members).unary_unary(
                "/quorate.v1.CollectionService/GetShardView",
                collection_pb2.GetShardViewRequest.SerializeToString,
                collection_pb2.GetShardViewResponse.FromString,
            )
            with contextlib.suppress(grpc.aio.AioRpcError):
                return await call(request, timeout=2)
            await asyncio.sleep(0.1)

    def report(self, report: pb.Report) -> None:
        self.has_news.clear()
        report.item_acks.extend(self.acks.values())
        for key in self.views_due & self.views.keys():
            report.view_acks.add(replica_id=key[0], channel=str(key[1]), revision=self.views[key])
        self.views_due.clear()

    def settle(self, verdict: pb.ItemVerdict, sent: pb.Report) -> None:
        ack = self.acks.get(key_of(verdict.key))
        if verdict.verdict and ack and ack in sent.item_acks:
            del self.acks[key_of(verdict.key)]

    def stop(self) -> None:
        for task in (*self.obeying.values(), *self.following.values()):
            task.cancel()
        self.shelf.clear()


class Node:
    def __init__(self, name: str, zone: str, store: Store) -> None:
        self.who = pb.Register(name=name, role=common_pb2.ROLE_QUERY, labels={"zone": zone})
        self.shelf = Shelf(store, lambda: time.monotonic() < self.lease_until)
        addresses = os.environ["QUORATE_COORDINATORS"].split(",")
        options = [("grpc.max_reconnect_backoff_ms", 1000)]
        self.members = [grpc.aio.insecure_channel(it, options) for it in addresses]
        self.granted = pb.Registered()
        self.lease_until, self.leader_term, self.seq = 0.0, 0, 0
        self.sent: dict[int, tuple[float, pb.Report]] = {}

    async def run(self) -> None:
        self.who.address = await self.shelf.listen()
        while True:
            self.who.incarnation = secrets.token_hex(16)
            self.granted, self.leader_term = pb.Registered(), 0
            self.items = Items(self.shelf, self.members)
            try:
                async with asyncio.timeout(None) as self.lease:
                    await self.keep_session()
            except (Over, TimeoutError) as over:
                log.warning("the session is over: %r", over)
            self.lease_until = 0.0
            self.items.stop()

    async def keep_session(self) -> None:
        for member in itertools.cycle(self.members):
            session: grpc.aio.StreamStreamMultiCallable[pb.SessionRequest, pb.SessionResponse]
            session = member.stream_stream(
                "/quorate.v1.NodeService/Session",
                pb.SessionRequest.SerializeToString,
                pb.SessionResponse.FromString,
            )
            call = session()
            try:
                await self.register(call)
                await self.serve(call)
            except (grpc.aio.AioRpcError, ConnectionError, TimeoutError) as error:
                if b"STALE_NODE" in repr(error).encode():
                    raise Over("the group knows it no more") from None
            finally:
                call.cancel()
            await asyncio.sleep(0.1)

    async def register(self, call: Call) -> None:
        sent_at = time.monotonic()
        async with asyncio.timeout(3):
            with contextlib.suppress(asyncio.InvalidStateError):  # the read says why
                await call.write(pb.SessionRequest(register=self.who))
            answer = await self.read(call)
        is_new = not self.granted.node_id
        if not is_new and answer.registered.node_epoch != self.granted.node_epoch:
            raise Over("it got another session")
        self.granted, self.sent = answer.registered, {}
        self.who.cluster_id, self.who.generation = answer.cluster_id, answer.revision >> 48
        self.items.views_due.update(self.items.views)
        if is_new:
            log.info("%s is registered as node %d", self.who.name, self.granted.node_id)
            self.extend(sent_at)

    async def serve(self, call: Call) -> None:
        reporting, pieces = asyncio.create_task(self.keep_reporting(call)), pb.Directives()
        try:
            while True:
                async with asyncio.timeout(2 * self.granted.renew_every_ms / 1000):
                    message = await self.read(call)
                if message.heard.seq in self.sent:
                    self.extend(self.sent[message.heard.seq][0])
                if message.HasField("renewed") and message.seq in self.sent:
                    sent_at, report = self.sent.pop(message.seq)
                    self.extend(sent_at)
                    for verdict in message.renewed.items:
                        self.items.settle(verdict, report)
                pieces.MergeFrom(message.directives)
                if pieces.last_chunk:
                    self.items.direct(pieces)
                    pieces = pb.Directives()
        finally:
            reporting.cancel()

    async def keep_reporting(self, call: Call) -> None:
        with contextlib.suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):
            while True:
                memory, self.seq = self.shelf.engine.memory(), self.seq + 1
                report = pb.Report(node_id=self.granted.node_id, node_epoch=self.granted.node_epoch)
                report.memory_bytes, report.used_bytes = memory.total_bytes, memory.used_bytes
                report.cpus = os.cpu_count() or 0
                self.items.report(report)
                self.sent[self.seq] = time.monotonic(), report
                await call.write(pb.SessionRequest(seq=self.seq, report=report))
                await asyncio.sleep(0.05)  # so that one report carries several answers
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(self.granted.renew_every_ms / 1000 - 0.05):
                        await self.items.has_news.wait()

    async def read(self, call: Call) -> pb.SessionResponse:
        message = await call.read()
        if not isinstance(message, pb.SessionResponse) or message.leader_term < self.leader_term:
            raise ConnectionError("the stream has ended, or comes from a deposed leader")
        self.leader_term = message.leader_term
        if message.HasField("fence"):
            raise Over(message.fence.reason)
        return message

    def extend(self, sent_at: float) -> None:
        lifetime = (self.granted.ttl_ms - self.granted.margin_ms) / 1000
        self.lease_until = max(self.lease_until, sent_at + lifetime)
        self.lease.reschedule(self.lease_until)


def key_of(key: pb.ItemKey) -> Key:
    return key.replica_id, key.channel or key.segment_id


def segment_of(directive: pb.ItemDirective) -> Segment:
    same = ("collection_id", "partition_id", "channel", "rows", "metadata", "level_zero", "indexed")
    return Segment(
        segment_id=directive.key.segment_id,
        memory_bytes=directive.bytes,
        field_ids=tuple(directive.field_ids),
        **{it: getattr(directive, it) for it in same},
    )


def plan_of(view: collection_pb2.GetShardViewResponse) -> Plan | None:
    if view.missing or not view.target_version:
        return None
    plan, addresses = Plan(view.position, [], {}), {it.node_id: it.address for it in view.nodes}
    for route in (it for it in view.routes if not it.next_only):
        if route.level_zero:
            plan.deletions.append(route.segment_id)
        else:
            plan.sealed.setdefault(addresses[route.node_id], []).append(route.segment_id)
    return plan


async def main() -> None:
    options = command_line()
    await Node(options.name, options.zone, Store(options.store)).run()


if __name__ == "__main__":
    asyncio.run(main())
