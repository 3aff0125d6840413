"""Each finding about members is caused, and the command in its remedy is run as it is printed.
Then the finding must be gone, and every member must serve etcdctl."""

import re
import shutil
from pathlib import Path

import pytest

from advised import Advised
from harness.backups import until_backed_up
from harness.command_line import Typed
from harness.paths import ROOT
from harness.processes import Processes
from harness.remedies import printed

ADD, REPLACE = "quorate member add", "quorate member replace"


@pytest.fixture
def group(private_network: None, processes: Processes, work: Path) -> Advised:
    return Advised(processes, work / "group")


def back_up(group: Advised) -> None:
    group.settings["QUORATE_BACKUP__TO"] = str(group.data.with_name("backups"))
    group.begin()
    until_backed_up(lambda: group.ask("status", "-o", "json").stdout)


def recover_member_1(group: Advised) -> None:
    """Members 2 and 3 are taken for lost, but come back with their data."""
    group.begin()
    group.stop()
    Typed(group, "member", "recover", "--data-dir", group.data / "1", "--yes").succeeds()
    group.start_member(1)
    group.caught_up(1)
    for member in (2, 3):
        group.start_empty(member)
    for member in (2, 3):
        group.remedy("member_shut_out", "is fenced", at=member)


@pytest.mark.parametrize("has_backup", [False, True])
def test_no_group_is_founded(group: Advised, has_backup: bool) -> None:
    if has_backup:
        back_up(group)
        group.stop()
    for member in group.numbers:
        group.empty(member)
    remedy = group.remedy("no_group", "a backup" if has_backup else "")
    members = " ".join(map(group.addresses, group.numbers))
    group.follow(remedy, "quorate member bootstrap", MEMBERS=members)
    group.is_mended("no_group", before="")


@pytest.mark.parametrize("has_backup", [False, True])
def test_no_group_joins_one(group: Advised, has_backup: bool) -> None:
    if has_backup:
        back_up(group)
    else:
        group.begin()
    group.start_empty(4)
    remedy = group.remedy("no_group", "a backup" if has_backup else "", at=4)
    group.follow(remedy, ADD, **group.choices(4))
    group.is_mended("no_group")


def test_two_voters(group: Advised) -> None:
    group.numbers = (1, 2)
    group.begin()
    remedy = group.remedy("two_voters")
    group.start_empty(3)
    group.follow(remedy, ADD, **group.choices(3))
    group.is_mended("two_voters")


@pytest.mark.parametrize("verb", ["add", "remove"])
def test_learner(group: Advised, verb: str) -> None:
    group.begin()
    group.start_empty(4)
    group.order("member", "add", "--learner", group.addresses(4))
    group.follow(group.remedy("learner"), f"quorate member {verb}")
    if verb == "remove":
        group.kill(4)
    group.is_mended("learner")


@pytest.mark.parametrize("says", ["does not answer", "has lost its data"])
def test_member_away_without_its_data(group: Advised, says: str) -> None:
    group.begin()
    group.kill(3)
    if says == "has lost its data":
        group.empty(3)
    remedy = group.remedy("member_away", says)
    if 3 not in group.members:
        group.empty(3)
    group.follow(remedy, REPLACE)
    group.is_mended("member_away")


@pytest.mark.parametrize(("reason", "at"), [("member_away", 1), ("member_shut_out", 3)])
def test_a_member_is_empty_for_the_second_time(group: Advised, reason: str, at: int) -> None:
    group.settings["QUORATE_AUTO_REJOIN"] = "true"
    group.begin()
    group.empty(3)
    group.is_mended("member_away")
    group.empty(3)
    group.remedy("member_away", "for the second time")
    group.follow(group.remedy(reason, "has lost its data", at), REPLACE)
    group.is_mended(reason)


@pytest.mark.parametrize("reason", ["member_away", "member_shut_out"])
def test_a_member_runs_on_an_old_volume(group: Advised, work: Path, reason: str) -> None:
    group.begin()
    group.kill(3)
    (group.data / "3").rename(work / "old")
    group.empty(3)
    group.order("member", "replace", "3")
    group.kill(3)
    shutil.rmtree(group.data / "3")
    (work / "old").rename(group.data / "3")
    group.start_empty(3)
    if reason == "member_away":
        remedy = group.remedy(reason, "old volume")
    else:
        remedy = group.last_words(3, "old volume")
    group.empty(3)
    group.follow(remedy, REPLACE)
    group.is_mended(reason)


def test_member_away_has_moved(group: Advised) -> None:
    group.begin()
    group.kill(3)
    group.moved.add(3)
    group.start_empty(3)
    remedy = group.remedy("member_away", "does not answer")
    group.follow(remedy, "quorate member update", **group.choices(3))
    group.is_mended("member_away")


def test_member_shut_out_has_moved(group: Advised) -> None:
    group.begin()
    group.kill(3)
    group.moved.add(3)
    group.start_empty(3)
    group.follow(group.remedy("member_shut_out", "another address", at=3), "quorate member update")
    group.is_mended("member_shut_out")


def test_member_shut_out_was_removed(group: Advised) -> None:
    group.begin()
    group.order("member", "remove", "3")
    remedy = group.last_words(3, "was removed")
    group.empty(3)
    group.follow(remedy, ADD, **group.choices(3))
    group.is_mended("member_shut_out")


def test_member_shut_out_with_most_others(group: Advised) -> None:
    group.begin()
    for member in (2, 3):
        group.kill(member)
    for member in (2, 3):
        group.empty(member)
    remedy = group.remedy("member_shut_out", "has lost its data", at=3)
    group.terminate(1)
    command = printed(remedy, "quorate member recover", DIR=group.data / "1")
    # What may lose data is never printed with its consent.
    assert "repeat with --yes" in group.terminal().run(command, code=4)
    done = group.terminal().run(f"{command} --yes")
    group.start_empty(1)
    for step in re.findall(rf"^  ({ADD} .*)", done, re.M):
        group.terminal().run(step)
    group.is_mended("member_shut_out")


def test_member_shut_out_by_a_fence_joins_the_new_group(group: Advised) -> None:
    recover_member_1(group)
    remedy = group.remedy("member_shut_out", "has replaced its group", at=2)
    for member in (2, 3):
        group.empty(member)
    for member in (2, 3):
        group.follow(remedy, ADD, **group.choices(member))
    group.is_mended("member_shut_out")


def test_member_shut_out_by_a_mistaken_recovery(group: Advised) -> None:
    recover_member_1(group)
    remedy = group.remedy("member_shut_out", "has replaced its group", at=2)
    group.kill(1)
    group.follow(remedy, "quorate member unfence")
    group.is_rid_of("member_shut_out")
    # The old group still counts the member that the recovery took from it.
    group.empty(1)
    group.follow(group.remedy("member_shut_out", "has lost its data"), REPLACE)
    group.is_mended("member_shut_out")


def test_old_member_running(group: Advised) -> None:
    recover_member_1(group)
    remedies = {it: group.remedy("old_member_running", f"member {it} of") for it in (2, 3)}
    for member in remedies:
        group.empty(member)
    for member, remedy in remedies.items():
        group.follow(remedy, ADD, **group.choices(member))
    group.is_mended("old_member_running")


def test_level_can_rise(group: Advised, work: Path) -> None:
    """A new group begins at the newest level, so this one comes from a release's backup."""
    for member in group.numbers:
        group.start_empty(member)
    # A restore writes a note beside its source.
    group.restoring(shutil.copy(ROOT / "tests/manual/level-10.snap", work)).succeeds()
    group.begin()
    group.follow(group.remedy("level_can_rise"), "quorate member raise-level")
    group.is_mended("level_can_rise")
