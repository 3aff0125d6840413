"""Runs a test on a group of Quorate and on one of etcd, and looks at their members."""

import os
import shutil
import sys
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from harness.checks import Failed, require
from harness.etcd_server import PROGRAMS
from harness.groups import Etcd, Group, Quorate
from harness.paths import TOOLS
from harness.processes import Processes, tool
from harness.waiting import wait_for
from reference import FOLDER, VERSION
from wire import Connection, Message, Refused

ETCD = TOOLS / FOLDER / "usr/bin/etcd"
STORES: dict[str, type[Quorate | Etcd]] = {"quorate": Quorate, "etcd": Etcd}
CALM_S, SLOW_SYNC_S = 7, 0.04


def use_reference() -> None:
    """Has the harness start the chosen etcd instead of Debian's 3.5."""
    is_there = ETCD.exists() and etcd_version(ETCD.parent) == VERSION
    require(is_there, f"{ETCD} is not etcd {VERSION}; run install.py with the same LAB_ETCD")
    Etcd.programs = PROGRAMS["3.5"] = ETCD.parent


def etcd_version(programs: Path) -> str:
    return tool(programs / "etcd", "--version").split()[2]


def note(text: str) -> None:
    """Progress, apart from the summary."""
    print(text, file=sys.stderr, flush=True)


def on_each[T](
    only: str | None, processes: Processes, data: Path, test: Callable[[Group], T]
) -> dict[str, T]:
    """One after the other, so that neither takes processor time from the other."""
    results = {}
    for name in [only] if only else STORES:
        note(f"on {name}")
        group = STORES[name](processes, data / name, False)
        try:
            group.start()
            for member in group.members:
                group.caught_up(member)
            results[name] = test(group)
            group.check()
        except Failed as error:
            raise Failed(f"on {name}: {error}") from error
        group.stop()
        shutil.rmtree(group.data)
    return results


def calm_disk(folder: Path) -> None:
    """A virtual machine that hands freed memory back to its host stalls its disk every two
    seconds, for up to a minute. That must not be charged to whatever is measured next."""
    with (folder / "probe").open("wb") as file:
        slow_at = time.monotonic()

        def is_calm() -> bool:
            nonlocal slow_at
            begin = time.monotonic()
            os.pwrite(file.fileno(), b"x", 0)
            os.fdatasync(file)
            slow_at = begin if time.monotonic() - begin > SLOW_SYNC_S else slow_at
            return begin - slow_at >= CALM_S

        wait_for("a disk without stalls", 300, is_calm)


def answers(connection: Connection) -> bool:
    try:
        return connection.revision() > 0
    except Refused:
        return False


def status(group: Group, member: int) -> Message:
    with closing(Connection(group.endpoint(member))) as connection:
        return connection.call("Status")


def leader(group: Group, without: int = 0) -> int:
    """Waits until the members agree on one; `without` is paused, and not asked."""

    def agreed() -> int | None:
        said = {member: status(group, member) for member in group.members if member != without}
        named = {it.leader for it in said.values()}
        return next((member for member, it in said.items() if named == {it.header.member_id}), None)

    return wait_for("a leader", 60, agreed)


def term(group: Group) -> int:
    return max(int(status(group, member).raftTerm) for member in group.members)


def memory_mib(group: Group, field: str = "VmRSS") -> list[int]:
    """Resident memory of each member; `VmHWM` is its peak."""
    group.check()
    files = (Path(f"/proc/{it.popen.pid}/status") for _, it in sorted(group.members.items()))
    return [int(file.read_text().partition(f"{field}:")[2].split()[0]) >> 10 for file in files]


def reset_peaks(group: Group) -> None:
    """The kernel's own peak misses no spike, as sampling would."""
    for process in group.members.values():
        Path(f"/proc/{process.popen.pid}/clear_refs").write_text("5")
