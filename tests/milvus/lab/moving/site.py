"""A Milvus that collects garbage every 3 s, its store, and an operator who does what is printed."""

import json
import shlex
import shutil
import time
from pathlib import Path

from pymilvus import Collection

from harness.backups import One, Three, until_backed_up
from harness.checks import require
from harness.etcd_client import Client
from harness.groups import Group, Quorate
from harness.object_store import Store
from harness.paths import ETCDCTL
from harness.processes import Processes, tool
from harness.relay import HttpRelay
from harness.remedies import Shell, commands, printed
from harness.waiting import wait_for
from lab import story
from lab.milvus import BRISK, Standalone

HASTY = {f"DATACOORD_GC_{it}": "3" for it in ("INTERVAL", "MISSINGTOLERANCE", "DROPTOLERANCE")}
HASTY |= {
    "DATACOORD_ENABLECOMPACTION": "false",  # it would rightly replace files
    "COMMON_SESSION_TTL": "10",  # a start waits for the sessions of the last one
}
ROWS = 200
PATIENCE = 12  # seconds: four intervals of the garbage collector
HELD = "Quorate holds this start", "Quorate has no metadata"
META = "by-dev/meta/"
SEGMENTS = META + "datacoord-meta/s/"


def until_sessions_end(store: Group) -> None:
    """Beside them is the counter of server ids."""
    client = Client.connected(store.endpoint(1))
    wait_for("its sessions to end", 30, lambda: len(client.prefix(b"by-dev/meta/session/")) <= 1)


def delete(group: Quorate, prefix: str) -> int:
    flags = (f"--endpoints={group.endpoints}", "--command-timeout=60s")
    return int(tool(ETCDCTL, *flags, "del", "--prefix", prefix))


def remedy(group: Quorate, reason: str) -> str:
    """Empty if `health` has no such finding."""
    findings = json.loads(group.ask("health", "-o", "json").stdout)["findings"]
    return next((str(it["remedy"]) for it in findings if it["reason"] == reason), "")


def undo_of(group: Quorate) -> list[str]:
    """The arguments of the command that `health` prints for lost segments, if it has lost any."""
    advice = remedy(group, "milvus_segments_lost")
    return shlex.split(advice.split("`")[1])[1:] if advice else []


class Site:
    """`rows` has the flushed collections, and `files` all that Milvus has ever written. The store
    is a `group` or a `standalone`, with no flag but the location of its backup."""

    def __init__(self, on: str, processes: Processes, data: Path, bucket: bool = False) -> None:
        self.data, self.found = data, dict[str, object]()
        self.group = (One if on == "standalone" else Three)(processes, data / "group")
        self.share = self.group.backups if isinstance(self.group, One) else data / "backups"
        location = str(self.share)
        if bucket:
            self.minio = Store(processes, data / "minio")
            self.relay = HttpRelay(self.minio.address)
            location = self.minio.location("group", self.relay.port)
            self.group.variables = self.minio.variables
        if isinstance(self.group, Three):
            self.group.settings["QUORATE_BACKUP__TO"] = location
        elif bucket:
            self.group.arguments.append(f"--backup-to={location}")
        self.shell = Shell(processes, self.group.shell())
        self.milvus = Standalone(processes, data / "milvus", self.group)
        self.milvus.settings |= BRISK | HASTY
        self.rows, self.files = list[str](), set[Path]()

    def begin(self, found: dict[str, object]) -> None:
        """Store and Milvus run and have rows, as a test that has passed leaves them."""
        self.found = found
        if not self.rows:
            self.group.start()
            self.milvus.start()
        story.connect()
        if not self.rows:
            self.fill()

    def start(self) -> None:
        """Milvus would send a load to the query node of a session that has not expired."""
        until_sessions_end(self.group)
        self.milvus.start()

    def launch(self, **settings: str) -> None:
        """A start that need not succeed."""
        self.milvus.start_role("standalone", "standalone", 19091, **settings)

    def present(self) -> set[Path]:
        return {it for it in (self.milvus.data / "files").glob("*_log/**/*") if it.is_file()}

    def fill(self) -> None:
        """A new collection, which Milvus cannot get back from its message queue."""
        self.rows.append(f"books_{len(self.rows)}")
        story.filled(ROWS, self.rows[-1], 1).release()
        require(self.present() - self.files, "Milvus wrote no files")
        self.files |= self.present()

    def kept(self, state: str) -> None:
        time.sleep(PATIENCE)
        lost = [it for it in self.files if not it.exists()]
        require(not lost, f"{state}: {len(lost)} of {len(self.files)} files were deleted")
        self.found[f"{state}: files kept"] = len(self.files)

    def whole(self) -> None:
        """A new load reads every row from the files."""
        for name in self.rows:
            collection = Collection(name)
            collection.release(timeout=60)
            collection.load(timeout=60)
            rows = sorted(row["id"] for row in collection.query("id >= 0", timeout=30))
            require(rows == list(range(ROWS)), f"{len(rows)} of {ROWS} rows in {name}")
            collection.release(timeout=60)
        require(all(it.exists() for it in self.files), "files were deleted")
        self.found["rows found"] = ROWS * len(self.rows)

    def log_size(self) -> int:
        return (self.milvus.processes.logs / "milvus-standalone.log").stat().st_size

    def logged(self, since: int) -> list[str]:
        log = self.milvus.processes.logs / "milvus-standalone.log"
        return log.read_bytes()[since:].decode(errors="replace").splitlines()

    def refusals(self, since: int) -> list[str]:
        return [line for line in self.logged(since) if any(it in line for it in HELD)]

    def held(self) -> str:
        """What Milvus' own log tells its operator."""
        before = self.log_size()
        self.launch()
        self.kept("held")
        advice = wait_for("a refusal in Milvus' log", 30, lambda: self.refusals(before))[-1]
        self.milvus.stop()
        complaints = sum("there is no value" in it for it in self.logged(before))
        require(complaints < 1000, "the refused Milvus floods its log")
        return advice

    def goes_on(self, allows: bool = True) -> None:
        """After a remedy, garbage collection is paused until the operator has checked the rows."""
        self.start()
        self.kept("mended")
        self.whole()
        require(self.remedy("milvus_cleanup_off"), "garbage collection stayed on")
        if allows:
            self.allow_cleanup()

    def allow_cleanup(self) -> None:
        self.follow(self.remedy("milvus_cleanup_off"), "quorate milvus allow-cleanup")
        require(not self.remedy("milvus_cleanup_off"), "`health` still warns")

    def remedy(self, reason: str) -> str:
        return remedy(self.group, reason)

    def follow(self, advice: str, begins: str, **choices: object) -> None:
        self.shell.run(printed(advice, begins, **choices))

    def follow_first(self, advice: str, begins: str, more: str = "", code: int = 0) -> str:
        """Runs the first command in the advice, which must begin so. Returns what it prints."""
        found = commands(advice)
        require(found and found[0].startswith(begins), f"not `{begins}`: {advice}")
        return self.shell.run(found[0] + more, code)

    def backed_up(self) -> None:
        until_backed_up(lambda: self.group.ask("status", "-o", "json").stdout)

    def stop_all(self) -> None:
        """Once the backup has every write."""
        self.milvus.stop()
        self.backed_up()
        self.group.stop()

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

    def erase(self) -> None:
        """Stops everything. The next start makes a new store, which has no backup either."""
        self.milvus.stop()
        self.group.stop()
        shutil.rmtree(self.share)
        shutil.rmtree(self.group.data)

    def restore(self, advice: str) -> None:
        self.milvus.stop()
        if isinstance(self.group, One):
            self.group.stop()
        else:
            require("move their data directories aside, start them empty" in advice, advice)
            self.group.wipe()
        self.follow(advice, "quorate backup restore")
        self.group.start()
