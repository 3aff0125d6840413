"""Calls of etcd's API that etcdctl cannot make, written in protobuf's text format."""

import threading
import time
from collections.abc import Iterator
from typing import Any

import grpc
from google.protobuf import json_format, message_factory, text_format

from harness.etcd_client import Client, rpc

QUIET = 0.3  # a stream that says nothing for so long has said all
TIMEOUT = 10


def call(client: Client, method: str, requests: list[str]) -> Iterator[dict[str, Any] | str]:
    """The answers to a method such as `KV/Range`, or one line about the refusal."""
    service, _, name = method.partition("/")
    described = rpc.DESCRIPTOR.services_by_name[service].methods_by_name[name]
    kind = message_factory.GetMessageClass(described.input_type)
    answer = message_factory.GetMessageClass(described.output_type)
    messages = [text_format.Parse(request, kind()) for request in requests]
    ways = {
        "request_serializer": kind.SerializeToString,
        "response_deserializer": answer.FromString,
    }
    path = f"/etcdserverpb.{method}"
    try:
        if described.client_streaming:
            stream = client.channel.stream_stream(path, **ways)(spoken(messages), timeout=TIMEOUT)
            answers = list(heard(stream, QUIET * len(messages)))
        else:
            answers = [client.channel.unary_unary(path, **ways)(messages[0], timeout=TIMEOUT)]
        for message in answers:
            yield json_format.MessageToDict(message, preserving_proto_field_name=True)
    except grpc.RpcError as error:
        yield f"{error.code().name}: {error.details()}"


def spoken(messages: list[Any]) -> Iterator[Any]:
    """One after the other, each with time for its answers."""
    for message in messages:
        yield message
        time.sleep(QUIET)
    time.sleep(TIMEOUT)


def heard(stream: Any, seconds: float) -> Iterator[Any]:  # noqa: ANN401
    """What comes in this time; the stream is ended then."""
    timer = threading.Timer(seconds + QUIET, stream.cancel)
    timer.start()
    try:
        yield from stream
    except grpc.RpcError as error:
        if error.code() is not grpc.StatusCode.CANCELLED:
            raise
    finally:
        timer.cancel()
