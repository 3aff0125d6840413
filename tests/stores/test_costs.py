"""What `diff`, `undo`, `events` and the past cost a member, in processor time and in memory."""

import base64
import json
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest

from advised import Advised, ctl
from harness.cgroups import Confined
from harness.checks import Failed
from harness.groups import Quorate
from harness.processes import Processes
from harness.standalone import Single
from harness.waiting import wait_for

LONG = ("--timeout", "10m")
PUTS = 128


def text(given: str) -> str:
    return base64.b64encode(given.encode()).decode()


def fill(group: Quorate, numbers: range, value_bytes: int) -> None:
    value, step = text("v" * value_bytes), max(1, min(PUTS, 1_000_000 // value_bytes))

    def write(start: int) -> None:
        keys = (text(f"k/{it:07}") for it in numbers[start : start + step])
        puts = [{"requestPut": {"key": key, "value": value}} for key in keys]
        with closing(HTTPConnection(group.endpoint(1), timeout=600)) as gateway:
            gateway.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
            answer = gateway.getresponse()
            assert answer.status == 200, answer.read()

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write, range(0, len(numbers), step)))


def revision(group: Quorate) -> int:
    status = group.ask("status", "-o", "json", "--consistency", "linearizable", *LONG)
    return int(json.loads(status.stdout)["revision"])


def change_count(group: Quorate, *command: str) -> None:
    """A large delete, and the write after it, may take longer than a member lets a client wait."""
    before = group.metric(1, "quorate_keys")
    with suppress(Failed):
        ctl(group.endpoints, *command)
    wait_for("the write", 600, lambda: group.metric(1, "quorate_keys") != before)


def delete(group: Quorate, prefix: str) -> int:
    change_count(group, "del", "--prefix", prefix)
    last = group.order("events", "--audit", "--last", "1", "-o", "json", *LONG)
    return int(json.loads(last)["revision"])


def member_ms(group: Quorate, *command: str) -> float:
    """The processor time of member 1 while this command runs."""
    clock = ~group.members[1].popen.pid << 3 | 2
    before = time.clock_gettime(clock)
    group.order(*command)
    return (time.clock_gettime(clock) - before) * 1000


@pytest.fixture
def single(private_network: None, processes: Processes, work: Path) -> Quorate:
    return Single(processes, work / "single")


@pytest.fixture
def group(private_network: None, processes: Processes, work: Path) -> Advised:
    return Advised(processes, work / "group")


@pytest.fixture
def confined(single: Quorate) -> Iterator[Confined]:
    with Confined(single, 512) as member:
        single.start_member(1)
        wait_for("the member to take writes", 60, single.writable)
        assert member.now()[1], "the member runs outside its cgroup"
        yield member
        assert not any(member.kills()), member.timeline()


def test_ten_keys_cost_the_same_among_a_million(single: Quorate) -> None:
    single.start()
    medians = list[list[float]]()
    for numbers in (range(10_000), range(10_000, 1_000_000)):
        fill(single, numbers, 100)
        # So that none is being written during the measurement.
        single.order("snapshot", "take", *LONG)
        rounds = list[list[float]]()
        for number in range(9):
            at = delete(single, f"k/000{number}00")
            commands = [("diff", f"{at - 1}", f"{at}"), ("undo", f"{at}", "--yes")]
            rounds.append([member_ms(single, *command) for command in commands])
        medians.append([statistics.median(it) for it in zip(*rounds, strict=True)])
        print(f"among {numbers.stop} keys, diff and undo take {medians[-1]} ms; first {rounds[0]}")
    assert all(many <= 2 * few for few, many in zip(*medians, strict=True))


def at_once(group: Quorate, commands: list[list[str]]) -> None:
    def run(command: list[str]) -> None:
        group.order(*command, *LONG)

    with ThreadPoolExecutor(len(commands)) as pool:
        list(pool.map(run, commands))


def test_many_read_the_events_at_once(single: Quorate, confined: Confined) -> None:
    fill(single, range(600_000), 16)
    before = confined.now()[1]
    confined.mark("the readers begin")
    began = confined.second()
    at_once(single, [["events", "--audit"]] * 20 + [["events", "--limit", "500"]] * 40)
    peak = max(peaks[1] for second, peaks in list(confined.peaks.items()) if second >= began)
    assert peak - before < 64 << 20


def test_a_store_of_half_the_memory_is_saved_at_past_revisions(
    single: Quorate, confined: Confined, work: Path
) -> None:
    fill(single, range(230_000), 1_000)
    last = revision(single)
    confined.mark("the backups begin")
    saves = [["backup", "save", f"{work}/{it}", "--at", f"{it}"] for it in range(last - 4, last)]
    at_once(single, saves)


@pytest.mark.parametrize(
    ("keys", "value_bytes", "is_written_since", "fits"),
    [
        (480_000, 100, False, True),
        (480_000, 100, True, True),
        (2_400, 100_000, False, True),
        (2_400, 100_000, True, True),
        (250_000, 1_000, False, False),
    ],
)
def test_the_undo_of_a_delete_of_all_keys_kills_no_member(
    group: Advised, work: Path, keys: int, value_bytes: int, is_written_since: bool, fits: bool
) -> None:
    with Confined(group, 512) as members:
        group.begin()
        fill(group, range(keys), value_bytes)
        # A snapshot that is still being written would keep the deleted keys in memory.
        for member in group.numbers:
            group.order("snapshot", "take", "--coordinators", group.client(member), *LONG)
        at = delete(group, "k/")
        if is_written_since:
            change_count(group, "put", "later", "The history lets go of the deleted keys.")
        members.mark("the undo begins")
        done = [group.ask("undo", f"{at}", *flags, *LONG) for flags in ([], ["--yes"])]
        assert [it.returncode for it in done] == [0 if fits else 4] * 2, done[-1].stderr
        if fits:
            wait_for("all to have applied it", 600, lambda: has_all(group, keys))
        else:
            assert "MiB of free memory on every member" in done[0].stderr
            save = done[0].stderr.split("`")[1].replace("FILE", f"{work}/before").split()
            group.order(*save[1:], *LONG)
        assert not any(members.kills()), members.timeline()


def has_all(group: Quorate, keys: int) -> bool:
    return all(group.metric(member, "quorate_keys") >= keys for member in group.numbers)
