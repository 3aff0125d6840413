"""The life of one machine: etcd's directory is taken over, lost, restored, and grows to three."""

import shutil
import signal
import time
from pathlib import Path

import grpc
from pymilvus import Collection, MilvusException, utility

from harness.checks import require
from harness.command_line import Typed
from harness.etcd_server import Source
from harness.groups import MEMBERS
from harness.processes import Processes
from harness.standalone import Single
from harness.waiting import wait_for
from lab import story
from lab.alive.onlooker import check_copied_sessions
from lab.milvus import BRISK, Standalone
from lab.moving.traffic import Traffic

ROWS, IS_STOPPED = 200, "--milvus-is-stopped"
Survey = dict[str, list[int] | None]


def survey() -> Survey | None:
    """The rows of every partition that is loaded; nothing while Milvus is still loading."""
    found = Survey()
    try:
        for name in utility.list_collections(timeout=5):
            for partition in ("p1", "p2"):
                found[f"{name}/{partition}"] = None
                if utility.load_state(name, [partition], timeout=5).name != "NotLoad":
                    rows = Collection(name).query("id >= 0", [], [partition], timeout=5)
                    found[f"{name}/{partition}"] = sorted(row["id"] for row in rows)
    except MilvusException, grpc.RpcError:
        return None
    require(found, "Milvus has no collections")
    return found


def counts(found: Survey) -> dict[str, int | str]:
    return {name: "not loaded" if it is None else len(it) for name, it in sorted(found.items())}


class OneMachine:
    def __init__(self, processes: Processes, data: Path, found: dict[str, object]) -> None:
        self.found = found
        self.group = Single(processes, data / "machine", backup_every="2s")
        self.etcd = Source(processes, self.group.data, port=self.group.port)
        self.milvus = Standalone(processes, data / "milvus", self.group)
        self.milvus.settings |= BRISK

    def fill(self) -> None:
        story.connect()
        whole, partly, released = (story.filled(ROWS, it) for it in ("whole", "partly", "released"))
        released.release()
        partly.release()
        partly.load(["p2"])
        story.insert(whole, range(ROWS, ROWS + 50), "p1")  # not flushed

    def stop_milvus(self) -> None:
        """As Docker does."""
        process, until = self.milvus.running["standalone"], time.monotonic() + 10
        process.signal(signal.SIGTERM)
        wait_for("Milvus to stop", 20, lambda: not process.running() or time.monotonic() > until)
        self.milvus.stop()

    def start_milvus(self, when: str, owed: Survey) -> None:
        if IS_STOPPED in self.group.arguments:
            check_copied_sessions(self.group)
        begin = time.monotonic()
        self.milvus.start()
        served = wait_for(f"rows {when}", 120, survey)
        self.found[f"seconds until rows were served {when}"] = round(time.monotonic() - begin, 1)
        self.found[f"rows {when}"] = counts(served)
        require(served == owed, f"{when} the rows are not those from before: {counts(owed)}")

    def take_over(self, embedded: bool) -> None:
        external = dict(self.milvus.settings)
        if embedded:
            directory = str(self.group.volume)
            self.milvus.settings |= {"ETCD_USE_EMBED": "true", "ETCD_DATA_DIR": directory}
        else:
            self.etcd.start()
        self.milvus.start()
        self.fill()
        owed = wait_for("rows on etcd", 60, survey)
        self.stop_milvus()
        self.etcd.end()
        self.milvus.settings = external
        self.group.start()
        require(not self.group.reports("milvus_cleanup_off"), "garbage collection was turned off")
        self.start_milvus("after the take-over", owed)
        for collection in map(Collection, ("partly", "released")):
            collection.release(timeout=60)
            collection.load(timeout=60)
            require(story.count(collection) == ROWS, f"{collection.name} lacks rows")

    def start_on_stale_files(self) -> None:
        """As Milvus' own script does whenever it creates the container."""
        story.filled(ROWS, "later")
        # Milvus 2.3.5 can lose unflushed rows at its second restart, on a real etcd too.
        Collection("whole").flush()
        owed = wait_for("rows before the stop", 60, survey)
        self.stop_milvus()
        self.group.stop()
        files = set((self.milvus.data / "files").rglob("*_log/**/*"))
        embedded = {"ETCD_USE_EMBED": "true", "ETCD_DATA_DIR": str(self.group.volume)}
        for _ in ("on the stale files", "after they were deleted"):
            self.milvus.start_role("embedded", "standalone", 19091, **embedded)
            require(self.milvus.running.pop("embedded").exited(30) != 0, "Milvus has started")
            shutil.rmtree(self.group.volume / "member.stale", ignore_errors=True)
        require(files and all(it.exists() for it in files), "Milvus has deleted files")
        self.group.start()
        self.start_milvus("after the slip", owed)

    def next_backup(self) -> Path:
        def listed() -> set[Path]:
            return set(self.group.backups.glob("*.snap"))

        before = listed()
        return max(wait_for("a backup", 30, lambda: listed() - before))

    def lose_volume(self) -> None:
        story.filled(ROWS, "newer")
        Collection("whole").flush(timeout=60)
        owed = wait_for("rows before the loss", 60, survey)
        self.next_backup()  # may have begun earlier
        backup = self.next_backup()
        self.group.stop()
        self.milvus.stop()
        shutil.rmtree(self.group.volume)
        for _ in range(2):  # a container is restarted, and finds what its first start left
            self.group.refuses("quorate backup restore")
        self.group.restore(backup)
        require(self.group.reports("milvus_cleanup_off"), "garbage collection stayed on")
        self.start_milvus("after the restore", owed)

    def grow(self) -> None:
        traffic = Traffic(Collection("whole"))
        with traffic.running(self.found):
            begin = time.monotonic()
            for member in MEMBERS[1:]:
                self.group.start_empty(member)
                Typed(self.group, "member", "add", self.group.addresses(member)).succeeds()
            self.group.numbers = MEMBERS
            require(self.group.voters() == set(MEMBERS), "not all three members vote")
            self.group.hand_over(2)
            self.found["longest pause while growing"] = traffic.pauses(begin)
            self.group.terminate(1)
            self.group.caught_up(3)
            self.group.start()
            self.group.caught_up(1)
            traffic.answered()
            self.next_backup()

    def run(self, embedded: bool, stopped: bool) -> None:
        # The flag stays for the restart in `grow`, where it must not end the living sessions.
        self.group.arguments += [IS_STOPPED] if stopped else []
        self.take_over(embedded)
        if embedded:
            self.start_on_stale_files()
        self.lose_volume()
        self.grow()
        self.group.check()
        self.milvus.check()
