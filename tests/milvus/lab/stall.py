"""Holds every sync of Milvus' metadata store under a client that inserts and counts."""

import json
import re
import time
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path

import grpc

from harness.checks import Failed, require
from harness.disks import Disk
from harness.etcd_client import Client, rpc
from harness.groups import Group, Quorate
from harness.http_client import get
from harness.processes import Process, Processes
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from lab import story
from lab.alive.judge import Judge
from lab.meter import Meter, Wrong
from lab.milvus import Separate, Standalone

TTL = 15  # Milvus' default since 2.6.8
# Seconds until answers are right again, until `health` names the disk, and for one `health`.
RIGHT_WITHIN, NAMED_WITHIN, HEALTH_WITHIN = 10, 8, 3
FIRST_SYNC_WITHIN = 3
LAST_WORDS = re.compile(r"\npanic: .*|disconnected from etcd, process will exit")


class OnDisks(Processes):
    """Gives each process a disk that can stall."""

    def __init__(self, logs: Path) -> None:
        super().__init__(logs)
        self.disks = dict[Process, Disk]()

    def start(
        self,
        name: str,
        command: Sequence[str | Path],
        env: Mapping[str, str] | None = None,
        cwd: Path | None = None,
    ) -> Process:
        disk = Disk()
        process = super().start(name, [*disk.prefix, *command], env, cwd)
        self.disks[process] = disk
        return process


class Rows:
    """One writer. An insert that failed may still take effect, so its key is not used again."""

    def __init__(self) -> None:
        story.connect()
        self.collection = story.filled()
        self.sent = self.acknowledged = story.ROWS

    def insert(self, timeout: int) -> None:
        self.sent += 1
        self.collection.insert([[self.sent], [story.vector(self.sent)]], "p1", timeout=timeout)
        self.acknowledged += 1

    def count(self, timeout: int) -> None:
        least, found = self.acknowledged, story.count(self.collection, timeout)
        if not least <= found <= self.sent:
            raise Wrong(f"{found} rows, expected {least} to {self.sent}")


class Stall:
    """One stall of one store. `broken` lists what Quorate must not do."""

    def __init__(
        self, group: Group, milvus: Standalone | Separate, found: dict[str, object]
    ) -> None:
        self.group, self.milvus, self.found = group, milvus, found
        self.client = Client(group.endpoints, None)
        self.broken, self.exits = list[str](), dict[str, str]()
        self.begin = self.slowest_health = 0.0
        found["Milvus processes that quit"] = self.exits

    def sessions(self) -> set[bytes]:
        return set(self.client.prefix(b"by-dev/meta/session/"))

    def check_ttl(self) -> None:
        asked = rpc.RangeRequest(key=b"by-dev/meta/session/rootcoord")
        (session,) = self.client.keys.Range(asked, timeout=5).kvs
        lease = rpc.LeaseTimeToLiveRequest(ID=session.lease)
        granted = self.client.leases.LeaseTimeToLive(lease, timeout=5).grantedTTL
        require(granted == TTL, f"Milvus' sessions have a TTL of {granted} s")

    def takes_writes(self) -> bool:
        try:
            self.client.keys.Put(rpc.PutRequest(key=b"lab/stall"), timeout=1)
        except grpc.RpcError:
            return False
        return True

    def note_exits(self) -> None:
        """One that has lost its session may shut down its roles and then hang."""
        for name, process in self.milvus.running.items():
            is_running = process.running()
            words = LAST_WORDS.search(process.log.read_text(errors="replace"))
            if name not in self.exits and (words or not is_running):
                why = words.group().strip()[:160] if words else f"code {process.popen.returncode}"
                self.exits[name] = f"after {time.monotonic() - self.begin:.0f} s: {why}"

    def ask_member(self, group: Quorate, member: int) -> None:
        """It names every disk before anything else, and no probe would take it out of service."""
        env, begin = group.environment(member), time.monotonic()
        done = group.ask("health", "-o", "json", "--coordinators", env["QUORATE_CLIENT_LISTEN"])
        self.slowest_health = max(self.slowest_health, time.monotonic() - begin)
        first = json.loads(done.stdout or "{}").get("findings", [])[: len(group.numbers)]
        self.found["health"] = [it["text"] for it in first]
        self.found["seconds for the slowest health"] = round(self.slowest_health, 2)
        reasons = [it["reason"] for it in first]
        if done.returncode != 6 or reasons != ["disk_stalled"] * len(group.numbers):
            self.broken.append(f"health at member {member}: code {done.returncode}, {reasons}")
        if IS_JUDGED and self.slowest_health > HEALTH_WITHIN:
            self.broken.append(f"health took over {HEALTH_WITHIN} s")
        for page in ("livez", "readyz"):
            try:
                get(f"http://{env['QUORATE_HTTP_LISTEN']}/{page}", 2)
            except Failed as error:
                self.broken.append(f"/{page} at member {member}: {error}")

    def hold(self, disks: list[Disk], seconds: int, apart: float) -> None:
        for disk in disks:
            disk.working.clear()
            self.begin = time.monotonic()
            if apart:
                self.takes_writes()  # nobody notices a stall before the next write
            time.sleep(max(0, self.begin + apart - time.monotonic()))
        while (held := time.monotonic() - self.begin) < seconds:
            require(not self.takes_writes(), "a write was acknowledged while no disk syncs")
            self.note_exits()
            if isinstance(self.group, Quorate) and held > NAMED_WITHIN:
                for member in self.group.numbers:
                    self.ask_member(self.group, member)
            time.sleep(0.2)

    def recover(self, meters: list[Meter], end: float) -> None:
        """Watches for a whole TTL: a lease may be lost only now."""
        while time.monotonic() < end + TTL + 2 and not self.exits:
            time.sleep(1)
            self.note_exits()
        for meter in meters:
            during = [it for it in list(meter.answers) if self.begin < it.begin < end]
            right = sum(not it.error and it.end < end for it in during)
            self.found[f"{meter.name}s answered during the stall"] = f"{right} of {len(during)}"
            self.broken += meter.wrong[:1]
            if not self.exits:
                if not IS_JUDGED and isinstance(self.group, Quorate):
                    meter.settle(end, 60)
                after = max(meter.whole_after(end), first_right(meter, end))
                self.found[f"seconds until {meter.name}s were right again"] = after
                if IS_JUDGED and after > RIGHT_WITHIN:
                    self.broken.append(f"{meter.name}s were not right for {after} s")
        self.broken += [f"{name} quit {how}" for name, how in self.exits.items()]

    def run(self, store: OnDisks, seconds: int, how: str) -> None:
        rows = Rows()
        self.check_ttl()
        sessions, leader = self.sessions(), wait_for("a leader", 10, self.group.leader)
        order = sorted(self.group.numbers, key=lambda member: member != leader)
        disks = [store.disks[self.group.members[member]] for member in order]
        meters = [Meter("insert", 0.5, 1, rows.insert), Meter("count", 0.5, 4, rows.count)]
        judge = Judge(self.group, self.found, how == "flush")
        watching = judge.watching() if isinstance(self.group, Quorate) else nullcontext()
        with watching, meters[0], meters[1]:
            for meter in meters:
                meter.settle(time.monotonic(), 60)
            if how == "flush":
                rows.collection.flush(_async=True)
                time.sleep(0.2)
            judge.blame("stalled disks", (), "disk_stalled")
            self.hold(disks, seconds, 1 if how == "in-turn" else 0)
            for disk in disks:
                disk.working.set()
            self.recover(meters, time.monotonic())
        wait_for("the store to take writes", 30, self.takes_writes)
        waits = [round(disk.longest_wait, 1) for disk in disks]
        self.found["seconds that a sync was held, by member"] = waits
        require(max(waits) > seconds - FIRST_SYNC_WITHIN, "no sync was held for so long")
        if isinstance(self.group, Quorate) and not self.exits:
            require(self.sessions() == sessions, "Milvus' sessions are not those from before")
            rows.collection.flush(timeout=60)
            rows.count(RIGHT_WITHIN)
            self.found["health afterwards"] = self.group.order("health").splitlines()[:2]


def first_right(meter: Meter, since: float) -> float:
    ends = (it.end for it in list(meter.answers) if it.begin > since and not it.error)
    return round(min(ends, default=time.monotonic()) - since, 2)
