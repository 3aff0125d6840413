"""What Quorate and etcd each make of a directory."""

import json
import shutil
import subprocess
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from damage import contents
from damage.contents import Contents, Pair
from damage.histories import QUICK, Base
from harness.checks import require
from harness.etcd_server import Source
from harness.processes import Processes, tool
from harness.standalone import Single
from wire import Connection, Refused

Report = dict[str, Any]
INTEGRITY = 7


def copy(member: Path, volume: Path) -> Path:
    shutil.rmtree(volume.parent, ignore_errors=True)
    volume.mkdir(parents=True)
    tool("cp", "-r", "--sparse=always", member, volume)
    return volume / "member"


def stamps(member: Path) -> dict[Path, int]:
    return {it: it.stat().st_ctime_ns for it in member.rglob("*")}


def dry_run(ours: Single) -> Report:
    command = [ours.binary, *ours.arguments, "--dry-run", "-o", "json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
    require(done.stdout, f"the dry run ended with {done.returncode}: {done.stderr}")
    report: Report = json.loads(done.stdout)
    code = 0 if report["verdict"] == "whole" else INTEGRITY
    require(done.returncode == code, f"exit code {done.returncode}: {done.stdout}{done.stderr}")
    return report


def served(ours: Single) -> Contents:
    ours.start_member(1)
    try:
        process = ours.members[1]
        require(contents.listens(process, ours.endpoints), f"no start:\n{process.tail()}")
        with closing(Connection(ours.endpoints)) as store:
            contents.enter(store)
            return contents.read(store)
    finally:
        ours.stop()


def by_quorate(processes: Processes, member: Path) -> tuple[Report, Contents | None]:
    (processes.logs / "single-1.log").unlink(missing_ok=True)
    ours, before = Single(processes, member.parents[1]), stamps(member)
    report, found = dry_run(ours), None
    if report["verdict"] != "unreadable":
        ours.arguments += ["--salvage"] if report["losses"] else []
        try:
            found = served(ours)
        except Refused as refusal:
            if "authentication failed" not in refusal.status.text:
                raise
            ours.arguments += ["--auth-ignore-auth-enable"]
            found = served(ours)._replace(accounts={"login": True})
    require(stamps(member) == before, "etcd's files were changed")
    return report, found


def by_etcd(processes: Processes, member: Path, base: Base) -> dict[bytes, Pair] | None:
    """None if it does not get as far as listing its keys. It changes the files."""
    etcd = Source(processes, member.parents[1], version=base.version)
    etcd.flags = [*QUICK, *(["--force-new-cluster"] if "three" in base.kind else [])]
    if member.is_file():  # Quorate has taken it over
        member.unlink()
        member.with_name("member.stale").rename(member)
    # On pages that form a cycle it takes all the memory that it can get.
    process = processes.start("etcd", ["prlimit", f"--data={1 << 30}", *etcd.command(1)])
    keys = None
    if contents.listens(process, etcd.endpoints):
        with closing(Connection(etcd.endpoints, 10)) as store, suppress(Refused):
            contents.enter(store)
            keys = contents.read_keys(store)[1]
    process.kill()
    process.log.unlink()
    return keys
