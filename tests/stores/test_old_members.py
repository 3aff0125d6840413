"""A member of this release is started in a group that cannot be upgraded in turn. It says what to
do, and that is done as printed. `--old` names the program of the others."""

import os
from pathlib import Path
from unittest.mock import patch

import pytest

from advised import BEFORE, Advised, ctl, read
from harness.omission import LeftOut
from harness.paths import ROOT
from harness.processes import Command, Processes, tool

LAST_RELEASE = "0.4.0"


class Mixed(Advised):
    def __init__(self, processes: Processes, data: Path, old: Path) -> None:
        super().__init__(processes, data)
        self.old, self.upgraded = old, set[int]()
        self.release = tool(old, "--version").split()[1]

    def command(self, member: int) -> Command:
        program, *arguments = super().command(member)
        return [program if member in self.upgraded else self.old, *arguments]

    def upgrade(self, member: int) -> None:
        self.terminate(member)
        self.upgraded.add(member)
        self.start_member(member)

    def level(self) -> str:
        return self.order("member", "raise-level").split()[-1]


@pytest.fixture
def group(
    private_network: None, pytestconfig: pytest.Config, processes: Processes, work: Path
) -> Mixed:
    """At level 9."""
    if not (old := pytestconfig.getoption("old")):
        raise LeftOut("--old must name the program of a release")
    group = Mixed(processes, work / "group", ROOT / old)
    tool("tar", "-xf", ROOT / "tests/data/released/group-9.tar.zst", "-C", work, "saved.snap")
    for member in group.numbers:
        group.start_empty(member)
    with patch.dict(os.environ, LAB_QUORATE=str(group.old)):
        members = map(group.addresses, group.numbers)
        group.order("backup", "restore", str(work / "saved.snap"), *members)
    group.begin()
    assert group.level() == "9"
    return group


def files(directory: Path) -> dict[Path, bytes]:
    return {it: it.read_bytes() for it in directory.rglob("*") if it.is_file()}


def beside_the_last_release(group: Mixed) -> None:
    group.upgrade(1)
    remedy = group.remedy("level_too_low", f"runs {LAST_RELEASE}")
    # It hands the lead back at once, so the command may not see it lead.
    group.ask("member", "transfer-leader", "--to", "1")
    assert not group.writable(group.endpoint(1))
    for member in (2, 3):
        group.caught_up(member)
        ctl(group.endpoint(member), "put", f"through-{member}", "kept")
    assert group.level() == "9"

    group.follow(remedy, "quorate member raise-level")
    group.caught_up(1)
    group.hand_over(3)
    for member in (2, 3):
        group.upgrade(member)
        group.caught_up(member)
    assert not group.reports("level_too_low")
    ctl(group.endpoints, "put", "after", "taken")
    assert [read(group.endpoint(1), f"through-{it}") for it in (2, 3)] == ["kept"] * 2
    assert group.level() == "10"


def beside_an_older_release(group: Mixed) -> None:
    group.terminate(1)
    before = files(group.data / "1")
    group.upgraded.add(1)
    group.start_member(1)
    refused = group.members.pop(1)
    assert refused.exited() != 0
    assert f"runs Quorate {group.release}" in refused.log.read_text()
    assert files(group.data / "1") == before

    group.upgraded.clear()
    group.start_member(1)
    group.caught_up(1)
    group.upgraded = {1, 2}
    for is_forgotten_one_first in (False, True):
        group.stop()
        if is_forgotten_one_first:
            group.start_empty(3)
        for member in group.upgraded:
            group.start_member(member)
        group.caught_up(1)
        assert read(group.endpoint(1), BEFORE) == "kept"
        assert group.level() == "10"


def test_the_advice_leads_to_level_10(group: Mixed) -> None:
    (beside_the_last_release if group.release == LAST_RELEASE else beside_an_older_release)(group)
