"""Milvus deletes every file that its metadata does not reference. The guards must prevent that."""

import os
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

from harness.checks import require
from harness.command_line import Typed
from harness.etcd_server import save
from harness.groups import Quorate
from harness.paths import ETCDCTL
from harness.processes import Processes, tool
from harness.standalone import Single
from harness.waiting import wait_for
from lab import story
from lab.milvus import BRISK, Standalone

HASTY = {f"DATACOORD_GC_{it}": "3" for it in ("INTERVAL", "MISSINGTOLERANCE", "DROPTOLERANCE")}
HASTY |= {
    "DATACOORD_ENABLECOMPACTION": "false",  # it would rightly replace files
    "COMMON_SESSION_TTL": "10",  # a start waits for the sessions of the last one
}
GUARD = "by-dev/config/dataCoord.enableGarbageCollection"
ROWS = 200


class Cleanup:
    """Every trial begins with the same files; `newer` are those written after the backups."""

    def __init__(self, processes: Processes, data: Path, found: dict[str, object]) -> None:
        self.found, self.original = found, data / "original"
        self.backup, self.snapshot = data / "backup", data / "snapshot.db"
        self.single = Single(processes, data / "single")
        self.plain = Quorate(processes, data / "plain", False)
        self.milvus = Standalone(processes, data / "milvus", self.single)
        self.milvus.settings |= BRISK | HASTY
        self.older, self.newer = set[Path](), set[Path]()
        self.patience = 12.0  # seconds: four intervals, or twice what the control took

    def files(self) -> set[Path]:
        return {it for it in (self.milvus.data / "files").glob("*_log/**/*") if it.is_file()}

    def prepare(self) -> None:
        self.single.start()
        self.milvus.start()
        story.connect()
        story.filled(ROWS, "older")
        self.older = self.files()
        self.single.order("snapshot", "save", str(self.backup))
        save(self.single.endpoints, self.snapshot, ETCDCTL.parent)
        story.filled(ROWS, "newer")
        self.newer = self.files() - self.older
        require(self.older and self.newer, "Milvus wrote no files")
        self.found["files"] = {"older": len(self.older), "newer": len(self.newer)}
        self.discard(self.single)
        self.milvus.data.rename(self.original)

    def discard(self, group: Quorate) -> None:
        self.milvus.stop()
        group.check()
        group.stop()
        shutil.rmtree(group.data)

    @contextmanager
    def trial(self, group: Quorate) -> Iterator[None]:
        shutil.copytree(self.original, self.milvus.data)
        yield
        self.discard(group)
        shutil.rmtree(self.milvus.data)

    def deleted(self, name: str, files: set[Path]) -> None:
        require(files <= self.files(), f"{name}: files are missing before Milvus starts")
        self.milvus.start()
        begin = time.monotonic()
        wait_for(f"{name}: deletion", 60, lambda: not any(it.exists() for it in files))
        seconds = time.monotonic() - begin
        self.patience = max(self.patience, 2 * seconds)
        self.found[name] = f"{len(files)} files gone {seconds:.1f} s after Milvus was healthy"

    def kept(self, name: str) -> None:
        time.sleep(self.patience)
        lost = (self.older | self.newer) - self.files()
        require(not lost, f"{name}: {len(lost)} files were deleted")
        self.found[name] = f"all files kept for {self.patience:.0f} s"

    def control(self) -> None:
        with self.trial(self.plain):
            with patch.dict(os.environ, QUORATE_MILVUS__REQUIRE_CONSENT="false"):
                self.plain.start()
            self.deleted("empty, without the guard", self.older | self.newer)
            require(self.plain.reports("milvus_began_empty"), "`health` has no note")
            Typed(self.plain, "health").succeeds()

    def guarded(self, name: str, group: Quorate) -> None:
        self.milvus.start()
        self.kept(name)
        self.milvus.check()
        require(group.reports("milvus_cleanup_off"), f"{name}: `health` does not warn")

    def run(self) -> None:
        self.prepare()
        self.control()
        with self.trial(self.single):
            self.single.start()
            self.milvus.start_role("standalone", "standalone", 19091)
            wait_for("a refusal", 60, lambda: self.single.reports("milvus_needs_consent"))
            self.kept("empty")
            log = self.milvus.running["standalone"].log.read_text(errors="replace")
            require("quorate milvus new" in log, "Milvus' log does not name the next step")
            require(log.count("there is no value") < 1000, "the refused Milvus floods its log")
        with self.trial(self.plain):
            self.plain.start()
            Typed(self.plain, "etcd", "import", "--file", self.snapshot).succeeds()
            self.guarded("imported from a file", self.plain)
        with self.trial(self.single):
            self.single.restore(self.backup)
            tool(ETCDCTL, f"--endpoints={self.single.endpoints}", "del", GUARD)
            self.guarded("restored, and the key of the pause deleted", self.single)
        with self.trial(self.single):
            self.single.restore(self.backup)
            self.guarded("restored", self.single)
            self.milvus.stop()
            Typed(self.single, "milvus", "allow-cleanup").succeeds()
            require(not self.single.reports("milvus_cleanup_off"), "`health` still warns")
            self.deleted("after allow-cleanup", self.newer)
            require(all(it.exists() for it in self.older), "files of the backup were deleted")
