"""One Milvus for each kind of hold and pause, from level 10 on. Each root path names its state."""

import base64
import shutil
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from group import Group, wait_for
from keys import put_all

RELEASED = Path(__file__).parent.parent / "released"
# That of the old backup, and those that `play` begins.
ROOTS = 7
SEGMENT = "meta/datacoord-meta/s/7/8/1"
# A Milvus has written since a lost write if its clock is more than 5 s past it.
CLOCK_AHEAD_S = 10


def play(group: Group, binary: Path, level: int) -> None:
    restore_an_old_backup(group, binary, level)
    for root in ("sound", "lost", "repaired", "outdated", "forked", "awaiting"):
        group.ask(f"milvus new --root {root}")
        group.etcdctl(f"put {root}/meta/session/id 1")
        flushed = {f"{root}/{SEGMENT}": b"\x28\x09\x30\x04"}
        books = {f"{root}/meta/root-coord/database/collection-info/1/7": b"\x12\x07\x0a\x05books"}
        put_all(group, flushed | books)
        tick(group, root, 0)
    roll_back(group)
    for root in ("sound", "lost", "repaired", "awaiting"):
        group.ask(f"milvus accept-loss --root {root}")
    for root in ("sound", "lost", "awaiting"):
        group.ask(f"milvus allow-cleanup --root {root}")
    group.etcdctl(f"del lost/{SEGMENT}")
    group.ask("milvus new --root consented")
    stop(group)
    with silent_backup(group):
        start_milvus(group, "awaiting")
        group.moment("the end")
        group.kill(*group.processes)


def restore_an_old_backup(group: Group, binary: Path, level: int) -> None:
    """Its Milvus has Woodpecker, whose files the restore does not see."""
    archive = RELEASED / f"group-{level}.tar.zst"
    subprocess.run(["tar", "-xf", archive, "-C", group.home, "saved.snap"], check=True)
    group.binary, group.level = binary, level
    if group.standalone:
        group.ask("backup restore saved.snap --data-dir 1 --backup-dir backups")
        group.spawn_members()
    else:
        group.spawn_members()
        wait_for("the restore", lambda: group.works(f"backup restore saved.snap {group.listed()}"))
    (group.home / "saved.snap").unlink()
    wait_for("the level", lambda: group.status().get("level") == level)


def start_milvus(group: Group, root: str) -> None:
    """It reads its settings again and again while it takes an id."""
    key = f"{root}/meta/session/id"
    (counter,) = group.etcdctl(f"get {key}")["kvs"]
    last = int(base64.b64decode(counter["value"]))
    take = f'value("{key}") = "{last}"\n\nput {key} {last + 1}\n\n\n'
    with ThreadPoolExecutor() as pool:
        group.etcdctl(f"get --prefix {root}/config")
        taken = pool.submit(group.etcdctl, "txn", take.encode())
        while not taken.done():
            group.etcdctl(f"get --prefix {root}/config")
            time.sleep(0.5)
        taken.result()


def tick(group: Group, root: str, ahead_s: int) -> None:
    nanos = time.time_ns() + ahead_s * 10**9
    put_all(group, {f"{root}/kv/gid/timestamp": nanos.to_bytes(8)})


def roll_back(group: Group) -> None:
    stop(group)
    for member in map(str, group.members):
        shutil.copytree(group.home / member, group.home / "old" / member)
    start(group)
    group.etcdctl("put only-in-the-backup yes")
    stop(group)
    for member in map(str, group.members):
        shutil.rmtree(group.home / member)
        (group.home / "old" / member).rename(group.home / member)
    with silent_backup(group):
        start_milvus(group, "forked")
        # To accept the loss for the second would end its hold for Woodpecker too.
        for root in ("forked", f"milvus-{group.level}"):
            tick(group, root, CLOCK_AHEAD_S)
    missed = "get --prefix --keys-only quorate/milvus/missed/"
    wait_for("the old disks to be found", lambda: group.etcdctl(missed).get("count") == ROOTS)


@contextmanager
def silent_backup(group: Group) -> Iterator[None]:
    """Starts the members beside a file in place of the folder, which fails every call."""
    backups, away = group.home / "backups", group.home / "away"
    backups.rename(away)
    backups.touch()
    start(group)
    yield
    subprocess.run(["ln", "-sfT", away, backups], check=True)
    if not group.processes:
        backups.unlink()
        away.rename(backups)


def start(group: Group) -> None:
    group.spawn_members()
    wait_for("the level", lambda: group.status().get("level") == group.level)


def stop(group: Group) -> None:
    def is_uploaded() -> bool:
        backup = group.status().get("backup") or {}
        return bool(int(backup.get("lag_ms", 1)) == 0 and int(backup["through_ms"]))

    wait_for("the continuous backup", is_uploaded)
    group.kill(*group.processes)
    if (backups := group.home / "backups").is_symlink():
        backups.unlink()
        (group.home / "away").rename(backups)
