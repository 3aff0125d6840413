"""A stream with several watches that goes on at another member when its own is gone."""

import queue
import threading
import time
from collections.abc import Iterator
from typing import Any

import grpc

from harness.etcd_client import Client, after, rpc


class Watcher(threading.Thread):
    """`events` has what each watch was told, by its prefix: when, and what."""

    def __init__(self, endpoints: list[str], prefixes: list[bytes], revision: int) -> None:
        super().__init__(daemon=True)
        self.endpoints, self.prefixes = endpoints, prefixes
        self.next = dict.fromkeys(prefixes, revision)
        self.events: dict[bytes, list[tuple[float, Any]]] = {prefix: [] for prefix in prefixes}
        self.errors, self.ended, self.reopened = list[str](), False, -1
        self.call: Any = None

    def requests(self, stop: queue.Queue[None]) -> Iterator[object]:
        for number, prefix in enumerate(self.prefixes, 1):
            create = rpc.WatchCreateRequest(
                key=prefix,
                range_end=after(prefix),
                start_revision=self.next[prefix],
                watch_id=number,
            )
            yield rpc.WatchRequest(create_request=create)
        stop.get()

    def run(self) -> None:
        turn = 0
        while not self.ended:
            self.reopened += 1
            stop = queue.Queue[None]()
            client = Client(self.endpoints[turn % len(self.endpoints)])
            try:
                self.call = client.watches.Watch(self.requests(stop))
                for answer in self.call:
                    self.heard(answer)
            except grpc.RpcError:
                time.sleep(0.05)
            stop.put(None)
            client.channel.close()
            turn += 1

    def heard(self, answer: Any) -> None:  # noqa: ANN401
        now, prefix = time.monotonic(), self.prefixes[answer.watch_id - 1]
        if answer.canceled:
            self.errors.append(f"watch of {prefix!r} ended: {answer.cancel_reason}")
        for event in answer.events:
            if event.kv.mod_revision < self.next[prefix]:
                self.errors.append(f"{event.kv.key!r} at {event.kv.mod_revision} came again")
            self.events[prefix].append((now, event))
        if answer.events:
            self.next[prefix] = answer.events[-1].kv.mod_revision + 1

    def end(self) -> None:
        self.ended = True
        self.call.cancel()
        self.join(10)
