"""A connection to one member, without the retries and the failover of a client library."""

import queue
import threading
from typing import Any, NamedTuple

import grpc

from harness.checks import Failed
from harness.etcd_client import OPTIONS, after, rpc

Message = Any
Fields = dict[str, Any]
METHODS = {
    method.name: method
    for service in rpc.DESCRIPTOR.services_by_name.values()
    for method in service.methods
}
OWN_CONNECTION = [
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),
    ("grpc.max_receive_message_length", 2**31 - 1),  # as in etcd's Go client
    ("grpc.min_reconnect_backoff_ms", 60_000),  # in truth how long connecting may take
]


class Status(NamedTuple):
    """How a call or a stream ended."""

    code: str
    text: str

    @staticmethod
    def of(error: grpc.RpcError) -> Status:
        return Status(error.code().name, error.details())


class Refused(Failed):
    """A call ended with an error."""

    def __init__(self, method: str, status: Status) -> None:
        super().__init__(f"{method}: {status.code}: {status.text}")
        self.status = status


def path(method: str) -> str:
    return f"/{METHODS[method].containing_service.full_name}/{method}"


def request(method: str, **fields: object) -> Message:
    return getattr(rpc, METHODS[method].input_type.name)(**fields)


def decode(method: str, answer: bytes) -> Message:
    return getattr(rpc, METHODS[method].output_type.name).FromString(answer)


def prefix(key: bytes) -> Fields:
    return {"key": key, "range_end": after(key)}


def put(key: bytes, value: bytes = b"", **fields: object) -> Fields:
    """A step of a transaction, like the next three."""
    return {"request_put": {"key": key, "value": value, **fields}}


def get(key: bytes, **fields: object) -> Fields:
    return {"request_range": {"key": key, **fields}}


def delete(key: bytes, **fields: object) -> Fields:
    return {"request_delete_range": {"key": key, **fields}}


def nested(*steps: Fields) -> Fields:
    return {"request_txn": {"success": steps}}


class Connection:
    def __init__(self, endpoint: str, timeout: float = 30, *options: tuple[str, int]) -> None:
        merged = dict([*OPTIONS, *OWN_CONNECTION, *options])
        self.channel = grpc.insecure_channel(endpoint, list(merged.items()))
        self.timeout = timeout
        self.metadata = list[tuple[str, str]]()

    def raw(self, method: str, body: bytes) -> bytes:
        """Neither encodes nor decodes. A stream of one message each way looks just the same."""
        call = self.channel.unary_unary(path(method))
        try:
            answer: bytes = call(body, timeout=self.timeout, metadata=self.metadata)
        except grpc.RpcError as error:
            raise Refused(method, Status.of(error)) from None
        return answer

    def call(self, method: str, **fields: object) -> Message:
        return decode(method, self.raw(method, request(method, **fields).SerializeToString()))

    def revision(self) -> int:
        """By a linearizable read: after it, this member has all that was acknowledged."""
        return int(self.call("Range", key=b"no such key").header.revision)

    def close(self) -> None:
        self.channel.close()


class Stream:
    """Watches or renewals. A thread reads all that comes, unless `reading` is false."""

    def __init__(self, connection: Connection, method: str, reading: bool = True) -> None:
        self.connection, self.method = connection, method
        self.requests = queue.SimpleQueue[bytes | None]()
        self.answers = queue.SimpleQueue[bytes | Status]()
        start = connection.channel.stream_stream(path(method))
        self.call = start(iter(self.requests.get, None), metadata=connection.metadata)
        if reading:
            threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        try:
            for answer in self.call:
                self.answers.put(answer)
            self.answers.put(Status("OK", "the stream ended"))
        except grpc.RpcError as error:
            self.answers.put(Status.of(error))

    def send(self, **fields: object) -> None:
        self.requests.put(request(self.method, **fields).SerializeToString())

    def poll(self, seconds: float) -> Message | None:
        try:
            answer = self.answers.get(timeout=seconds)
        except queue.Empty:
            return None
        if isinstance(answer, Status):
            self.answers.put(answer)
            raise Refused(self.method, answer)
        return decode(self.method, answer)

    def receive(self) -> Message:
        answer = self.poll(self.connection.timeout)
        if answer is None:
            raise Refused(self.method, Status("DEADLINE_EXCEEDED", "the stream is silent"))
        return answer

    def half_close(self) -> None:
        self.requests.put(None)

    def close(self) -> None:
        self.call.cancel()
        self.half_close()
