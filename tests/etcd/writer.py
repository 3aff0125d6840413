"""Finds out when a group takes writes."""

import itertools
import threading
import time
from collections.abc import Iterable
from functools import partial

import grpc

from harness.etcd_client import Client
from harness.groups import Group
from wire import path, request

EVERY_S, TIMEOUT_S = 0.1, 10


class Writer:
    """Sends a write to each member in turn, without waiting for the previous one: a call that is
    stuck at a former leader must not hide that there is a new one."""

    def __init__(self, group: Group, members: Iterable[int], method: str, **fields: object) -> None:
        self.channels = [Client(group.endpoint(it), group.identity).channel for it in members]
        self.path, self.body = path(method), request(method, **fields).SerializeToString()
        self.successes = list[tuple[float, float]]()  # when sent, and when acknowledged
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        calls = []  # gRPC cancels a call that nobody holds
        for channel in itertools.cycle(self.channels):
            done = partial(self.record, time.monotonic())
            calls.append(channel.unary_unary(self.path).future(self.body, timeout=TIMEOUT_S))
            calls[-1].add_done_callback(done)
            if self.over.wait(EVERY_S):
                return

    def record(self, sent: float, call: grpc.Future) -> None:
        if call.code() == grpc.StatusCode.OK:
            self.successes.append((sent, time.monotonic()))

    def first_after(self, moment: float) -> float | None:
        """When the first write was acknowledged that had been sent after this moment."""
        return min((end for sent, end in self.successes if sent >= moment), default=None)

    def close(self) -> None:
        self.over.set()
        self.thread.join()
        for channel in self.channels:
            channel.close()
