"""A restore takes the data back, and opens nothing that was closed since."""

import json
import subprocess
from pathlib import Path

import pytest

from advised import ctl
from harness.backups import One, Three, until_backed_up
from harness.command_line import Typed
from harness.groups import Quorate
from harness.object_store import Store
from harness.paths import ETCDCTL
from harness.processes import Processes
from harness.waiting import wait_for

pytestmark = pytest.mark.usefixtures("private_network")

ROOT, ANNA, BEN = "--user=root:secret", "--user=anna:hers", "--user=ben:his"


def ask(group: Quorate, *login: str) -> subprocess.CompletedProcess[str]:
    command = [str(ETCDCTL), f"--endpoints={group.endpoints}", *login, "--command-timeout=2s"]
    command += ["get", "key", "--print-value-only"]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def readers(group: Quorate) -> set[str]:
    """Who reads the key, which must be the old one. The empty name is anybody."""
    wait_for("the restored group", 60, lambda: ask(group, ROOT).returncode == 0)
    answers = {it: ask(group, *filter(None, [it])) for it in ("", ROOT, ANNA, BEN)}
    served = {name: it.stdout for name, it in answers.items() if it.returncode == 0}
    assert set(served.values()) == {"old\n"}
    return set(served)


def add(group: Quorate, *logins: str) -> None:
    for login in logins:
        user = login.removeprefix("--user=")
        ctl(group.endpoints, "user", "add", user)
        ctl(group.endpoints, "user", "grant-role", user.partition(":")[0], "root")


def with_token(group: Quorate, work: Path) -> None:
    (work / "password").write_text("secret")
    token = ("--password-file", f"{work}/password", "--token-out", f"{work}/token")
    group.order("user", "login", "root", *token)
    group.variables = group.variables | {"QUORATE_TOKEN_FILE": f"{work}/token"}


def close_later(group: Quorate, work: Path) -> int:
    """Saves old.snap, which is open and has anna. Returns its revision."""
    group.start()
    ctl(group.endpoints, "put", "key", "old")
    add(group, ROOT, ANNA)
    group.order("backup", "save", f"{work}/old.snap")
    revision = int(json.loads(group.order("status", "-o", "json"))["revision"])
    ctl(group.endpoints, "put", "key", "new")
    ctl(group.endpoints, "user", "delete", "anna")
    add(group, BEN)
    ctl(group.endpoints, "auth", "enable")
    with_token(group, work)
    return revision


def backed_up(group: Quorate) -> None:
    until_backed_up(lambda: group.order("status", "-o", "json"))


@pytest.mark.parametrize("later", ["files", "bucket", "moment"])
def test_members_get_the_later_users(later: str, processes: Processes, work: Path) -> None:
    group, source = Three(processes, work / "group"), [f"{work}/old.snap"]
    if later != "files":
        store = Store(processes, work / "store")
        group.variables = dict(store.variables)
        group.settings["QUORATE_BACKUP__TO"] = store.location("group")
    keys = dict(group.variables)
    revision = close_later(group, work)
    if later == "files":
        group.order("backup", "save", "--dir", str(work))
    else:
        backed_up(group)
    if later == "moment":
        source = [group.settings["QUORATE_BACKUP__TO"], f"--at={revision}"]
    group.variables = keys
    group.wipe()
    if later == "bucket":
        group.variables = keys | {"AWS_SECRET_ACCESS_KEY": "wrong"}
        group.restoring(*source).fails("cannot be read from here", "--users-of-backup")
        group.variables = keys
    typed = group.restoring(*source)
    typed.succeeds()
    assert readers(group) == {ROOT, BEN}
    typed.names("login was turned on", "anna was removed", "ben was added")

    group.wipe()
    group.restoring(*source, "--users-of-backup").succeeds("takes back")
    assert "" in readers(group)


def test_a_volume_gets_the_users_of_the_data_that_it_replaces(
    processes: Processes, work: Path
) -> None:
    group = One(processes, work / "group")
    group.arguments += ["--backup-to", "off"]
    close_later(group, work)
    group.stop()
    target = ("--data-dir", group.volume, "--backup-dir", group.backups, "--replace-volume")
    Typed(group, "backup", "restore", work / "old.snap", *target).succeeds()
    group.start_member(1)
    assert readers(group) == {ROOT, BEN}


def test_the_login_stays_on_if_only_the_source_has_it(processes: Processes, work: Path) -> None:
    group = Three(processes, work / "group")
    group.start()
    ctl(group.endpoints, "put", "key", "old")
    add(group, ROOT, ANNA)
    ctl(group.endpoints, "auth", "enable")
    with_token(group, work)
    group.order("backup", "save", f"{work}/old.snap")
    ctl(group.endpoints, ROOT, "auth", "disable")
    group.variables = {}
    for user in ("anna", "root"):
        ctl(group.endpoints, "user", "delete", user)
    group.order("backup", "save", "--dir", str(work))
    group.wipe()
    group.restoring(work / "old.snap").succeeds()
    assert readers(group) == {ROOT}


def test_a_silent_place_may_have_the_login_on(processes: Processes, work: Path) -> None:
    group, place = Three(processes, work / "group"), work / "share/backups"
    group.settings["QUORATE_BACKUP__TO"] = str(place)
    close_later(group, work)
    backed_up(group)
    group.stop()
    place.rename(work / "share/away")
    place.touch()
    group.variables = {}
    group.wipe()
    group.restoring(work / "old.snap").fails("turned the login on", "--users-of-backup")
    group.restoring(work / "old.snap", "--users-of-backup").succeeds()
    assert "" in readers(group)


def test_a_stranger_does_not_open_the_volume(processes: Processes, work: Path) -> None:
    group, source = One(processes, work / "machine"), work / "etcd.db"
    group.start()
    ctl(group.endpoints, "snapshot", "save", str(source))
    close_later(group, work)
    group.stop()
    group.restoring(source, "--replace-volume").fails("has the login on", "--users-of-backup")
    group.restoring(source, "--replace-volume", "--users-of-backup").succeeds()


@pytest.mark.parametrize("target", ["members", "volume"])
def test_a_stranger_does_not_open_what_only_the_backup_is_left_of(
    target: str, processes: Processes, work: Path
) -> None:
    store, source = Store(processes, work / "store"), work / "etcd.db"
    group = (Three if target == "members" else One)(processes, work / "group")
    if isinstance(group, Three):
        group.variables = dict(store.variables)
        group.settings["QUORATE_BACKUP__TO"] = store.location("group")
    keys = dict(group.variables)
    group.start()
    ctl(group.endpoints, "put", "key", "old")
    ctl(group.endpoint(1), "snapshot", "save", str(source))
    close_later(group, work)
    backed_up(group)
    group.variables = keys
    group.wipe()
    group.restoring(source).fails("has the login on", "--users-of-backup")
    if isinstance(group, Three):
        group.variables = keys | {"AWS_SECRET_ACCESS_KEY": "wrong"}
        group.restoring(source).fails("cannot be read from here", "--users-of-backup")
        group.variables = keys
    group.restoring(source, "--users-of-backup").succeeds()
    group.start()
    assert "" in readers(group)

    # The closed group's backup is still there, but is no longer the newest.
    backed_up(group)
    group.order("backup", "save", f"{work}/open.snap")
    group.wipe()
    group.restoring(work / "open.snap").succeeds()
