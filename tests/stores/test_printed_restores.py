"""The restore that is printed beside an empty volume gives the state that the operator wants."""

import json
import shutil
from pathlib import Path

import pytest

from advised import Advised, ctl, read
from harness.backups import One, until_backed_up
from harness.groups import Quorate
from harness.object_store import Store
from harness.processes import Processes
from harness.remedies import Shell, commands
from harness.waiting import wait_for

pytestmark = pytest.mark.usefixtures("private_network")

ID = "by-dev/meta/session/id"
BOOKS = "by-dev/meta/root-coord/database/collection-info/1/7"
SEGMENT = "by-dev/meta/datacoord-meta/s/7/1/1"


def backed_up(group: Quorate) -> None:
    until_backed_up(lambda: group.order("status", "-o", "json"))


def restores(said: str) -> list[str]:
    return [it for it in commands(said) if it.startswith("quorate backup restore")]


def refusal(group: One) -> str:
    typed = group.attempt()
    typed.fails("has no data, but there are backups")
    return typed.said()


class Trial(One):
    """On other ports, with the backups of the real one."""

    port = 2389

    def __init__(self, real: One, data: Path) -> None:
        super().__init__(real.processes, data)
        self.arguments = [self.volume if it == real.volume else it for it in real.arguments]

    def environment(self, member: int) -> dict[str, str]:
        return super().environment(member + 1) | {"QUORATE_ETCD_LISTEN": self.endpoint(member)}

    def shell(self) -> dict[str, str]:
        own = self.environment(1)
        return own | {"QUORATE_COORDINATORS": own["QUORATE_CLIENT_LISTEN"]}


@pytest.mark.parametrize("is_continuous", [True, False])
def test_a_standalone_prints_no_restore_that_brings_a_loss_back(
    is_continuous: bool, processes: Processes, work: Path
) -> None:
    group = One(processes, work / "group")
    group.arguments += [] if is_continuous else ["--backup-to", "off"]
    group.start()
    group.order("milvus", "new")
    for key, value in ((ID, "1"), (BOOKS, "\x12\x07\x0a\x05books"), (SEGMENT, "\x28\x09\x30\x04")):
        ctl(group.endpoints, "put", key, value)
    save = ("backup", "save", "--dir", str(group.backups))
    group.order(*save)
    if is_continuous:
        backed_up(group)
    ctl(group.endpoints, "del", SEGMENT)
    group.order(*save)
    if is_continuous:
        backed_up(group)
    group.wipe()

    shell = Shell(processes, {})
    if is_continuous:
        target = f"--data-dir {group.volume} --backup-dir {group.backups}"
        assert "--at " in shell.run(f"quorate backup restore {group.backups} {target}", 7)
    (restore,) = restores(refusal(group))
    shell.run(restore)
    group.start()
    assert read(group.endpoints, SEGMENT) and not group.reports("milvus_segments_lost")


@pytest.mark.parametrize("place", ["directory", "bucket", "files"])
def test_a_trial_does_not_displace_an_idle_group(
    place: str, processes: Processes, work: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = One(processes, work / "real")
    source = str(real.backups)
    if place == "bucket":
        store = Store(processes, work / "store")
        source = store.location("group")
        real.arguments += ["--backup-to", source]
        for name, value in store.variables.items():
            monkeypatch.setenv(name, value)
    real.start()
    ctl(real.endpoints, "put", "whose", "real")
    backed_up(real)

    trial = Trial(real, work / "trial")
    trial.arguments += ["--backup-to", "off"] if place == "files" else []
    target = f"--data-dir {trial.volume} --backup-dir {real.backups}"
    Shell(processes, trial.environment(1)).run(f"quorate backup restore '{source}' {target}")
    trial.start()
    ctl(trial.endpoints, "put", "whose", "trial")
    trial.order("backup", "save", "--dir", str(real.backups))
    if place != "files":
        backed_up(trial)
    if place == "bucket":
        wait_for("a look into the bucket", 10, lambda: "as a copy" in real.members[1].tail())
    trial.stop()

    real.stop()
    real.start()
    assert read(real.endpoints, "whose") == "real" and not real.reports("backup_forked")
    real.wipe()
    Shell(processes, {}).run(restores(refusal(real))[0])
    real.start()
    assert read(real.endpoints, "whose") == "real"


def test_the_own_file_comes_before_a_stranger_in_the_same_place(
    processes: Processes, work: Path
) -> None:
    shared = str(work / "shared")
    ours, other = One(processes, work / "ours"), One(processes, work / "other")
    for group, to in ((ours, "off"), (other, shared)):
        group.arguments += ["--backup-to", to]
        group.start()
        ctl(group.endpoints, "put", "whose", group.data.name)
        if group is ours:
            group.order("backup", "save", "--dir", str(group.backups))
        else:
            backed_up(group)
        group.wipe()
    ours.arguments = [*ours.arguments[:-1], shared]
    Shell(processes, {}).run(restores(refusal(ours))[0])
    ours.start()
    assert read(ours.endpoints, "whose") == "ours"


def test_an_old_volume_that_is_started_later_does_not_make_its_successor_a_copy(
    processes: Processes, work: Path
) -> None:
    group = Advised(processes, work / "group")
    group.settings["QUORATE_BACKUP__TO"] = str(work / "backups")
    group.begin()
    backed_up(group)
    group.stop()
    shutil.copytree(group.data, work / "old")
    group.wipe()
    group.restoring(work / "backups").succeeds()
    group.start()
    backed_up(group)
    group.stop()

    shutil.rmtree(group.data)
    (work / "old").rename(group.data)
    group.start()
    group.remedy("backup_forked")
    group.wipe()
    assert "copy" not in group.remedy("no_group", "there is a backup").replace(str(work), "")


def test_emptied_members_lead_to_the_timeline_that_old_volumes_lacked(
    processes: Processes, work: Path
) -> None:
    group = Advised(processes, work / "group")
    group.settings["QUORATE_BACKUP__TO"] = str(work / "backups")
    group.begin()
    group.stop()
    shutil.copytree(group.data, work / "old")
    group.start()
    for _ in range(10):
        ctl(group.endpoints, "put", "whose", "right")
    backed_up(group)
    group.stop()
    shutil.rmtree(group.data)
    (work / "old").rename(group.data)
    group.start()
    group.remedy("backup_forked")
    for _ in range(30):
        ctl(group.endpoints, "put", "whose", "old volumes")
    backed_up(group)
    group.order("backup", "save", "--dir", str(work / "backups"))
    group.wipe()

    right, wrong = restores(group.remedy("no_group", "there is a backup"))
    terminal = group.terminal()
    plan = group.ask(*right.split()[1:], "--dry-run", "-o", "json")
    assert json.loads(plan.stdout)["newer"] == [] and "later writes" not in plan.stderr
    assert "this source began on old volumes" in terminal.run(f"{wrong} --dry-run")
    terminal.run(right)
    group.start()
    assert read(group.endpoints, "whose") == "right"
