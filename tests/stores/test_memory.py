"""Members in cgroups with a memory limit and the default quota, and a Go client that fills them."""

import base64
import json
import re
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest

from advised import Advised, ctl, refusal
from catch_up import catch_up
from harness.backups import until_backed_up
from harness.cgroups import MIB, Confined
from harness.omission import LeftOut
from harness.paths import TOOLS
from harness.processes import Processes
from harness.remedies import finished
from harness.standalone import Single
from harness.waiting import wait_for

FILLER = TOOLS / "filler/usr/bin/filler"
PATIENCE = 900


@pytest.fixture
def group(private_network: None, processes: Processes, work: Path) -> Advised:
    return Advised(processes, work / "group")


@pytest.fixture
def members(group: Advised, mib: int) -> Iterator[Confined]:
    with Confined(group, mib) as members:
        yield members
        assert not any(members.kills()), members.timeline()


class Filler:
    """Fills the store through these members, and then overwrites every key as fast as it can."""

    def __init__(self, group: Advised, through: list[int], value_bytes: int) -> None:
        self.group, endpoints = group, ",".join(map(group.endpoint, through))
        self.process = group.processes.start("filler", [FILLER, endpoints, str(value_bytes)])
        self.until("NOSPACE", lambda: "full with" in self.process.log.read_text())
        self.held = group.metric(through[0], "quorate_key_bytes")

    def until(self, what: str, holds: Callable[[], object]) -> None:
        """Fails as soon as a member is killed."""

        def holds_with_all_alive() -> object:
            self.group.check()
            self.process.check()
            return holds()

        wait_for(what, PATIENCE, holds_with_all_alive, 0.5)

    def leaves_behind(self, leader: int, away: int, members: Confined) -> None:
        """That member holds all keys when a snapshot with other values arrives."""
        self.until("all keys", lambda: self.group.metric(away, "quorate_key_bytes") >= self.held)
        steps = catch_up(self.group, leader, away, members.mark)
        self.until("the catch-up", lambda: next(steps, True))

    def end(self) -> None:
        self.process.signal(signal.SIGTERM)
        said = finished(self.process)
        report = re.findall(r"^(?:deleted in|\d+ overwrites).*", said, re.MULTILINE)
        print(f"{self.held // MIB:.0f} MiB of keys fit; {'; '.join(report)}")


@pytest.mark.parametrize(
    ("mib", "value_bytes", "least_mib"),
    [
        *[(256, size, 100) for size in (16, 350, 100_000, MIB)],
        *[(1024, size, 600) for size in (350, 100_000)],
    ],
)
def test_a_full_store_kills_no_member(
    group: Advised, members: Confined, work: Path, mib: int, value_bytes: int, least_mib: int
) -> None:
    (work / "continuous").mkdir()
    group.settings["QUORATE_BACKUP__TO"] = str(work / "continuous")
    group.begin()
    group.hand_over(1)
    assert f"does not fit into this member's {mib} MiB" in group.members[1].log.read_text()
    filler = Filler(group, [1, 2], value_bytes)
    assert "more memory" in group.remedy("quota_full", f"{mib} MiB of memory of member")
    assert "NOSPACE" in ctl(group.endpoints, "alarm", "list")

    filler.leaves_behind(1, 3, members)
    group.order("backup", "save", str(work / "saved"), "--timeout", "5m")
    filler.end()
    until_backed_up(lambda: group.ask("status", "-o", "json").stdout, PATIENCE)
    group.is_mended("quota_full")
    assert filler.held >= least_mib * MIB


@pytest.mark.parametrize("mib", [7 << 10])
def test_the_whole_quota_fits(group: Advised, members: Confined, mib: int) -> None:
    free_kib = int(re.findall(r"MemAvailable: *(\d+)", Path("/proc/meminfo").read_text())[0])
    if free_kib >> 10 < 2 * mib:
        raise LeftOut(f"a member and a learner need {2 * mib} MiB of free memory")
    group.numbers = (1,)
    group.begin()
    group.start_empty(2)
    group.order("member", "add", "--learner", group.addresses(2))
    filler = Filler(group, [1], 350)
    filler.leaves_behind(1, 2, members)
    filler.end()
    assert filler.held >= quota(group) - 2 * MIB == (4 << 30) - 2 * MIB


@pytest.mark.parametrize("mib", [1024])
def test_the_room_follows_a_limit_that_changes(group: Advised, members: Confined, mib: int) -> None:
    group.begin()

    def has_room(mib: int) -> bool:
        return bool(abs(group.metric(1, "quorate_key_quota_bytes") / MIB - mib) < 2)

    wait_for("the room of 1 GiB", 30, lambda: has_room(742))
    members.limits[2].resize(256 * MIB)
    wait_for("the room of 256 MiB", 30, lambda: has_room(137))
    members.limits[2].resize(mib * MIB)
    wait_for("the room of 1 GiB again", 30, lambda: has_room(742))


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
    group.settings["QUORATE_MEMORY_BYTES"] = str(100 * MIB)
    group.start_member(3)
    group.settings.clear()
    for number in range(15):
        ctl(group.endpoint(1), "put", f"large-{number}", given="x" * MIB)
    assert "more memory" in group.remedy("quota_full", "100 MiB of memory of member 3")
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


@pytest.fixture
def single(private_network: None, processes: Processes, work: Path) -> Single:
    return Single(processes, work / "single")


def start(single: Single) -> None:
    """`Single.start` would leave it outside its cgroup."""
    single.start_member(1)
    wait_for("the member to take writes", 60, single.writable)


@pytest.fixture
def member(single: Single) -> Iterator[Confined]:
    with Confined(single, 256) as member:
        start(single)
        yield member
        assert not any(member.kills()), member.timeline()


def fill_with(single: Single, prefix: str, value_bytes: int, puts: int) -> int:
    """Until the store is full. Returns the number of keys."""
    value, count = text("v" * value_bytes), 0
    with closing(HTTPConnection(single.endpoint(1), timeout=60)) as gateway:
        while True:
            keys = (text(f"{prefix}/{it:07}") for it in range(count, count + puts))
            steps = [{"requestPut": {"key": key, "value": value}} for key in keys]
            if refused := transact(gateway, steps):
                assert "database space exceeded" in refused
                return count
            count += puts


def transact(gateway: HTTPConnection, steps: Sequence[object]) -> str:
    """The refusal, if any."""
    gateway.request("POST", "/v3/kv/txn", json.dumps({"success": steps}))
    answer = gateway.getresponse()
    said = answer.read().decode()
    return "" if answer.status == 200 else said


def text(given: str) -> str:
    return base64.b64encode(given.encode()).decode()


@pytest.mark.parametrize(("first", "then", "puts"), [(2_000, 12_000, 1), (350, 1_500, 128)])
def test_the_room_of_scattered_deletes_takes_values_of_another_size(
    single: Single, member: Confined, first: int, then: int, puts: int
) -> None:
    starts = range(0, fill_with(single, "old", first, 128), 8)
    ranges = ({"key": f"old/{it + 1:07}", "rangeEnd": f"old/{it + 8:07}"} for it in starts)
    steps = [{"requestDeleteRange": {end: text(it[end]) for end in it}} for it in ranges]
    with closing(HTTPConnection(single.endpoint(1), timeout=60)) as gateway:
        for at in range(0, len(steps), 100):
            assert not transact(gateway, steps[at : at + 100])
    member.mark("seven of eight keys are deleted")
    assert fill_with(single, "new", then, puts) * then > 70 * MIB


def restore(single: Single, member: Confined, *arguments: str | Path) -> tuple[int, str]:
    """Within the member's limit."""
    command = member.limits[1].around([single.binary, "backup", "restore", *arguments])
    done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603
    return done.returncode, done.stderr


def test_a_full_volume_is_restored_within_its_limit_and_names_it_within_less(
    single: Single, member: Confined, work: Path
) -> None:
    keys = fill_with(single, "k", 100_000, 4)
    single.order("backup", "save", str(work / "file"))
    before = json.loads(single.ask("status", "-o", "json").stdout)["revision"]
    ctl(single.endpoints, "del", "k/0000000")
    until_backed_up(lambda: single.ask("status", "-o", "json").stdout, PATIENCE)
    single.terminate(1)
    member.limits[1].resize(128 * MIB)
    single.start_member(1)
    small = single.members.pop(1)
    assert (small.exited(), "needs at least" in small.tail()) == (4, True), small.tail()
    (work / "empty").mkdir()
    elsewhere = ["--data-dir", str(work / "empty"), "--backup-dir", str(work / "none")]
    for source in (work / "file", single.backups, single.volume):
        code, said = restore(single, member, source, *elsewhere, "--dry-run")
        assert (code, "needs at least" in said) == (4, True), said

    member.limits[1].resize(256 * MIB)
    in_place = ["--data-dir", str(single.volume), "--backup-dir", str(single.backups)]
    code, said = restore(single, member, single.backups, *elsewhere, "--at", str(before))
    assert (code, "with another state" in said) == (4, True), said
    code, said = restore(single, member, single.backups, *in_place, "--replace-volume")
    assert code == 0, said
    start(single)
    assert single.metric(1, "quorate_keys") == keys - 1

    ctl(single.endpoints, "del", "--prefix", "k/")
    ctl(single.endpoints, "put", "later", "The history lets go of the deleted keys.")
    single.order("snapshot", "take")
    single.terminate(1)
    member.limits[1].resize(128 * MIB)
    start(single)


def test_a_command_in_the_cgroup_of_a_member_names_the_memory_and_kills_nobody(
    single: Single, member: Confined, work: Path
) -> None:
    def beside(*words: str | Path) -> subprocess.CompletedProcess[str]:
        line = member.limits[1].around([single.binary, *words])
        env = single.shell()
        return subprocess.run(line, capture_output=True, text=True, check=False, env=env)

    single.order("backup", "save", str(work / "small"))
    assert beside("backup", "verify", work / "small").returncode == 0
    fill_with(single, "k", 100_000, 4)
    before = json.loads(single.ask("status", "-o", "json").stdout)["revision"]
    ctl(single.endpoints, "del", "k/0000000")
    until_backed_up(lambda: single.ask("status", "-o", "json").stdout, PATIENCE)
    continuous = single.backups / "continuous"
    for harmless in (["node", "list"], ["keys", "list"], ["backup", "save", str(work / "file")]):
        done = beside(*harmless)
        assert done.returncode == 0, done.stderr
    for large in (
        ["backup", "verify", str(work / "file")],
        ["backup", "verify", str(continuous)],
        ["undo", "--to", str(before), "--prefix", "k/", "--backup", str(continuous)],
        # It does not know beforehand what it needs.
        ["collection", "put", "--file", "/dev/zero"],
    ):
        done = beside(*large)
        assert done.returncode > 0 and "of its cgroup" in done.stderr + done.stdout, done
    assert single.writable()
