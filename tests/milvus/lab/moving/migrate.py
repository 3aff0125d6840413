"""A running Milvus moves from three members of etcd to three of Quorate, and back."""

import shutil
import time
from functools import partial
from pathlib import Path

from harness.checks import require
from harness.command_line import Typed
from harness.etcd_client import Client, after, rpc
from harness.etcd_server import Source, save
from harness.groups import Group, Quorate
from harness.processes import Processes
from harness.relay import Relay
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from lab import story
from lab.internal import SESSIONS
from lab.milvus import BRISK, Separate, Standalone
from lab.moving.traffic import Traffic

PAUSE = 5.0  # seconds without a write, on the way in
ROWS = 200


def sessions(client: Client) -> set[tuple[bytes, int, int]]:
    """A role that registered again would have another revision and lease."""
    request = rpc.RangeRequest(key=SESSIONS.encode(), range_end=after(SESSIONS.encode()))
    listed = client.keys.Range(request, timeout=10).kvs
    return {(it.key, it.create_revision, it.lease) for it in listed if it.lease}


class Migration:
    def __init__(
        self, processes: Processes, data: Path, separate: bool, found: dict[str, object]
    ) -> None:
        self.found, self.file = found, data / "snapshot.db"
        self.etcd = Source(processes, data / "etcd", 3)
        self.group = Quorate(processes, data / "group", False)
        self.etcd.start()
        self.address = Relay(self.etcd.endpoints)
        self.milvus = (Separate if separate else Standalone)(processes, data / "milvus", self.etcd)
        self.milvus.settings |= BRISK | {"ETCD_ENDPOINTS": self.address.endpoint}
        self.milvus.start()
        story.connect()
        self.traffic = Traffic(story.filled(ROWS))
        self.resting = story.filled(ROWS, "resting")
        self.sessions = sessions(Client(self.etcd.endpoints))
        self.clients = self.address.connections(self.etcd.endpoints)
        require(self.sessions, "Milvus has no sessions")

    def move_in(self, signal: str) -> None:
        source = ("--from", self.etcd.endpoints)
        Typed(self.group, "etcd", "import", *source, "--dry-run").succeeds()
        Typed(self.group, "etcd", "import", *source).succeeds()
        Typed(self.group, "etcd", "status").succeeds()
        self.address.targets = self.group.endpoints
        stop = ("--stop-command", self.etcd.stop_command(signal))
        switch = Typed(self.group, "etcd", "switch", *source, *stop)
        switch.says("the group is open")
        # An etcd that shuts down refuses new calls at once, but keeps its watches for 7 s.
        left = "Milvus' watches to leave etcd, although the group is open"
        wait_for(left, 2, lambda: not self.address.connections(self.etcd.endpoints))
        switch.succeeds(r"all \d+ arrived")

    def move_back(self) -> None:
        Typed(self.group, "etcd", "freeze").succeeds()
        self.etcd.restore(save(self.group.endpoint(1), self.file))
        self.address.targets = self.etcd.endpoints
        for member in self.group.numbers:
            self.group.terminate(member)
        shutil.rmtree(self.group.data)

    def settled(self, store: Group, name: str) -> None:
        """Milvus has all it had, can load a new collection, and renews its leases here."""
        moved, client = time.monotonic(), Client(store.endpoints)
        # A data node of 2.3.5 drops a channel assigned before it renewed a compacted watch.
        connected = partial(self.address.connections, store.endpoints)
        wait_for("all roles to reconnect", 10, lambda: connected() >= self.clients)
        self.traffic.answered()
        older, self.resting = self.resting, story.filled(ROWS, name)
        for collection in (older, self.resting):
            require(story.count(collection) == ROWS, f"{collection.name} lacks rows")
        older.drop()
        self.traffic.collection.flush(timeout=60)
        self.traffic.check()

        def renewed(lease: int) -> bool:
            elapsed = time.monotonic() - moved
            left = client.leases.LeaseTimeToLive(rpc.LeaseTimeToLiveRequest(ID=lease), timeout=10)
            # A new leader of etcd adds its election timeout of a second.
            return bool(max(0, left.grantedTTL - elapsed + 1) < left.TTL)

        wait_for("renewals", 30, lambda: all(renewed(lease) for _, _, lease in self.sessions))
        require(sessions(client) == self.sessions, "Milvus' sessions changed")
        client.channel.close()
        self.milvus.check()
        store.check()

    def run(self, signal: str) -> None:
        self.group.start()
        with self.traffic.running(self.found):
            begin = time.monotonic()
            self.move_in(signal)
            self.settled(self.group, "moved_in")
            self.found["longest pause on the way in"] = pauses = self.traffic.pauses(begin)
            self.etcd.end()
            begin = time.monotonic()
            self.move_back()
            self.settled(self.etcd, "moved_back")
            self.found["on the way back"] = self.traffic.pauses(begin)
        self.milvus.check()
        longest = max(pauses["inserts"], pauses["metadata writes"])
        require(not IS_JUDGED or longest <= PAUSE, f"writes paused for {longest} s on the way in")
