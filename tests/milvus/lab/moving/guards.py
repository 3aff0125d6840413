"""One Milvus meets every state of its store, and its operator does what is printed."""

import json
import shlex
import shutil
import time
from pathlib import Path

from pymilvus import Collection

from harness.checks import require
from harness.etcd_client import Client
from harness.groups import Etcd, Group, Quorate
from harness.processes import Command, Processes
from harness.remedies import printed
from harness.standalone import Single
from harness.waiting import wait_for
from lab import story
from lab.milvus import BRISK, Standalone
from lab.moving.cleanup import HASTY, ROWS
from lab.moving.slips import SEGMENTS, delete

PATIENCE = 12  # seconds: four intervals of the garbage collector
HELD = "Quorate holds this start", "Quorate has no metadata"


class Former(Etcd):
    numbers, port = (1,), 2479


class Three(Quorate):
    """`serve`, with no flag but the location of its backup."""

    def command(self, member: int) -> Command:
        return [*super().command(member), "--backup-to", self.data / "backups"]


def until_sessions_end(store: Group) -> None:
    """Beside them is the counter of server ids."""
    client = Client.connected(store.endpoint(1))
    wait_for("its sessions to end", 30, lambda: len(client.prefix(b"by-dev/meta/session/")) <= 1)


class Guards:
    """`rows` has the flushed collections, and `files` all that Milvus has ever written."""

    def __init__(self, on: str, processes: Processes, data: Path, found: dict[str, object]) -> None:
        self.found, self.data = found, data
        self.group = (Single if on == "standalone" else Three)(processes, data / "group")
        self.share, self.etcd = self.group.data / "backups", Former(processes, data / "etcd")
        self.milvus = Standalone(processes, data / "milvus", self.etcd)
        self.milvus.settings |= BRISK | HASTY
        self.rows, self.files = list[str](), set[Path]()

    def run(self) -> None:
        self.etcd.start()
        self.milvus.start()
        story.connect()
        self.fill()
        self.milvus.stop()
        self.empty()
        self.left_behind()
        self.partly_deleted()
        self.old_beside_its_backup()
        self.old_beside_a_silent_backup()
        self.sound_beside_a_silent_backup()
        self.restored()

    def empty(self) -> None:
        self.group.start()
        self.milvus.settings["ETCD_ENDPOINTS"] = self.group.endpoints
        advice = self.held("empty")
        until_sessions_end(self.etcd)
        self.follow(advice, "quorate etcd import", ADDRESSES=self.etcd.endpoints)
        self.start()
        self.whole("empty")

    def left_behind(self) -> None:
        self.fill()
        self.milvus.stop()
        self.milvus.start_role(
            "standalone", "standalone", 19091, ETCD_ENDPOINTS=self.etcd.endpoints
        )
        time.sleep(PATIENCE)  # for the start, which need not succeed
        self.kept("left behind by a move")
        self.milvus.stop()
        self.etcd.stop()
        self.start()
        self.whole("left behind by a move")

    def partly_deleted(self) -> None:
        self.milvus.stop()
        require(delete(self.group, SEGMENTS), "there are no segments")
        self.follow(self.held("partly deleted"), "quorate undo")
        self.goes_on("partly deleted")

    def old_beside_its_backup(self) -> None:
        self.roll_back()
        if isinstance(self.group, Single):
            # It knows before it opens its port, so no Milvus ever reaches these keys.
            typed = self.group.attempt()
            typed.fails("backup restore")
            advice = typed.said()
            self.milvus.start_role("standalone", "standalone", 19091)
            self.kept("old, beside its backup")
        else:
            self.group.start()
            advice = self.held("old, beside its backup")
        self.restore(advice)
        self.goes_on("old, beside its backup")

    def old_beside_a_silent_backup(self) -> None:
        self.roll_back()
        self.silence()
        self.group.start()
        self.start()
        self.kept("old, beside a silent backup")
        self.answer()
        advice = wait_for("the finding", 90, lambda: self.remedy("milvus_keys_outdated"))
        self.kept("old, once that backup has answered")
        self.restore(advice)
        self.goes_on("old, beside a silent backup")

    def sound_beside_a_silent_backup(self) -> None:
        """Not kept down, and the pause ends by itself."""
        seconds = {"answers": self.restart_all(False), "is silent": self.restart_all(True)}
        self.found["seconds until a sound Milvus is healthy, if its backup"] = seconds
        self.whole("sound, beside a silent backup")
        require(self.remedy("milvus_cleanup_off"), "garbage collection is not paused")
        self.answer()
        wait_for("the pause to end", 90, lambda: not self.remedy("milvus_cleanup_off"))

    def restored(self) -> None:
        """Its end shows that the garbage collector would have run all along."""
        file, before, rows = self.data / "saved", set(self.files), list(self.rows)
        self.group.order("backup", "save", str(file))
        self.fill()
        self.milvus.stop()
        self.wipe()
        if isinstance(self.group, Single):
            self.group.restore(file)
        else:
            self.group.order("backup", "restore", str(file), "--same-members")
        self.rows = rows
        self.goes_on("restored from an older file", allows=False)
        self.follow(self.remedy("milvus_cleanup_off"), "quorate milvus allow-cleanup")
        self.milvus.stop()
        self.start()
        newer, self.files = self.files - before, before
        wait_for("the newer files to go", 60, lambda: not any(it.exists() for it in newer))
        self.whole(f"after allow-cleanup, which cost {len(newer)} newer files")

    def start(self) -> None:
        """Milvus would send a load to the query node of a session that has not expired."""
        until_sessions_end(self.group)
        self.milvus.start()

    def fill(self) -> None:
        self.rows.append(f"books_{len(self.rows)}")
        story.filled(ROWS, self.rows[-1], 1).release()
        present = {it for it in (self.milvus.data / "files").glob("*_log/**/*") if it.is_file()}
        require(present - self.files, "Milvus wrote no files")
        self.files |= present

    def kept(self, state: str) -> None:
        time.sleep(PATIENCE)
        lost = [it for it in self.files if not it.exists()]
        require(not lost, f"{state}: {len(lost)} of {len(self.files)} files were deleted")
        self.found[f"{state}: files kept"] = len(self.files)

    def whole(self, state: str) -> None:
        for name in self.rows:
            collection = Collection(name)
            collection.load(timeout=60)
            rows = sorted(row["id"] for row in collection.query("id >= 0", timeout=30))
            require(rows == list(range(ROWS)), f"{state}: {len(rows)} of {ROWS} rows in {name}")
            collection.release(timeout=60)
        require(all(it.exists() for it in self.files), f"{state}: files were deleted")
        self.found[f"{state}: rows found"] = ROWS * len(self.rows)

    def held(self, state: str) -> str:
        """What Milvus' own log tells its operator."""
        log = self.milvus.processes.logs / "milvus-standalone.log"
        before = log.stat().st_size
        self.milvus.start_role("standalone", "standalone", 19091)
        self.kept(state)

        def told() -> list[str]:
            lines = log.read_bytes()[before:].decode(errors="replace").splitlines()
            return [line for line in lines if any(it in line for it in HELD)]

        advice = wait_for(f"{state}: a refusal in Milvus' log", 30, told)[-1]
        self.milvus.stop()
        return advice

    def goes_on(self, state: str, allows: bool = True) -> None:
        """After a remedy, garbage collection is paused until the operator has checked the rows."""
        self.start()
        self.kept(f"{state}, mended")
        self.whole(state)
        if allows:
            self.follow(self.remedy("milvus_cleanup_off"), "quorate milvus allow-cleanup")

    def remedy(self, reason: str) -> str:
        findings = json.loads(self.group.ask("health", "-o", "json").stdout)["findings"]
        return next((str(it["remedy"]) for it in findings if it["reason"] == reason), "")

    def follow(self, advice: str, begins: str, **choices: object) -> None:
        self.group.order(*shlex.split(printed(advice, begins, **choices))[1:])

    def stop_all(self) -> None:
        """Once the backup has every write."""
        self.milvus.stop()

        def is_backed_up() -> bool:
            backup = json.loads(self.group.ask("health", "-o", "json").stdout)["backup"]
            return bool(backup["lag_ms"] == 0 and backup["through_ms"])

        wait_for("the backup", 60, is_backed_up)
        self.group.stop()

    def restart_all(self, is_silent: bool) -> float:
        self.stop_all()
        if is_silent:
            self.silence()
        self.group.start()
        until_sessions_end(self.group)
        begin = time.monotonic()
        self.milvus.start()
        return round(time.monotonic() - begin, 1)

    def roll_back(self) -> None:
        """Leaves everything stopped, on disks that lack the last collection."""
        self.stop_all()
        disks = [self.group.data / str(it) for it in self.group.numbers]
        for disk in disks:
            shutil.copytree(disk, disk.with_suffix(".old"))
        self.group.start()
        self.start()
        self.fill()
        self.stop_all()
        for disk in disks:
            shutil.rmtree(disk)
            disk.with_suffix(".old").rename(disk)

    def silence(self) -> None:
        """Every call to a file in the place of the folder fails."""
        self.share.rename(self.data / "away")
        self.share.touch()

    def answer(self) -> None:
        self.share.unlink()
        (self.data / "away").rename(self.share)

    def wipe(self) -> None:
        """Members of a group are then started empty."""
        self.group.stop()
        for member in self.group.numbers:
            shutil.rmtree(self.group.data / str(member))
            if not isinstance(self.group, Single):
                self.group.start_empty(member)

    def restore(self, advice: str) -> None:
        self.milvus.stop()
        if isinstance(self.group, Single):
            self.group.stop()
        else:
            require("move their data directories aside, start them empty" in advice, advice)
            self.wipe()
        self.follow(advice, "quorate backup restore")
        self.group.start()
