"""A client of etcd whose every prefix of writes is known, and can be told from all other states."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import grpc

from harness.checks import require
from harness.etcd_client import Client, rpc
from harness.waiting import wait_for

PREFIX, COUNT = b"ledger/", b"ledger/count"
PASSING = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)


def key(number: int) -> bytes:
    return b"%s%d" % (PREFIX, number)


def value(number: int) -> bytes:
    return b"%09d " % number * 20


def keys_after(count: int) -> dict[bytes, bytes]:
    """Write N puts key N and the count, and every third deletes the key before."""
    kept = (it for it in range(1, count + 1) if it % 3 != 2 or it == count)
    return {key(it): value(it) for it in kept} | {COUNT: b"%d" % count}


class Ledger:
    """While it writes nobody else does, so write N has the revision `base` + N."""

    def __init__(self, endpoints: str) -> None:
        self.endpoints, self.client = endpoints, Client.connected(endpoints)
        begun = self.client.keys.Put(rpc.PutRequest(key=COUNT, value=b"0"), timeout=30)
        self.base: int = begun.header.revision
        self.acknowledged_ms = list[float]()
        self.errors, self.longest_seconds = 0, 0.0

    @property
    def count(self) -> int:
        return len(self.acknowledged_ms)

    def write(self) -> None:
        """It counts once, however often it is sent."""
        number, began = self.count + 1, time.monotonic()
        request = rpc.TxnRequest()
        request.compare.add(key=COUNT, target="VALUE", value=b"%d" % (number - 1))
        request.success.add(request_put={"key": COUNT, "value": b"%d" % number})
        request.success.add(request_put={"key": key(number), "value": value(number)})
        if number % 3 == 0:
            request.success.add(request_delete_range={"key": key(number - 1)})

        def send() -> int | None:
            try:
                return int(self.client.keys.Txn(request, timeout=5).header.revision)
            except grpc.RpcError as error:
                require(error.code() in PASSING, f"write {number}: {error.details()}")
                self.errors += 1
                return None

        revision = wait_for(f"write {number}", 30, send)
        require(revision == self.base + number, f"write {number} has the revision {revision}")
        self.acknowledged_ms.append(time.time() * 1000)
        self.longest_seconds = max(self.longest_seconds, time.monotonic() - began)

    @contextmanager
    def writing(self) -> Iterator[None]:
        ended = threading.Event()

        def go_on() -> None:
            while not ended.wait(0.02):
                self.write()

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(go_on)
            try:
                yield
            finally:
                ended.set()
                writer.result()

    def more(self, count: int) -> None:
        wanted = self.count + count
        wait_for(f"{count} more writes", 120, lambda: self.count >= wanted)

    def holds(self, count: int) -> None:
        """The group has exactly the first so many writes."""
        self.client = Client.connected(self.endpoints)
        found = self.client.prefix(PREFIX)
        require(count <= self.count, f"{count} of {self.count} writes are said to be there")
        require(found == keys_after(count), f"not the keys of write {count}: {found.get(COUNT)!r}")
