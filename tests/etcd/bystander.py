"""A modest client beside the heavy ones: it puts, renews a lease and watches its own key.

It has a process of its own, so that it never waits for their interpreter.
"""

import multiprocessing
import os
import threading
import time
from collections.abc import Callable
from multiprocessing.connection import Connection as Pipe
from typing import NamedTuple

from harness.checks import Failed
from wire import Connection, Stream

PAUSE = 0.02  # between two calls


class Waits(NamedTuple):
    """The longest ones."""

    put_ms: int
    renewal_ms: int
    faults: list[str]


class Repeated(threading.Thread):
    def __init__(self, call: Callable[[], None], faults: set[str]) -> None:
        super().__init__(daemon=True)
        self.call, self.faults, self.done = call, faults, threading.Event()
        self.longest = 0.0
        self.since: float | None = None
        call()
        self.start()

    def run(self) -> None:
        while not self.done.wait(PAUSE):
            self.since = begin = time.monotonic()
            try:
                self.call()
            except Failed as error:
                self.faults.add(str(error))
            self.longest, self.since = max(self.longest, time.monotonic() - begin), None

    def longest_ms(self) -> int:
        """A call that is still waiting counts too."""
        now = time.monotonic()
        return round(1000 * max(now - (self.since or now), self.longest))


class Client:
    def __init__(self, endpoint: str, faults: set[str]) -> None:
        self.connection, self.faults = Connection(endpoint, 120), faults
        self.key, self.written = f"bystander/{endpoint}".encode(), set[int]()
        self.lease = self.connection.call("LeaseGrant", TTL=15).ID
        self.keep_alive = Stream(self.connection, "LeaseKeepAlive")
        self.watch = Stream(self.connection, "Watch")
        self.watch.send(create_request={"key": self.key})
        self.watch.receive()
        self.puts, self.renewals = Repeated(self.put, faults), Repeated(self.renew, faults)

    def put(self) -> None:
        self.written.add(self.connection.call("Put", key=self.key).header.revision)

    def renew(self) -> None:
        self.keep_alive.send(ID=self.lease)
        if self.keep_alive.receive().TTL <= 0:
            raise Failed("its lease is gone")

    def finish(self) -> None:
        for repeated in (self.puts, self.renewals):
            repeated.done.set()
            repeated.join()
        try:
            self.put()  # the watch must have outlived the load
            while self.written:
                answer = self.watch.receive()
                if answer.canceled:
                    raise Failed("its watch was cancelled")
                self.written -= {event.kv.mod_revision for event in answer.events}
        except Failed as error:
            self.faults.add(str(error))


def stand_by(endpoints: list[str], pipe: Pipe) -> None:
    faults = set[str]()
    clients = [Client(endpoint, faults) for endpoint in endpoints]
    pipe.send("ready")
    if pipe.recv():
        for client in clients:
            client.finish()
    put_ms = max(client.puts.longest_ms() for client in clients)
    pipe.send(Waits(put_ms, max(it.renewals.longest_ms() for it in clients), sorted(faults)))
    os._exit(0)


class Bystander:
    def __init__(self, endpoints: list[str]) -> None:
        context = multiprocessing.get_context("spawn")
        self.pipe, theirs = context.Pipe()
        self.process = context.Process(target=stand_by, args=(endpoints, theirs))
        self.process.start()
        theirs.close()
        self.pipe.recv()

    def stop(self, finish: bool) -> Waits:
        """`finish` waits for its calls and events."""
        self.pipe.send(finish)
        waits: Waits = self.pipe.recv()
        self.process.join()
        return waits
