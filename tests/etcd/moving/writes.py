"""Drawn writes to etcd, which go on while it is frozen, stopped or killed."""

import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Self

from filling import key
from harness.waiting import wait_for
from wire import Connection, Fields, Refused, delete, nested, put

KINDS = {"Put": 40, "Txn": 30, "DeleteRange": 12, "LeaseGrant": 9, "LeaseRevoke": 6, "Compact": 3}


class Writes:
    """`with` begins and ends. No lease expires during a test, so stores can be compared at rest."""

    def __init__(
        self, endpoint: str, seed: int, keys: int, history: int = 1000, pause: float = 0.01
    ) -> None:
        self.connection, self.random = Connection(endpoint, 10), random.Random(seed)
        self.keys, self.history, self.pause = keys, history, pause
        self.leases, self.done = [0], Counter[str]()
        self.revision = 0  # the highest that was acknowledged
        self.lock, self.ended, self.pool = threading.Lock(), threading.Event(), ThreadPoolExecutor()

    def record(self, name: bytes) -> Fields:
        size = self.random.choice([0, 1, 30, 300, 300, 9000])
        lease = self.random.choice([0, self.random.choice(self.leases)])
        return {"key": name, "value": self.random.randbytes(size), "lease": lease}

    def transaction(self) -> Fields:
        """It changes no key twice: etcd cannot compact at such a revision."""
        names = [key(it) for it in self.random.sample(range(self.keys), self.random.randint(2, 9))]
        steps = [
            put(**self.record(it)) if self.random.random() < 0.7 else delete(it) for it in names
        ]
        compare = {"key": names[0], "target": "VERSION", "result": "GREATER", "version": 0}
        return {"compare": [compare], "success": steps, "failure": [nested(*steps[1:])]}

    def draw(self, kind: str) -> Fields:
        number = self.random.randrange(self.keys)
        match kind:
            case "Put":
                name = key(number) + self.random.choice([b"", b"", b"\0", b"/\xff"])
                if self.random.random() < 0.1:
                    return {"key": name, "ignore_value": True, "lease": self.leases[-1]}
                return self.record(name) | {"ignore_lease": self.random.random() < 0.1}
            case "Txn":
                return self.transaction()
            case "DeleteRange":
                return {"key": key(number), "range_end": key(number + self.random.randint(1, 5))}
            case "LeaseGrant":
                self.leases.append(self.random.getrandbits(63))
                return {"ID": self.leases[-1], "TTL": self.random.randint(3600, 100_000)}
            case "LeaseRevoke":
                at = self.random.randrange(len(self.leases))
                return {"ID": self.leases.pop(at) if at else 1}
        return {"revision": max(1, self.revision - self.history)}

    def write(self) -> None:
        while not self.ended.wait(self.pause):
            with self.lock:
                (kind,) = self.random.choices(list(KINDS), list(KINDS.values()))
                fields = self.draw(kind)
            try:
                answer = self.connection.call(kind, **fields)
            except Refused:  # also on purpose: writes that fail are in etcd's log too
                self.ended.wait(0.005)
                continue
            with self.lock:
                self.done[kind] += 1
                self.revision = max(self.revision, answer.header.revision)

    def more(self, count: int) -> None:
        """Waits until so many more revisions are acknowledged."""
        wait_for("etcd to take a write", 60, lambda: self.revision)
        wanted = self.revision + count
        wait_for("etcd to take writes", 60, lambda: self.revision >= wanted)

    def __enter__(self) -> Self:
        self.writers = [self.pool.submit(self.write) for _ in range(3)]
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        for writer in self.writers:
            writer.result()
        self.pool.shutdown()
        self.connection.close()
