"""The storm of test_storm.py: what a seed draws, its clients, and the members that bear it."""

import json
import random
import signal
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cgroups import MIB, ProcessorShare
from harness.groups import Group, Quorate
from harness.paths import ETCDCTL, TOOLS, quorate_binary
from harness.processes import Command, Process
from harness.remedies import finished

STORM = TOOLS / "storm/usr/bin/storm"
LIMITS_MIB = (256, 512, 1024)
VALUE_BYTES = (100, 350, 4_000, 100_000, 1_000_000)
# The program in the folder `storm` makes all loads but this one.
CATCH_UP = "catch-up"
UPKEEP = ("snapshots", "backups", CATCH_UP)
OF_ETCD = (
    *("large-writes", "small-writes", "medium-writes", "overwrites", "new-keys", "many-calls"),
    *("half-sent", "leases", "locks", "stalled-readers", "stalled-snapshots", "sorted-ranges"),
    *("read-transactions", "json-ranges", "idle-connections", "json-watchers", "grpc-watchers"),
    *("many-watches", "etcdctl-snapshots", "scrapes"),
)
OUR_OWN = (
    *("undo", "events", "audits", "event-watchers", "past-backups", "diffs", "key-lists"),
    *("channels", "segments"),
)
# These cost nothing unless somebody writes.
NEEDS = {
    "stalled-readers": ["overwrites"],
    "stalled-snapshots": ["overwrites"],
    "json-ranges": ["overwrites"],
    "json-watchers": ["medium-writes"],
    "grpc-watchers": ["medium-writes"],
    CATCH_UP: ["overwrites"],
}


def loads(text: str) -> list[str]:
    """The type of the option `--loads`."""
    if not set(text.split(",")) <= {*UPKEEP, *OF_ETCD, *OUR_OWN}:
        raise ValueError(text)
    return text.split(",")


@dataclass
class Weather:
    seed: int
    mib: int
    is_group: bool
    value_bytes: int
    loads: list[str]
    undone_percent: int
    # How the follower is away: a stopped process keeps its state and its connections.
    is_frozen: bool

    @staticmethod
    def draw(seed: int, only: list[str] | None, value_bytes: int | None) -> Weather:
        """Six seeds in a row have each limit on a group and on a standalone."""
        draw, is_group = random.Random(seed), seed % 2 == 0
        drawn = [it for it in (*OF_ETCD, *OUR_OWN) if draw.random() < 0.6]
        chosen = {it for it in only or [*drawn, *UPKEEP] if is_group or it != CATCH_UP}
        chosen |= {needed for it in chosen for needed in NEEDS.get(it, [])}
        undone = draw.choice([10, 50]) if "overwrites" in chosen else 100
        return Weather(
            seed,
            LIMITS_MIB[seed % 3],
            is_group,
            value_bytes or VALUE_BYTES[seed % len(VALUE_BYTES)],
            sorted(chosen),
            undone if "undo" in chosen else 0,
            is_frozen=draw.random() < 0.5,
        )


class Clients:
    """They share little of the processors with the members, as if they had other machines."""

    def __init__(self, group: Group, weather: Weather, members: list[int], work: Path) -> None:
        self.group, self.members, self.keys = group, members, 0
        self.plan = {
            "Seed": weather.seed,
            "ValueBytes": weather.value_bytes,
            "UndonePercent": weather.undone_percent,
            "Loads": [it for it in weather.loads if it != CATCH_UP],
            "Quorate": str(quorate_binary()),
            "Etcdctl": str(ETCDCTL),
            "Folder": str(work),
        }

    def addresses(self, member: int) -> dict[str, str]:
        etcd, listeners = self.group.endpoint(member), self.group.environment(member)
        own = listeners.get("QUORATE_CLIENT_LISTEN", "")
        return {"Etcd": etcd, "Client": own, "HTTP": listeners.get("QUORATE_HTTP_LISTEN", etcd)}

    def command(self, part: str, members: list[int], **more: object) -> Command:
        plan = self.plan | {"Members": [*map(self.addresses, members)], "Keys": self.keys} | more
        return [STORM, part, json.dumps(plan)]

    def fill(self, more_keys: int) -> None:
        filled, self.keys = self.keys, self.keys + more_keys
        command = self.command("fill", self.members, Filled=filled)
        process = self.group.processes.start("fill", command)
        process.exited(600)
        self.group.check()
        finished(process)

    def fill_most_of_the_room(self, group: Quorate, value_bytes: int) -> None:
        """In steps, which learn what a key counts."""

        def used() -> float:
            return group.metric(self.members[0], "quorate_key_bytes")

        def room() -> float:
            """It depends on what the present keys weigh in memory."""
            return group.metric(self.members[0], "quorate_key_quota_bytes")

        self.fill(1)
        each = value_bytes + 200.0
        for share in (0.2, 0.7, 0.88, 0.95):
            before = used()
            keys = int((room() * share - before) / each)
            self.fill(keys)
            each = (used() - before) / keys
        print(f"{self.keys} keys take {used() / MIB:.0f} of {room() / MIB:.0f} MiB")
        assert 0.92 < used() / room() < 0.97

    def stand_by(self, member: int) -> Process:
        command = self.command("bystander", [member], From=f"127.200.0.{member}")
        return self.group.processes.start(f"bystander-{member}", command)

    def rage(self, share: ProcessorShare) -> Process:
        return self.group.processes.start(
            "loads", share.around(self.command("loads", self.members))
        )


def report(client: Process) -> dict[str, Any]:
    """Ends it."""
    client.signal(signal.SIGTERM)
    result: dict[str, Any] = json.loads(finished(client).splitlines()[-1])
    return result


class Doctor(threading.Thread):
    """Asks each member for `health` in turn, until `over`."""

    def __init__(self, group: Group, members: list[int]) -> None:
        super().__init__(daemon=True)
        self.group, self.members, self.over = group, members, threading.Event()
        self.failures, self.answers, self.slowest = list[str](), 0, 0.0

    def trouble(self, member: int) -> str:
        if not isinstance(self.group, Quorate):
            return "" if self.group.writable(self.group.endpoint(member)) else "no read within 1 s"
        address = self.group.environment(member)["QUORATE_CLIENT_LISTEN"]
        done = self.group.ask("health", "-o", "json", "--coordinators", address)
        return "" if done.returncode in (0, 6) and done.stdout else done.stderr.strip() or "silence"

    def run(self) -> None:
        while not self.over.wait(1):
            for member in self.members:
                began = time.monotonic()
                if trouble := self.trouble(member):
                    self.failures.append(f"health at member {member}: {trouble}")
                self.answers += not trouble
                self.slowest = max(self.slowest, time.monotonic() - began)
