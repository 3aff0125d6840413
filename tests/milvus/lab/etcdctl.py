"""Compares what `etcdctl` says with what it said to etcd."""

import difflib
import subprocess
from pathlib import Path

from harness.checks import Failed
from harness.groups import Etcd, Group
from harness.omission import LeftOut
from harness.paths import ETCDCTL
from lab import transcript

TABLE = Path(__file__).parent.parent / "etcdctl.txt"


def version() -> str:
    """Of the client that asks."""
    done = subprocess.run([ETCDCTL, "version"], capture_output=True, text=True, check=True)
    return done.stdout.split("\n")[0].removeprefix("etcdctl version: ")


def run(group: Group, record: bool, found: dict[str, object]) -> None:
    """With `record`, it writes the answers down instead."""
    head, cases = transcript.read(TABLE)
    if not record and f" {version()}." not in head[-1]:
        raise LeftOut(
            f"here is etcdctl {version()}, and other ones word it differently: {head[-1]}"
        )
    runner = transcript.Runner(group.endpoints)
    asked = different = 0
    for at, case in enumerate(cases):
        if isinstance(group, Etcd) and case.title.startswith("=!"):
            continue
        asked += 1
        done = runner.run(case)
        if record:
            cases[at] = done
            continue
        lines = difflib.unified_diff(case.text(), done.text(), "expected", "found", "", "", 3, "")
        changes = list(lines)[2:]
        if changes:
            different += 1
            print("\n".join([case.title, *changes, ""]), flush=True)
    found |= {"conversations": asked, "different": different, "etcdctl": version()}
    if record:
        head[-1] = f"Answers of etcd {version()}."
        texts = ["\n".join(case.text()) for case in cases]
        TABLE.write_text("\n\n".join(["\n".join(head), *texts]) + "\n")
    elif different:
        raise Failed("conversations differ from those with etcd; `+` is what was found")
