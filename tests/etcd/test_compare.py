"""Gives etcd and a group of three the same calls, and compares all that they say."""

import argparse
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest

from compare import cases, known, plant
from compare.pair import fresh
from compare.report import Report
from compare.walk import Walk
from harness.checks import Failed
from harness.network import run_apart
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


def compare(part: str, calls: int, work: Path) -> Report:
    """A part is a seed, `cases` or `plant`. Each begins with empty stores."""
    with Processes(work / "logs") as processes:
        if part == "cases":
            return cases.run(processes, work)
        if part == "plant":
            return plant.run(processes, work)
        report = Report(f"seed {part}")
        with fresh(processes, work, report) as pair:
            Walk(pair, int(part)).run(calls)
        return report


@pytest.mark.gate
@pytest.mark.in_memory
@pytest.mark.defaults(seeds=[1], calls=2000)
def test_answers_and_events_are_those_of_etcd(
    options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    known.check_manual()
    seeds = [str(seed) for seed in options.seeds if seed]
    jobs = [partial(compare, it, options.calls, work / it) for it in ("cases", "plant", *seeds)]
    report = Report()
    with ThreadPoolExecutor(options.jobs) as pool:
        for part in pool.map(run_apart, jobs):
            report.add(part)
    for kind, example in sorted(report.examples.items()):
        print(f"{report.differences[kind]} times: {kind}\n{example}\n")
    found |= {"seeds": len(seeds), "random calls": report.calls}
    if not known.HAS_NEGATIVE_STARTS:
        found["not sent to this etcd"] = "watches from negative revisions"
    found["provoked"] = dict(sorted(report.provoked.items()))
    found |= {"known differences": report.known, "differences": report.differences.total()}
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
