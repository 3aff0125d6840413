"""A relay that let everything through would make the tests of faults pass for nothing."""

import socket
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager

import pytest

from harness.relay import HttpRelay, Relay


@contextmanager
def linked(kind: type[Relay] = Relay) -> Iterator[tuple[socket.socket, Relay, socket.socket]]:
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        closing(kind(f"127.0.0.1:{listener.getsockname()[1]}")) as relay,
        socket.create_connection(("127.0.0.1", relay.port), 30) as client,
        listener.accept()[0] as server,
    ):
        server.settimeout(30)
        yield client, relay, server


def test_a_delay_applies_in_each_direction() -> None:
    with linked() as (client, relay, server):
        relay.delay_seconds, begin = 0.1, time.monotonic()
        client.sendall(b"x")
        server.sendall(server.recv(1))
        assert client.recv(1) == b"x"
        assert time.monotonic() - begin >= 0.2


def test_a_silent_relay_passes_nothing_on() -> None:
    with linked() as (client, relay, server):
        relay.is_silent = True
        client.sendall(b"x")
        client.shutdown(socket.SHUT_WR)
        assert server.recv(1) == b""


def test_answers_stall_beyond_the_allowance() -> None:
    with linked() as (client, relay, server):
        relay.allowance = 0
        server.sendall(b"x")
        assert relay.stalled.wait(30)
        client.setblocking(False)
        with pytest.raises(BlockingIOError):
            client.recv(1)
        relay.released.set()
        client.settimeout(30)
        assert client.recv(1) == b"x"


def test_a_cut_ends_open_and_new_connections() -> None:
    with linked() as (client, relay, server):
        client.sendall(b"x")
        assert server.recv(1) == b"x"
        relay.cut()
        assert client.recv(1) == server.recv(1) == b""
        with socket.create_connection(("127.0.0.1", relay.port), 30) as later:
            assert later.recv(1) == b""


def test_http_requests_are_noted() -> None:
    with linked(HttpRelay) as (client, relay, server):
        client.sendall(b"GET /backups?list HTTP/1.1\r\n\r\n")
        assert server.recv(3) == b"GET"
        assert isinstance(relay, HttpRelay) and relay.requests == ["GET /backups?list"]
