"""What a release has saved is restored by today's command, and by its older spellings."""

import json
import os
from pathlib import Path
from unittest.mock import patch

import pytest

from harness.backups import One, Three, until_backed_up
from harness.command_line import Typed
from harness.groups import Group, Quorate
from harness.omission import LeftOut
from harness.paths import ETCDCTL, ROOT
from harness.processes import Processes, tool
from harness.waiting import wait_for

pytestmark = pytest.mark.usefixtures("private_network")

KEYS = [f"key-{number}" for number in range(5)]


def ctl(group: Quorate, *arguments: str) -> str:
    return tool(ETCDCTL, f"--endpoints={group.endpoints}", *arguments)


def has_leader(group: Quorate, _endpoints: str = "") -> bool:
    return group.ask("rg", "list").returncode == 0


class Early(Three):
    """The first release has no etcd port."""

    def environment(self, member: int) -> dict[str, str]:
        given = super().environment(member)
        del given["QUORATE_ETCD_LISTEN"]
        return given


def saved_by(old: Path, processes: Processes, work: Path) -> tuple[list[Path], list[str]]:
    """A file, a member's directory and, if that release has one, a continuous backup; and the keys
    in them."""
    flags = tool(old, "serve", "--help")
    keys = KEYS if "--etcd-listen" in flags else []
    group = (Three if keys else Early)(processes, work / "old")
    sources = [work / "saved", work / "old/1"]
    if "--backup-to" in flags:
        sources.append(work / "backups")
        group.settings["QUORATE_BACKUP__TO"] = str(sources[-1])
    with patch.dict(os.environ, LAB_QUORATE=str(old)):
        group.start()
        group.order("rg", "create", "kept")
        wait_for("the etcd port", 30, lambda: not keys or Group.writable(group))
        for key in keys:
            ctl(group, "put", key, key)
        if group.settings:
            until_backed_up(lambda: group.order("status", "-o", "json"))
        wait_for("equal states", 30, lambda: group.ask("member", "witness").returncode == 0)
        group.order("snapshot", "take")
        group.order("snapshot", "save", str(sources[0]))
        group.stop()
    return sources, keys


# A group at the level of the first release serves no keys, also after a restore.
@patch.object(Quorate, "writable", has_leader)
def test_the_backups_of_a_release_are_restored(
    pytestconfig: pytest.Config, processes: Processes, work: Path
) -> None:
    if not (old := pytestconfig.getoption("old")):
        raise LeftOut("no released binary was given as --old")
    sources, keys = saved_by((ROOT / old).resolve(), processes, work)
    for number, source in enumerate(sources):
        for noun in ("backup", "snapshot"):
            three = Three(processes, work / f"{noun}-{number}")
            for member in three.numbers:
                three.start_empty(member)
            Typed(three, noun, "restore", source, *map(three.addresses, three.numbers)).succeeds()
            has_everything(three, keys)
        for command in (("backup", "restore"), ("standalone", "--restore")):
            one = One(processes, work / f"volume-{command[0]}-{number}")
            flags: list[str | Path] = ["--data-dir", one.volume, "--backup-dir", one.backups]
            Typed(one, *command, source, *flags).succeeds()
            has_everything(one, keys)


def has_everything(group: Quorate, keys: list[str]) -> None:
    group.start()
    if keys:
        assert ctl(group, "get", "--prefix", "key-", "--print-value-only").split() == keys
    assert "kept" in [it["name"] for it in json.loads(group.order("rg", "list", "-o", "json"))]
    group.stop()
