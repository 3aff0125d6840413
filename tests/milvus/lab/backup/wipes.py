"""Every disk of the group is wiped while Milvus inserts, flushes, compacts and collects garbage."""

import random
import signal
import threading
import time
from pathlib import Path

import grpc
from pymilvus import MilvusException

from harness.backups import One, Three, lose_and_restore
from harness.checks import Failed, require
from harness.etcd_client import Client, rpc
from harness.object_store import Store
from harness.waiting import wait_for
from lab import story
from lab.milvus import BRISK, Standalone

BATCH, MAY_LOSE_SECONDS, CALL_SECONDS = 50, 2.0, 60
SETTINGS = {"DATACOORD_GC_INTERVAL": "8", "DATACOORD_COMPACTION_CHECK_INTERVAL": "1"}
ERRORS = (MilvusException, grpc.RpcError)


class Table:
    """A collection; `owed` are the rows that it must have."""

    def __init__(self, name: str, shards: int) -> None:
        self.collection = story.create(name, shards)
        self.collection.create_index("v", story.INDEX, timeout=CALL_SECONDS)
        self.owed, self.next_row = set[int](), 0

    def check(self, when: str) -> int:
        """A new load reads the files, not what the message queue still has."""
        name = self.collection.name
        try:
            self.collection.release(timeout=CALL_SECONDS)
            self.collection.load(timeout=CALL_SECONDS)
            rows = {it["id"] for it in self.collection.query("id >= 0", timeout=CALL_SECONDS)}
            owed = f"id in {sorted(self.owed)}"
            (counted,) = self.collection.query(owed, ["count(*)"], timeout=CALL_SECONDS)
        except ERRORS as error:
            raise Failed(f"{name} cannot be read {when}: {error}") from error
        missing = sorted(self.owed - rows)
        require(not missing, f"{name} lacks {len(missing)} rows {when}, such as {missing[:3]}")
        require(counted["count(*)"] == len(self.owed), f"{name} has rows twice {when}: {counted}")
        return len(rows)


class Writer(threading.Thread):
    """Not waited for: pymilvus goes on repeating the call that the loss interrupts."""

    def __init__(self, table: Table) -> None:
        super().__init__(daemon=True)
        self.table, self.flushed = table, list[tuple[float, range]]()
        self.writes, self.compacts, self.is_compacting = True, True, True
        self.error: Exception | None = None
        self.start()

    def run(self) -> None:
        collection = self.table.collection
        try:
            while self.writes:
                rows = range(self.table.next_row, self.table.next_row + BATCH)
                self.table.next_row = rows.stop
                story.insert(collection, rows, "p1")
                if self.writes:
                    collection.flush(timeout=CALL_SECONDS)
                    self.flushed.append((time.monotonic(), rows))
                self.is_compacting = self.compacts and self.writes
                if self.is_compacting:
                    collection.compact(timeout=CALL_SECONDS)
        except ERRORS as error:
            self.error = error


class Wipes:
    """If it is `calm`, no compaction runs in the last 2 s before a loss."""

    def __init__(self, group: One | Three, bucket: bool, calm: bool, seed: int) -> None:
        self.group, self.is_calm, self.dice = group, calm, random.Random(seed)
        processes, data = group.processes, group.data.parent
        self.location = str(self.group.backups if isinstance(self.group, One) else data / "backups")
        if bucket:
            store = Store(processes, data / "minio")
            self.location, self.group.variables = store.location("group"), store.variables
        if isinstance(self.group, Three):
            self.group.settings["QUORATE_BACKUP__TO"] = self.location
        elif bucket:
            self.group.arguments.append(f"--backup-to={self.location}")
        self.group.start()
        self.milvus = Standalone(processes, data / "milvus", self.group)
        self.milvus.settings |= BRISK | SETTINGS
        self.milvus.settings["DATACOORD_COMPACTION_ENABLEAUTOCOMPACTION"] = str(not self.is_calm)
        self.milvus.start()
        story.connect()
        self.tables = [Table("narrow", 1), Table("wide", 2)]

    def segments(self) -> set[Path]:
        """Those that have a file of row ids."""
        try:
            return set(self.milvus.data.glob("files/insert_log/*/*/*/0/*"))
        except FileNotFoundError:  # a folder went while it was listed
            return self.segments()

    def work_until_the_loss(self) -> dict[str, object]:
        older, newer = self.segments(), set[Path]()
        writers = [Writer(table) for table in self.tables]

        def has_collected() -> bool:
            """Only what was flushed and compacted in this round counts."""
            self.milvus.check()
            for writer in writers:
                require(not writer.error, f"a writer failed: {writer.error}")
            present = self.segments()
            newer.update(present - older)
            return bool(newer - present) and all(len(it.flushed) > 2 for it in writers)

        wait_for("a compaction and a garbage collection", 180, has_collected)
        if self.is_calm:
            self.end_compactions(writers)
        time.sleep(MAY_LOSE_SECONDS if self.is_calm else self.dice.uniform(0, 8))
        has_collected()
        self.group.check()
        lost_at = time.monotonic()
        for member in self.group.members.values():
            member.signal(signal.SIGKILL)
        for writer in writers:
            writer.writes = False
        self.milvus.stop()
        for writer in writers:
            early = [rows for at, rows in writer.flushed if at <= lost_at - MAY_LOSE_SECONDS]
            writer.table.owed.update(*early)
        return {
            "flushes": sum(len(it.flushed) for it in writers),
            "segments collected": len(newer - self.segments()),
            "rows owed": sum(len(it.owed) for it in self.tables),
        }

    def end_compactions(self, writers: list[Writer]) -> None:
        for writer in writers:
            writer.compacts = False
        wait_for("the last compaction", 60, lambda: not any(it.is_compacting for it in writers))
        for table in self.tables:
            table.collection.wait_for_compaction_completed(timeout=CALL_SECONDS)

    def start_and_count(self, when: str) -> int:
        """Revokes the leases of the dead Milvus, which the new one would wait for."""
        leases = Client.connected(self.group.endpoints).leases
        for lease in leases.LeaseLeases(rpc.LeaseLeasesRequest(), timeout=30).leases:
            leases.LeaseRevoke(rpc.LeaseRevokeRequest(ID=lease.ID), timeout=30)
        self.milvus.start()
        return sum(table.check(when) for table in self.tables)

    def once(self) -> dict[str, object]:
        found = self.work_until_the_loss()
        lose_and_restore(self.group, self.location)
        require(self.group.reports("milvus_cleanup_off"), "garbage collection stayed on")
        found["rows after the restore"] = self.start_and_count("after the restore")
        self.milvus.stop()
        self.group.order("milvus", "allow-cleanup")
        found["rows after another restart"] = self.start_and_count("after another restart")
        return found
