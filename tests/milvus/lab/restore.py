"""Takes a backup under load, deletes all data of the group, and restarts Milvus on the backup."""

import shutil
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import grpc
from pymilvus import MilvusException

from harness.checks import Failed
from harness.groups import MEMBERS, Quorate
from harness.waiting import wait_for
from lab import story
from lab.alive.onlooker import check_copied_sessions
from lab.milvus import Separate, Standalone

BATCH = 100


class Restore:
    """Rows are numbered from 0: those below `flushed` are in flushed segments."""

    def __init__(
        self, group: Quorate, milvus: Separate | Standalone, data: Path, found: dict[str, object]
    ) -> None:
        self.group, self.milvus, self.found = group, milvus, found
        self.file = str(data / "backup")
        story.connect()
        self.collection = story.filled()
        self.flushed = story.ROWS

    def write(self) -> None:
        story.insert(self.collection, range(self.flushed, self.flushed + BATCH), "p1")
        self.collection.flush(timeout=60)
        self.flushed += BATCH

    def keep_writing(self, ended: threading.Event) -> None:
        while not ended.is_set():
            self.write()

    def two_flushes(self, writer: Future[None]) -> None:
        wanted = self.flushed + 2 * BATCH
        wait_for("two flushes", 120, lambda: writer.done() or self.flushed >= wanted)

    def save(self) -> int:
        """How many rows were flushed when the backup began. Milvus writes on after it, so that its
        files and streams are ahead of the backup, as they are after a real loss."""
        ended = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(self.keep_writing, ended)
            try:
                self.two_flushes(writer)
                owed = self.flushed
                self.group.order("snapshot", "save", self.file)
                self.two_flushes(writer)
            finally:
                ended.set()
            writer.result()
        return owed

    def rows(self) -> set[int] | None:
        """None while Milvus does not answer."""
        try:
            answer = self.collection.query("id >= 0", timeout=5)
        except MilvusException, grpc.RpcError:
            return None
        if not answer:
            raise Failed("Milvus answers that there are no rows")
        return {row["id"] for row in answer}

    def expect(self, when: str, owed: set[int]) -> None:
        """The first answer must have these rows, and none of them twice.

        Rows that were written after the backup may come and go. Query nodes read them from the
        stream again, but Milvus cannot flush them into segments that its metadata does not know.
        """
        rows = wait_for(f"rows {when}", 120, self.rows)
        self.found[f"rows {when}"] = len(rows)
        if missing := owed - rows:
            raise Failed(f"{len(missing)} rows are missing {when}, such as {min(missing)}")
        (counted,) = self.collection.query(f"id in {sorted(owed)}", ["count(*)"], timeout=30)
        if counted["count(*)"] != len(owed):
            raise Failed(f"{len(owed)} rows are counted as {counted['count(*)']} {when}")
        if story.nearest(self.collection, max(owed))[:1] != [max(owed)]:
            raise Failed(f"a search does not find row {max(owed)} {when}")

    def run(self) -> None:
        self.found["rows flushed before the backup"] = owed = self.save()
        self.found["rows flushed before the loss"] = self.flushed
        self.group.stop()
        self.milvus.stop()
        shutil.rmtree(self.group.data)
        for member in MEMBERS:
            self.group.start_empty(member)

        begin = time.monotonic()
        self.group.order("snapshot", "restore", self.file, *map(self.group.addresses, MEMBERS))
        self.found["seconds to restore"] = round(time.monotonic() - begin, 2)
        if not self.group.reports("milvus_cleanup_off"):
            raise Failed("the restore left Milvus' garbage collection on")
        check_copied_sessions(self.group)
        self.milvus.start()
        self.expect("after the restore", set(range(owed)))
        self.found["seconds until the rows were there"] = round(time.monotonic() - begin, 2)

        self.write()
        self.collection.release(timeout=60)
        self.collection.load(timeout=60)
        new = range(self.flushed - BATCH, self.flushed)
        self.expect("after a flush and a new load", {*range(owed), *new})
        self.group.check()
        self.milvus.check()
