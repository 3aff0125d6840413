"""`quorate milvus verify` and the guards that use it, beside the files of a real Milvus."""

import argparse
from collections.abc import Callable
from pathlib import Path

from harness.options import positive
from harness.processes import Processes

COMMANDS = ["files", "many-files"]


def add_commands(plain: Callable[[str, str], argparse.ArgumentParser]) -> None:
    flag = plain("files", "verifies the files of a busy Milvus, and damages them").add_argument
    flag("--bucket", action="store_true", help="Milvus has its files in MinIO, not on a disk")
    flag("--runs", type=positive, default=100, help="while Milvus is busy")
    flag("--damages", type=positive, default=30, help="how many are drawn")
    flag("--seed", type=int, default=1, help="draws the work and the damages")
    flag = plain("many-files", "measures `milvus verify` on many files").add_argument
    flag("--files", type=positive, default=1_000_000, help="on a disk; also a tenth of that")
    flag("--objects", type=positive, default=5_000, help="in MinIO, whose requests are counted")


def run(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    # Only now: they need packages that are not installed where help is read.
    from lab.files import busy, damages, guarded, many, site

    if options.command == "many-files":
        many.run(options, processes, data, found)
        return
    it = site.Site(processes, data, options.bucket, options.seed)
    found["busy"] = busy.run(it, options.runs)
    found["damages"] = damages.run(it, options.damages)
    found["rows after the index was built again"] = damages.rebuilt_index(it)
    found["old volumes"] = guarded.old_volumes(it)
