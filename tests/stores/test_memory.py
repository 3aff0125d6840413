"""Members in cgroups with a memory limit and the default quota, and a Go client that fills them."""

import json
import re
import signal
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from advised import Advised, ctl, refusal
from harness.backups import until_backed_up
from harness.cgroups import MemoryLimit
from harness.paths import TOOLS
from harness.processes import Command, Processes
from harness.remedies import finished
from harness.waiting import wait_for

MIB = 1 << 20
FILLER = TOOLS / "filler/usr/bin/filler"
PATIENCE = 900


class Limited(Advised):
    def __init__(self, processes: Processes, data: Path, mib: int) -> None:
        super().__init__(processes, data)
        self.limits = {member: MemoryLimit(mib * MIB) for member in self.numbers}
        self.peak = 0

    def command(self, member: int) -> Command:
        return self.limits[member].around(super().command(member))

    def watch_peak(self, over: threading.Event) -> None:
        while not over.wait(0.02):
            self.peak = max(self.peak, *(it.anonymous_bytes() for it in self.limits.values()))

    def until(self, what: str, holds: Callable[[], object]) -> None:
        """Fails as soon as a member is killed."""

        def holds_with_all_alive() -> object:
            self.check()
            return holds()

        wait_for(what, PATIENCE, holds_with_all_alive, 0.5)

    def catches_up_by_snapshot(self, member: int) -> None:
        self.start_empty(member)
        installed = "quorate_raft_snapshots_installed_total"
        self.until("the snapshot", lambda: self.metric(member, installed) > 0)
        self.until("the catch-up", lambda: self.writable(self.endpoint(member)))


@pytest.fixture
def group(private_network: None, processes: Processes, work: Path, mib: int) -> Iterator[Limited]:
    group, over = Limited(processes, work / "group", mib), threading.Event()
    watcher = threading.Thread(target=group.watch_peak, args=[over])
    watcher.start()
    yield group
    over.set()
    watcher.join()
    group.stop()
    kills = [limit.kills() for limit in group.limits.values()]
    for limit in group.limits.values():
        limit.remove()
    print(f"peak of anonymous memory: {group.peak // MIB} of {mib} MiB; kills: {kills}")
    assert kills == [0, 0, 0]


@pytest.mark.parametrize(
    ("mib", "value_bytes", "least_mib"),
    [(256, MIB, 32), (256, 16, 32), (1024, MIB, 200), (1024, 1024, 200)],
)
def test_a_full_store_kills_no_member(
    group: Limited, processes: Processes, work: Path, mib: int, value_bytes: int, least_mib: int
) -> None:
    (work / "continuous").mkdir()
    group.settings["QUORATE_BACKUP__TO"] = str(work / "continuous")
    # So that a member that is away soon needs a snapshot, however small the entries are.
    group.settings["QUORATE_RAFT__SNAPSHOT_EVERY_BYTES"] = str(16 * MIB)
    group.begin()
    assert f"does not fit into this member's {mib} MiB" in group.members[1].log.read_text()
    filler = processes.start("filler", [FILLER, group.endpoints, str(value_bytes)])

    def says(words: str) -> bool:
        filler.check()
        return words in filler.log.read_text()

    group.until("NOSPACE", lambda: says("full with"))
    assert "more memory" in group.remedy("quota_full", f"{mib} MiB of memory of member")
    assert "NOSPACE" in ctl(group.endpoints, "alarm", "list")
    held = group.metric(1, "quorate_key_bytes")
    assert held >= least_mib * MIB

    # All that follows happens while the client overwrites every key as fast as it can.
    group.order("snapshot", "take", "--timeout", "5m")
    group.order("backup", "save", str(work / "saved"), "--timeout", "5m")
    leader = wait_for("a leader", 60, group.leader)
    away = leader % 3 + 1
    group.kill(away)
    written = group.metric(leader, "quorate_raft_last_log_index")
    purged = "quorate_raft_purged_index"
    group.until("a purge", lambda: all(group.metric(it, purged) > written for it in group.members))
    group.catches_up_by_snapshot(away)

    filler.signal(signal.SIGTERM)
    report = re.findall(r"^\d+ overwrites.*", finished(filler), re.MULTILINE)
    until_backed_up(lambda: group.ask("status", "-o", "json").stdout, PATIENCE)
    group.is_mended("quota_full")
    print(f"{held // MIB:.0f} MiB of keys fit; {report[0]}")


def quota(group: Advised) -> int:
    setting = json.loads(group.order("settings", "get", "etcd_quota_bytes", "-o", "json"))
    return int(setting["value"])


def test_the_smallest_member_sets_the_limit_until_it_has_more(
    private_network: None, processes: Processes, work: Path
) -> None:
    group = Advised(processes, work / "group")
    group.begin()
    group.hand_over(1)
    group.terminate(3)
    group.settings["QUORATE_MEMORY_BYTES"] = str(64 * MIB)
    group.start_member(3)
    group.settings.clear()
    for number in range(6):
        ctl(group.endpoint(1), "put", f"large-{number}", given="x" * MIB)
    assert "more memory" in group.remedy("quota_full", "64 MiB of memory of member 3")
    assert "space exceeded" in refusal(group, "put", "another", given="x" * MIB)
    assert group.ask("settings", "set", "member_memory_bytes=0").returncode == 2
    group.terminate(3)
    group.start()
    group.is_mended("quota_full")
    ctl(group.endpoints, "put", "another", given="x" * MIB)


def test_the_start_advises_the_quota_that_a_bootstrap_derives(
    private_network: None, processes: Processes, work: Path
) -> None:
    group = Advised(processes, work / "group")
    group.settings["QUORATE_MEMORY_BYTES"] = str(1024 * MIB)
    group.variables["QUORATE_QUOTA_FOR_MEMORY"] = "1Gi"
    group.begin()
    assert quota(group) // MIB == 742
    group.order("settings", "set", "etcd_quota_bytes=2GiB")
    group.found()
    assert quota(group) == 2048 * MIB, "a chosen quota stays"
    log = group.members[1].log
    group.follow(log.read_text(), "quorate settings set")
    group.terminate(1)
    group.start()
    group.caught_up(1)
    assert log.read_text().count("does not fit") == 1
