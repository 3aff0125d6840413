"""Gives etcd and a group of three the same calls, and compares all that they say."""

import argparse
import pickle
import sys
from pathlib import Path

from compare import known
from compare.report import Report
from harness.checks import Failed
from harness.processes import Processes

# What etcd must have said to the random calls of a run, or they tested too little.
PROVOKED = """
    Range Put DeleteRange Txn Compact LeaseGrant LeaseRevoke LeaseKeepAlive LeaseTimeToLive
    LeaseLeases Alarm HashKV Range.kvs Range.more Put.prev_kv DeleteRange.prev_kvs Txn.succeeded
    Alarm.alarms event.PUT event.DELETE event.prev_kv event.past watch.canceled
"""
ERRORS = [
    "corrupt cluster",
    "duplicate key given in txn request",
    "key is not provided",
    "key not found",
    "mvcc: database space exceeded",
    "mvcc: required revision has been compacted",
    "mvcc: required revision is a future revision",
    "requested lease not found",
]


def in_parallel(
    parts: list[str], options: argparse.Namespace, processes: Processes, data: Path
) -> Report:
    """Each job is a process with a network of its own."""
    jobs, total = {}, Report()
    for number in range(min(options.jobs, len(parts))):
        folder, share = data / f"job-{number}", parts[number :: options.jobs]
        script = Path(__file__).parents[1] / "compare_job.py"
        command: list[str | Path] = [sys.executable, script, folder, str(options.calls), *share]
        jobs[folder] = processes.start(folder.name, command)
    for folder, job in jobs.items():
        if job.popen.wait() != 0:
            job.check()
        total.add(pickle.loads((folder / "report").read_bytes()))
    return total


def run(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    known.check_manual()
    seeds = [str(seed) for seed in options.seeds if seed]
    parts = ["cases", *(["plant"] if options.plant else []), *seeds]
    report = in_parallel(parts, options, processes, data)
    for kind, example in sorted(report.examples.items()):
        print(f"{report.differences[kind]} times: {kind}\n{example}\n")
    found |= {"seeds": len(seeds), "random calls": report.calls}
    if not known.HAS_NEGATIVE_STARTS:
        found["not sent to this etcd"] = "watches from negative revisions"
    found["provoked"] = dict(sorted(report.provoked.items()))
    found |= {"known differences": report.known, "differences": report.differences.total()}
    if options.plant:
        found["planted faults"] = report.planted
    if report.differences:
        raise Failed(f"{len(report.differences)} kinds of difference; see above")
    if missed := [name for name, kind in report.planted.items() if kind is None]:
        raise Failed(f"planted faults were not found: {missed}")
    if gone := [name for name in known.EXPECTED if not report.known[name]]:
        raise Failed(f"no longer a difference, so take it off the list: {', '.join(gone)}")
    wanted = [*PROVOKED.split(), *(f"etcdserver: {text}" for text in ERRORS)]
    wanted += ["watch.negative"] if known.HAS_NEGATIVE_STARTS else []
    if seeds and (missing := [name for name in wanted if not report.provoked[name]]):
        raise Failed(f"too few calls to provoke {missing}")
