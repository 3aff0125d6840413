"""Directories after reports of etcd's users. Each has all that was acknowledged."""

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from damage.harm import PAGE, entries, last_log, overwrite
from damage.histories import EAGER, LAGGING, USED_BYTES, Base, Writer, beginning
from harness.checks import require
from harness.waiting import wait_for
from wire import Refused

Case = tuple[Base, Callable[[Path], None]]


def put_keys(writer: Writer, numbers: range) -> None:
    for number in numbers:
        writer.call("Put", {"key": b"key-%03d" % number, "value": b"v" * 100})


def lagging(writer: Writer) -> Writer:
    """Of 160 keys, 60 are only in the log."""
    writer.start()
    put_keys(writer, range(100))
    writer.end()
    writer.start(*LAGGING)
    put_keys(writer, range(100, 160))
    return writer


def forced(writer: Writer) -> Base:
    """The last member has made a cluster of its own, and overwritten an uncommitted entry."""
    etcd = writer.etcd
    writer.start()
    put_keys(writer, range(10))
    own = writer.root.call("Status").header.member_id
    etcd.ctl("move-leader", f"{own:x}")
    for other in (2, 3):
        etcd.kill(other)
    writer.root.timeout = 1
    with suppress(Refused):
        writer.root.call("Put", key=b"without a quorum")
    writer.end(is_killed=True)
    require(b"without a quorum" in beginning(last_log(writer.base.member)), "it was not logged")
    etcd.numbers, writer.base.kind = (1,), "forced to be alone"
    writer.start("--force-new-cluster")
    put_keys(writer, range(10, 20))
    return writer.end(is_killed=True)


def empty_database(member: Path) -> None:
    os.truncate(member / "snap/db", 0)


def change_applied_entry(member: Path) -> None:
    overwrite(last_log(member), beginning(last_log(member)).index(b"key-020") + 20, b"w")


def empty_snapshots(member: Path) -> None:
    for file in member.glob("snap/*.snap"):
        os.truncate(file, 0)


def tear_last_write(member: Path) -> None:
    log = last_log(member)
    *_, (_, last) = entries(beginning(log))
    overwrite(log, (last.start + 10_000) // PAGE * PAGE, bytes(PAGE))
    overwrite(log, last.stop, bytes(USED_BYTES))


def leave(member: Path) -> None:
    del member


def cases(new: Callable[[str], Writer], purged: Base) -> Iterator[Case]:
    yield purged, empty_snapshots
    base = forced(new("three, then one"))
    yield base, leave
    yield base, empty_database
    base = lagging(new("160 keys")).end(is_killed=True)
    yield base, empty_database
    yield base, change_applied_entry

    writer = lagging(new("large last write"))
    writer.root.call("Put", key=b"never acknowledged", value=b"v" * 20_000)
    log = last_log(writer.base.member)
    wait_for("the write to be logged", 10, lambda: b"v" * 20_000 in beginning(log))
    yield writer.end(is_killed=True), tear_last_write

    writer = lagging(new("refused member"))
    writer.refuse_member()
    put_keys(writer, range(1))
    yield writer.end(is_killed=True), leave

    writer = new("72 keys")
    writer.start(*EAGER)
    put_keys(writer, range(72))
    before = writer.base.earlier_databases[-2]

    def lose_page_write(member: Path) -> None:
        at = (member / "snap/db").read_bytes().index(b"key-071") // PAGE * PAGE
        overwrite(member / "snap/db", at, before[at : at + PAGE])

    yield writer.end(is_killed=True), lose_page_write
