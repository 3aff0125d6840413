"""What etcd's Go client does for Milvus: it fails over between members and keeps leases alive."""

import random
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import closing

from harness.checks import Failed
from harness.groups import MEMBERS, Group
from wire import Connection, Message, Refused, Stream

PATIENCE = 1.5  # with one member; a paused one never says that it is


def is_outage(refused: Refused) -> bool:
    """The member is away or has no leader. Any other error is a finding."""
    return refused.status.code in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED")


class Client:
    """Shared by all roles, with the record of what they saw."""

    def __init__(self, group: Group) -> None:
        self.members = [Connection(group.endpoint(member), PATIENCE) for member in MEMBERS]
        self.renewing = [Connection(group.endpoint(member), PATIENCE) for member in MEMBERS]
        for connection in self.renewing:
            connection.metadata = [("hasleader", "true")]
        self.done, self.guard = threading.Event(), threading.RLock()
        self.counts, self.faults = Counter[str](), Counter[str]()
        self.leases, self.holders = dict[int, "Lease"](), dict[str, "Lease"]()

    def count(self, what: str) -> None:
        with self.guard:
            self.counts[what] += 1

    def fault(self, what: str) -> None:
        with self.guard:
            if not self.done.is_set():
                self.faults[what] += 1

    def repeat(self, work: Callable[[], None], until: threading.Event | None = None) -> None:
        """In a thread. Whatever it raises is a fault."""

        def loop() -> None:
            while not (until or self.done).wait(0.05) and not self.done.is_set():
                try:
                    work()
                except Exception as error:
                    self.fault(f"{type(error).__name__}: {error}")

        threading.Thread(target=loop, daemon=True).start()

    def call(self, method: str, **fields: object) -> Message:
        """Goes from member to member during an outage, so a write may be applied twice."""
        turn, deadline = random.randrange(3), time.monotonic() + 30
        while time.monotonic() < deadline:
            turn += 1
            try:
                return self.members[turn % 3].call(method, **fields)
            except Refused as refused:
                if not is_outage(refused):
                    raise
            self.count("calls that failed over")
            if self.done.wait(0.05):
                break
        raise Failed(f"no member answers {method}")

    def hold(self, lock: str, lease: Lease) -> None:
        with self.guard:
            if lock in self.holders and self.holders[lock].is_healthy():
                self.fault(f"two holders of {lock}")
            self.holders[lock] = lease
            self.count(f"holders of {lock}")


class Lease:
    """Healthy for its TTL from when the last acknowledged renewal was sent."""

    def __init__(self, client: Client, ttl: int) -> None:
        self.client, self.ended, self.released = client, threading.Event(), False
        self.until, self.turn = time.monotonic() + ttl, random.randrange(3)
        self.id = int(client.call("LeaseGrant", TTL=ttl).ID)
        client.leases[self.id] = self
        client.repeat(self.keep_alive, self.ended)

    def is_healthy(self) -> bool:
        return not self.released and time.monotonic() < self.until

    def gone(self, says: str) -> None:
        if self.is_healthy():
            self.client.fault(f"a healthy lease is gone, says {says}")
        elif not self.ended.is_set():
            self.client.fault("a lease could not be renewed for its whole TTL")
            self.ended.set()

    def keep_alive(self) -> None:
        """Streams are short and renewals frequent, so that every fault meets some."""
        self.turn += 1
        client = self.client
        try:
            if client.members[self.turn % 3].call("LeaseTimeToLive", ID=self.id).TTL <= 0:
                self.gone("LeaseTimeToLive")
            client.count("LeaseTimeToLive")
            with closing(Stream(client.renewing[self.turn % 3], "LeaseKeepAlive")) as stream:
                for _ in range(4):
                    self.renew(stream)
                    if self.ended.wait(0.5):
                        break
        except Refused as refused:
            if not is_outage(refused):
                raise
            client.count("renewals that failed over")

    def renew(self, stream: Stream) -> None:
        sent = time.monotonic()
        stream.send(ID=self.id)
        if (ttl := stream.receive().TTL) <= 0:
            self.gone("LeaseKeepAlive")
        else:
            self.until = sent + ttl
            self.client.count("renewals")

    def release(self) -> None:
        """From here on its owner claims nothing."""
        self.ended.set()
        self.released = True

    def close(self) -> None:
        if self.ended.is_set() and not self.released:
            return  # it is left to expire
        self.release()
        try:
            self.client.call("LeaseRevoke", ID=self.id)
        except Refused as refused:
            if refused.status.code != "NOT_FOUND":  # by an attempt whose answer was lost
                raise
