"""A Milvus whose etcd panics at its start gets its rows back, by the commands that are printed."""

import re
import shutil
import signal
import struct
from pathlib import Path

from pymilvus import Collection

from harness.checks import require
from harness.command_line import Typed
from harness.waiting import wait_for
from lab import story
from lab.moving.standalone import IS_STOPPED, ROWS, OneMachine, survey

PAGE = 4096
# In a header of the database: the root page, and behind three other numbers the transaction.
HEADER = struct.Struct("<32xQ24xQ")


def lose_root_page(database: Path) -> None:
    """As when the power fails, and the disk has the new header but not the page that it names."""
    with database.open("r+b") as file:
        headers = [HEADER.unpack_from(file.read(PAGE)) for _ in range(2)]
        root, _ = max(headers, key=lambda it: it[1])
        file.seek(root * PAGE)
        file.write(bytes(PAGE))


class Rescue(OneMachine):
    def panic(self) -> str:
        """etcd is tried twice on the volume itself, as a container is."""
        for _ in range(2):
            process = self.etcd.processes.start("damaged", self.etcd.command(1))
            require(process.exited() != 0, "etcd ended without an error")
        lines = re.findall(r"^panic: .*", process.log.read_text(), re.M)
        require(lines, f"etcd did not panic:\n{process.tail()}")
        return str(lines[0])

    def rescue(self, loses_log: bool) -> None:
        self.etcd.start()
        self.milvus.start()
        self.fill()
        owed = wait_for("rows on etcd", 60, survey)
        # Without the log the last transaction is lost, so it must not be about those rows.
        for _ in range(2 if loses_log else 0):
            self.etcd.ctl("put", "last", "write")
            self.etcd.ctl("endpoint", "hashkv")  # commits
        self.etcd.end(signal.SIGKILL)
        self.milvus.stop()
        lose_root_page(self.group.volume / "member/snap/db")
        self.found["etcd"] = self.panic()
        if loses_log:
            shutil.rmtree(self.group.volume / "member/wal")
            self.group.refuses("--salvage")

        dry_run = Typed(self.group, *self.group.arguments, IS_STOPPED, "--dry-run")
        self.group.follow(dry_run)
        dry_run.names("is salvageable" if loses_log else "is whole", "damage without loss")
        self.found["dry run"] = dry_run.said().splitlines()
        self.group.start()
        self.start_milvus("after the take-over", owed)
        require(self.group.reports("milvus_cleanup_off") == loses_log, "wrong garbage collection")
        for collection in map(Collection, ("partly", "released")):
            collection.release(timeout=60)
            collection.load(timeout=60)
            require(story.count(collection) == ROWS, f"{collection.name} lacks rows")
        require(story.count(story.filled(ROWS, "newer")) == ROWS, "a new collection lacks rows")
        for line in re.findall(r"run `quorate (milvus .*?)`", dry_run.said()):
            Typed(self.group, *line.split()).succeeds()
        require(not self.group.reports("milvus_cleanup_off"), "garbage collection is still off")
        self.group.check()
        self.milvus.check()
