"""Data that is made once, and a new cluster around it for every turn."""

import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from pymilvus import connections

from harness.etcd_client import Client, rpc
from harness.groups import Etcd, Group, Quorate
from harness.processes import Processes
from lab.internal import SESSIONS
from lab.milvus import Separate, Standalone
from lab.stories import client


class Stage:
    """Milvus' files and keys are put back before each turn; to Milvus it is a restart. All its
    settings are the defaults, but that no compaction changes the segments between turns."""

    def __init__(self, processes: Processes, data: Path, separate: bool) -> None:
        self.processes, self.data, self.turns = processes, data, 0
        self.keys = dict[bytes, bytes]()
        # One for all turns: it has the message broker, whose positions are in the keys.
        kind = Separate if separate else Standalone
        self.milvus = kind(processes, data / "milvus", Etcd(processes, data, False))
        self.milvus.settings["DATACOORD_ENABLECOMPACTION"] = "false"

    def prepare(self, fill: Callable[[client.Handler], None]) -> None:
        with self.turn(ours=False) as (group, handler):
            fill(handler)
            self.milvus.stop()
            keys = Client(group.endpoints).prefix(b"by-dev/")
        sessions = SESSIONS.encode()
        self.keys = {key: it for key, it in keys.items() if not key.startswith(sessions)}
        self.keys[sessions + b"id"] = keys[sessions + b"id"]  # no process may get an old id
        (self.data / "milvus").rename(self.data / "prepared")

    @contextmanager
    def turn(self, ours: bool) -> Iterator[tuple[Group, client.Handler]]:
        self.turns += 1
        group = (Quorate if ours else Etcd)(self.processes, self.data / f"group-{self.turns}", ours)
        group.start()
        if self.keys:
            shutil.rmtree(self.data / "milvus", ignore_errors=True)
            shutil.copytree(self.data / "prepared", self.data / "milvus")
            if isinstance(group, Quorate):
                # To Quorate, the first write of Milvus' session counter is a Milvus that starts.
                group.order("milvus", "new")
            self.restore(Client(group.endpoints))
        self.milvus.foreign = ours
        self.milvus.start()
        try:
            yield group, client.Client()["default"]
            group.check()
            self.milvus.check()
        finally:
            connections.remove_connection("default")
            self.milvus.stop()
            group.stop()

    def restore(self, to: Client) -> None:
        puts = [{"request_put": {"key": key, "value": it}} for key, it in self.keys.items()]
        for first in range(0, len(puts), 64):
            to.keys.Txn(rpc.TxnRequest(success=puts[first : first + 64]), timeout=30)
