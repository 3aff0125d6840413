"""One stream of a session."""

import asyncio
import contextlib

import grpc

from ._errors import Unavailable
from ._transport import method_of
from .v1 import node_pb2 as pb


class Stream:
    def __init__(self, channel: grpc.aio.Channel) -> None:
        self.outbox: asyncio.Queue[bytes] = asyncio.Queue()
        self.unconfirmed: dict[int, float] = {}  # when each report was sent
        self.unanswered = 0  # the last report, until it is recorded
        self.pieces = pb.Directives()
        self.has_directives = False
        method: grpc.aio.StreamStreamMultiCallable[bytes, bytes]
        method = channel.stream_stream(method_of(pb.SessionRequest)[0])
        self._call = method()
        self._writing = asyncio.create_task(self._write())
        self.reading = asyncio.create_task(self._call.read())

    def take(self) -> pb.SessionResponse:
        data = self.reading.result()
        if not isinstance(data, bytes):
            raise Unavailable("the coordinator closed the stream", "UNREACHABLE")
        self.reading = asyncio.create_task(self._call.read())
        return pb.SessionResponse.FromString(data)

    def close(self) -> None:
        self.reading.cancel()
        self._writing.cancel()
        self._call.cancel()

    async def _write(self) -> None:
        with contextlib.suppress(grpc.RpcError, asyncio.InvalidStateError):  # the read says why
            while True:
                await self._call.write(await self.outbox.get())


def lifetime(granted: pb.Registered) -> float:
    """For how many seconds after it was sent a confirmed report lets a worker go on."""
    return (granted.ttl_ms - granted.margin_ms) / 1000
