"""Restores, with a real Milvus, a real MinIO and the real Woodpecker."""

import argparse
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from harness.checks import Failed, require
from harness.options import positive
from harness.processes import Processes

COMMANDS = ["wipes", "bucket", "restarts", "woodpecker", "advice"]
Case = Callable[[Processes, Path], object]


def add_commands(plain: Callable[[str, str], argparse.ArgumentParser]) -> None:
    flag = plain("wipes", "wipes every disk of the group under a busy Milvus").add_argument
    flag("--times", type=positive, default=5, help="how often")
    flag("--members", type=int, choices=[1, 3], default=1, help="one is `quorate standalone`")
    flag("--bucket", action="store_true", help="back up to MinIO, not to a directory")
    flag("--calm", action="store_true", help="no compaction in the last 2 s before a loss")
    flag("--seed", type=int, default=1, help="draws the moments of the losses")
    flag = plain("restarts", "restarts group and Milvus beside a MinIO that fails").add_argument
    flag("--times", type=positive, default=2, help="how often for each state of the bucket")
    bucket = plain("bucket", "backs up to a MinIO that fails, and restores from it")
    woodpecker = plain("woodpecker", "restores old keys under the write-ahead log of Milvus 2.6")
    advice = plain("advice", "loses data under a Milvus, and runs the remedy that is printed")
    for each in (bucket, woodpecker, advice):
        each.add_argument("case", nargs="*", metavar="CASE", help="default: all")


def run(options: argparse.Namespace, data: Path, found: dict[str, object]) -> None:
    # Only now: they need packages that are not installed where help is read.
    from lab.backup import advice, bucket, restarts, wipes, woodpecker

    if options.command == "wipes":
        wipes.run(options, data, found)
    elif options.command == "restarts":
        restarts.run(options.times, data, found)
    elif options.command == "advice":
        run_each(advice.CASES, options.case or list(advice.CASES), data, found)
    else:
        cases = bucket.cases() if options.command == "bucket" else woodpecker.cases()
        run_each(cases, options.case or list(cases), data, found)


def run_each(
    cases: Mapping[str, Case], names: Sequence[str], data: Path, found: dict[str, object]
) -> None:
    require(set(names) <= set(cases), f"the cases are {', '.join(cases)}")
    failed = []
    for name in names:
        try:
            with Processes(data / name / "logs") as processes:
                found[name] = cases[name](processes, data / name)
        except Failed as error:
            found[name] = f"FAILED: {error}"
            failed.append(name)
    require(not failed, ", ".join(failed))
