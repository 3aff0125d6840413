"""Quorate as the query coordinator of a Milvus, while all rows are counted."""

import argparse
from pathlib import Path

import pytest

from harness.groups import Etcd, Group, Quorate
from harness.processes import Processes
from harness.tls import Secured
from lab import adopt, namesakes
from lab.faults import Faults
from lab.members import Members
from lab.milvus import Separate, Standalone
from lab.restore import Restore
from lab.story import Story

FAULTS = ["renewal", "node", "stop", "leader", "coordinators", "database", "all"]


def started[M: (Separate, Standalone)](kind: type[M], group: Group, work: Path) -> M:
    milvus = kind(group.processes, work / "milvus", group)
    milvus.start()
    return milvus


@pytest.fixture
def group(processes: Processes, work: Path) -> Quorate:
    group = Quorate(processes, work / "group", coordinator=True)
    group.start()
    return group


@pytest.fixture
def secured(processes: Processes, work: Path) -> Secured:
    group = Secured(processes, work / "group", coordinator=True)
    group.start()
    return group


@pytest.mark.gate
def test_a_story_with_the_coordinator_of_milvus(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    group = (Etcd if options.on_etcd else Quorate)(processes, work / "group")
    group.start()
    started(Standalone, group, work)
    Story(found).run()


@pytest.mark.gate
def test_a_story_with_tls(secured: Secured, work: Path, found: dict[str, object]) -> None:
    secured.confine("by-dev/")
    milvus = started(Separate, secured, work)
    Story(found).run()
    namesakes.check(secured)
    milvus.check()


@pytest.mark.parametrize("shape", ["separate", "standalone"])
def test_the_loads_of_milvus_are_adopted(
    shape: str, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    group = Quorate(processes, work / "group")
    group.start()
    adopt.run(group, shape == "standalone", work, found)


@pytest.mark.defaults(times=10)
def test_processes_are_killed_and_stopped(
    secured: Secured, options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    faults = Faults(secured, started(Separate, secured, work), work, found)
    with faults.judge.watching_unless_timed():
        faults.run(FAULTS, options.times)


def test_members_are_replaced(group: Quorate, work: Path, found: dict[str, object]) -> None:
    Members(group, started(Separate, group, work), work, found).run(["members"], 1)


def test_a_backup_under_load_is_restored(
    group: Quorate, work: Path, found: dict[str, object]
) -> None:
    Restore(group, started(Standalone, group, work), work, found).run()
