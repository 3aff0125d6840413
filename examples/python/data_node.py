"""A data node of Quorate on grpcio: registers, renews, watches, acknowledges, fences itself.

python data_node.py --coordinators 127.0.0.1:7420 --name py1
"""

import argparse
import asyncio
import secrets
import signal
import sys
import time

import grpc
from quorate.v1 import channel_pb2_grpc, common_pb2, node_pb2, node_pb2_grpc

from assignments import Assignments
from commits import claim_of, commit_all
from connection import open_channel, parse_arguments
from leader import Coordinators, described, reason_of

ANSWER_WITHIN = 2.0  # seconds for a registration, or to send anything
HOPELESS = ("INVALID_ARGUMENT", "UNAUTHENTICATED", "PERMISSION_DENIED")  # at any coordinator


class DataNode:
    def __init__(self, options):
        self.options, self.coordinators = options, Coordinators(options.coordinators)
        self.seq, self.stopping, self.goodbye = 0, False, False
        self.assignments, self.old_claims = Assignments(), []
        self.cluster_id, self.generation = "", 0  # only this group and its successors take it
        self.process, self.sessions = secrets.token_hex(16), 0
        self.begin_anew()

    def begin_anew(self):
        """A new session: another incarnation, and nothing runs."""
        self.sessions += 1
        self.incarnation = f"{self.process}#{self.sessions}"
        self.node: tuple[int, ...] = ()  # id and epoch, once it is registered
        self.fence_at, self.leader_term = 0.0, 0
        self.assignments.clear()
        if not self.generation:
            self.cluster_id = ""  # a group that was never restored may have been founded anew

    def may_commit(self):
        return time.monotonic() < self.fence_at

    def fence(self, why):
        stopped = len(self.assignments.running)
        self.old_claims = [
            (name, claim_of(self.node, run[0])) for name, run in self.assignments.running.items()
        ]
        print(f"fenced n{self.node[0]}, {stopped} stopped: {why}", flush=True)
        self.begin_anew()

    async def run(self):
        while not (self.goodbye or self.stopping and not self.node):
            try:
                address = self.coordinators.leader
                async with open_channel(grpc.aio, address, self.options) as channel:
                    await self.session(channel)
            except ConnectionError as error:
                await asyncio.sleep(self.coordinators.failed(error))
            except grpc.RpcError as error:
                if error.code().name in HOPELESS:
                    raise
                if reason_of(error)[0] == "STALE_NODE" and self.node:
                    self.fence("the session is over")
                else:
                    await asyncio.sleep(self.coordinators.failed(error))
            if self.node and not self.may_commit():
                self.fence("no renewal was acknowledged in time")

    async def session(self, channel):
        """One stream. Returns when the session is over, raises when only the stream is."""
        call = node_pb2_grpc.NodeServiceStub(channel).Session()
        self.sent: dict[int, float] = {}  # seq -> when it was sent
        self.registered = False
        self.assignments.pieces.clear()
        await self.send(
            call,
            register=node_pb2.Register(
                name=self.options.name,
                address=self.options.name,
                role=common_pb2.ROLE_DATA,
                incarnation=self.incarnation,
                cluster_id=self.cluster_id,
                generation=self.generation,
                running=self.assignments.runs(),
            ),
        )
        self.due = time.monotonic() + ANSWER_WITHIN
        reading, committing = asyncio.ensure_future(call.read()), None
        while True:
            wake_at = min(self.due, self.fence_at) if self.node else self.due
            await asyncio.wait({reading}, timeout=max(0, wake_at - time.monotonic()))
            # This process may have been stopped meanwhile: the clock comes first.
            if self.node and not self.may_commit():
                return
            if reading.done():
                message = reading.result()
                if message is grpc.aio.EOF or message.leader_term < self.leader_term:
                    raise ConnectionError("the stream ended, or a deposed leader speaks")
                if message.WhichOneof("body") == "fence":
                    if not self.goodbye:
                        self.fence(message.fence.reason)
                    return
                self.take(message)
                reading = asyncio.ensure_future(call.read())
            if time.monotonic() >= self.due and not self.goodbye:
                oldest = min(self.sent.values(), default=time.monotonic())
                if not self.registered or time.monotonic() > oldest + self.renew_every:
                    raise ConnectionError("no answer")
                self.due = time.monotonic() + self.renew_every
                await self.report(call)
                if committing is None or committing.done():
                    stub = channel_pb2_grpc.ChannelServiceStub(channel)
                    committing = asyncio.ensure_future(commit_all(self, stub))

    async def send(self, call, **body):
        self.seq += 1
        self.sent[self.seq] = time.monotonic()
        writing = call.write(node_pb2.SessionRequest(seq=self.seq, **body))
        try:
            # A coordinator that hangs takes the connection, and the first write waits for it.
            await asyncio.wait_for(writing, ANSWER_WITHIN)
        except TimeoutError:
            raise ConnectionError("no answer") from None

    async def report(self, call):
        who = {"node_id": self.node[0], "node_epoch": self.node[1]}
        if self.stopping and self.assignments.drained():
            self.goodbye = True
            await self.send(call, goodbye=node_pb2.Goodbye(**who))
            return
        await self.send(
            call,
            report=node_pb2.Report(
                **who,
                acks=self.assignments.acks.values(),
                running=self.assignments.runs(),
                running_complete=True,
                stopping=self.stopping,
            ),
        )

    def take(self, message):
        self.leader_term = message.leader_term
        body, sent_at = message.WhichOneof("body"), self.sent.pop(message.seq, None)
        if body == "registered":
            self.cluster_id = message.cluster_id
            self.generation = max(self.generation, message.revision >> 48)
            self.take_registered(message.registered, sent_at)
        elif body == "heard" and message.heard.seq in self.sent:
            # Counted from the moment of sending: the coordinator may count from then on.
            self.fence_at = max(self.fence_at, self.sent[message.heard.seq] + self.lifetime)
        elif body == "renewed" and sent_at is not None:
            self.fence_at = max(self.fence_at, sent_at + self.lifetime)
            for verdict in message.renewed.acks:
                self.assignments.settle(verdict)
        elif body == "directives":
            self.assignments.take(message.directives)
            self.due = 0.0 if self.assignments.acks else self.due

    def take_registered(self, answer, sent_at):
        self.coordinators.answered()
        node = (answer.node_id, answer.node_epoch)
        self.lifetime = (answer.ttl_ms - answer.margin_ms) / 1000
        self.renew_every, self.registered, self.due = answer.renew_every_ms / 1000, True, 0.0
        if not self.node:
            self.node, self.fence_at = node, sent_at + self.lifetime
            print(f"registered n{node[0]} epoch {node[1]}", flush=True)
        elif self.node != node:
            self.fence_at = 0.0  # what runs here belongs to a session that is over


async def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--name", required=True, help="stable and unique")
    node = DataNode(parse_arguments(parser))
    stop = asyncio.get_running_loop().add_signal_handler
    stop(signal.SIGTERM, setattr, node, "stopping", True)
    await node.run()
    print("left", flush=True)


if __name__ == "__main__":
    try:
        asyncio.run(main())
    except grpc.RpcError as error:
        sys.exit(described(error))
