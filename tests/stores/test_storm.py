"""Greedy clients, all at once, on members whose store is nearly full. tests/README.md has more."""

import os
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from advised import ctl
from catch_up import catch_up
from harness.backups import Three
from harness.cgroups import MIB, Confined, ProcessorShare
from harness.checks import Failed
from harness.groups import Etcd, Group, Quorate
from harness.paths import TOOLS
from harness.processes import Processes
from harness.standalone import Single
from harness.waiting import wait_for
from weather import CATCH_UP, OF_ETCD, Clients, Doctor, Weather, report

ETCD = os.environ.get("LAB_ETCD")
AWAY_AFTER_SECONDS = 8
# Before the follower wakes, the leader may need three snapshots, of 90 s each in the storm.
CATCH_UP_SECONDS = 540
# Past states are kept for two minutes after the last question.
CALM_SECONDS = 150


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    metafunc.parametrize("seed", metafunc.config.getoption("seeds"))


@pytest.fixture
def weather(seed: int, pytestconfig: pytest.Config) -> Weather:
    weather = Weather.draw(seed, *map(pytestconfig.getoption, ["loads", "value_bytes"]))
    if ETCD:
        weather.loads, weather.undone_percent = [it for it in weather.loads if it in OF_ETCD], 0
    print(f"\n{weather}")
    return weather


@pytest.fixture
def members(
    private_network: None, processes: Processes, work: Path, weather: Weather
) -> Iterator[Confined]:
    data, continuous = work / "group", work / "continuous"
    continuous.mkdir()
    group: Group
    if ETCD:
        group = Etcd(processes, data)
        group.programs = TOOLS.parent / f"etcd/etcd-{ETCD}/usr/bin"
        group.numbers = group.numbers if weather.is_group else (1,)
    elif weather.is_group:
        group = Three(processes, data)
        group.settings["QUORATE_BACKUP__TO"] = str(continuous)
    else:
        group = Single(processes, data)
        group.arguments += ["--backup-to", continuous]
    if isinstance(group, Quorate):
        # The greedy commands run at 127.0.0.1, and an address that holds much is refused.
        group.scraper = "127.200.1.1"
    with Confined(group, weather.mib) as members:
        for member in group.numbers:
            group.start_member(member)
        if weather.is_group:
            group.found()
        wait_for("the group to take writes", 30, group.writable)
        assert all(members.now().values()), "a member runs outside its cgroup"
        yield members
    for folder in (data, continuous):
        shutil.rmtree(folder)


@pytest.fixture
def share() -> Iterator[ProcessorShare]:
    share = ProcessorShare(1)
    yield share
    share.remove()


def blow(members: Confined, weather: Weather, order: list[int], seconds: int) -> list[str]:
    """Waits for the end of the storm, which a catch-up may put off. What went wrong."""
    group, began = members.group, time.monotonic()
    steps: Iterator[None] = iter([])
    if isinstance(group, Quorate) and CATCH_UP in weather.loads:
        steps = catch_up(group, order[0], order[2], members.mark, weather.is_frozen)

    def is_over() -> bool:
        group.check()
        lasted = time.monotonic() - began
        return bool(lasted > AWAY_AFTER_SECONDS and next(steps, True) and lasted > seconds)

    try:
        wait_for("the catch-up", seconds + CATCH_UP_SECONDS, is_over, 0.5)
    except Failed as error:
        return [f"kills of each member: {members.kills()}; {error}"]
    finally:
        members.mark("the storm is over")
    return []


def judge_loads(outcomes: dict[str, dict[str, int]]) -> Iterator[str]:
    for load, counts in outcomes.items():
        print(f"{load}: {counts.get('done', 0)} done")
        for outcome, count in sorted(counts.items(), key=lambda it: -it[1]):
            if outcome != "done":
                print(f"    {count} {outcome}")
        kinds = {outcome.partition(":")[0] for outcome in counts}
        # A greedy call may have to wait for as long as the storm lasts.
        if "mistaken" in kinds or not kinds & {"done", "refused", "unanswered"}:
            yield f"the load {load} did not run as it should: {counts}"


def comes_to_rest(members: Confined, group: Quorate, filled: dict[int, int]) -> None:
    """The state may have grown into the rest of its room, and caches may have filled."""
    # The history counts apart, and outlasts the storm by minutes.
    leader = wait_for("a leader", 10, group.leader)
    ctl(group.endpoint(leader), "compact", f"{group.metric(leader, 'quorate_key_revision'):.0f}")
    most = max(filled.values()) / 0.95 + (members.mib / 16 + 8) * MIB

    def is_back() -> bool:
        group.check()
        return max(members.now().values()) <= most

    wait_for(f"the memory to fall to {most / MIB:.0f} MiB", CALM_SECONDS, is_back, 0.2)
    members.mark("the memory is back")


def test_storm(
    share: ProcessorShare,  # first, so that it is removed last
    members: Confined,
    weather: Weather,
    work: Path,
    pytestconfig: pytest.Config,
) -> None:
    group = members.group
    leader = wait_for("a leader", 30, group.leader)
    order = sorted(group.numbers, key=lambda it: it != leader)
    clients = Clients(group, weather, order, work)
    try:
        if isinstance(group, Quorate):
            clients.fill_most_of_the_room(group, weather.value_bytes)
        else:
            # etcd tells no room, and would be killed by as many keys as Quorate takes.
            clients.fill(weather.mib * MIB // 4 // (weather.value_bytes + 150))
        for member in order:
            group.caught_up(member)
        filled = members.now()
        bystanders = [clients.stand_by(member) for member in order[:2]]
        wait_for("the bystanders", 30, lambda: all("stands by" in it.tail() for it in bystanders))
        members.mark("the storm begins")
        doctor, loads = Doctor(group, order[:2]), clients.rage(share)
        doctor.start()
        faults = blow(members, weather, order, pytestconfig.getoption("seconds"))
        raged = report(loads)
        faults += judge_loads(raged["loads"])
        print(f"the loads took {raged['cpu_seconds']} s of processor time")
        doctor.over.set()
        doctor.join()
        print(f"health: {doctor.answers} answers, the slowest after {doctor.slowest:.1f} s")
        faults += doctor.failures[:5]
        for bystander in bystanders:
            seen = report(bystander)
            failures = seen.pop("failures")
            print(f"{bystander.name}: {seen}, {len(failures)} failures")
            faults += [f"{bystander.name}: {it}" for it in failures[:5]]
            faults += [f"an election: {seen['terms']}"] if len(seen["terms"]) > 1 else []
        if isinstance(group, Quorate):
            if faults:
                raise Failed("\n".join(faults))
            comes_to_rest(members, group, filled)
            group.check()
        else:
            print(f"etcd {ETCD} fares thus:", *faults or ["no fault"], sep="\n")
    except (Failed, AssertionError) as error:
        print(members.timeline())
        error.add_note(f"repeat it with `cargo xtask stores test_storm.py --seeds {weather.seed}`")
        raise
