"""The test `auth`: random calls and etcdctl, beside etcd 3.5 and 3.7 at once."""

import argparse
from contextlib import closing
from pathlib import Path

import pytest

from access import etcdctl
from access.calls import ETCD
from access.judge import ALLOWED, DENIALS, Judge, check_manual
from access.trio import Hole, Trio, fresh
from access.walk import Walk
from compare.pair import Diverged
from harness.checks import require
from harness.groups import Group
from harness.processes import Processes
from reference import BUILT
from stores import note

HOLES: dict[str, Hole] = {
    "nested transactions": lambda asked, _: "request_txn" in str(asked),
    "previous values": lambda asked, _: asked.name == "Put" and asked.request.prev_kv,
    "the keys of a lease": lambda asked, _: asked.name == "LeaseTimeToLive" and asked.request.keys,
    "watches": lambda asked, _: asked.name == "Watch",
    "the gateway": lambda asked, _: asked.as_json and asked.name == "Range",
    "outdated tokens": lambda asked, who: who.is_outdated and asked.name == "Range",
}
# From so many calls on, etcd must have allowed and denied every method.
CALLS_FOR_ALL = 10_000


def walk(stores: list[Group], judge: Judge, seed: int, calls: int) -> None:
    with closing(Trio(stores, judge, seed)) as trio:
        steps = Walk(trio, seed)
        try:
            judge.place = f"seed {seed}"
            steps.begin()
            for number in range(calls):
                judge.place = f"seed {seed}, call {number + 1}"
                steps.step()
                judge.seen["random calls"] += 1
            steps.end()
        except Diverged as error:
            judge.differs("the stores have diverged", str(error))


def unnoticed_holes(stores: list[Group]) -> list[str]:
    with closing(Trio(stores, Judge(), 1)) as trio:
        steps, trio.holes = Walk(trio, 1), dict(HOLES)
        steps.begin()
        for _ in range(CALLS_FOR_ALL):
            if trio.holes:
                steps.step()
        return list(trio.holes)


@pytest.mark.in_memory
@pytest.mark.defaults(seeds=[1], calls=5000)
def test_nothing_is_allowed_that_etcd_denies(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    check_manual()
    judge, found["etcd version"] = Judge(), BUILT
    try:
        for seed in filter(None, options.seeds):
            with fresh(processes, work) as stores:
                walk(stores, judge, seed, options.calls)
            note(f"seed {seed}: {judge.differences.total()} differences so far")
        for version in BUILT if 0 in options.seeds else ():
            with fresh(processes, work) as stores:
                etcdctl.compare(version, stores, judge)
    finally:
        for kind, example in sorted(judge.examples.items()):
            print(f"{judge.differences[kind]} times: {kind}\n  {example}\n")
    seen = judge.seen
    found["seen"] = {name: seen[name] for name in sorted(seen) if name[0].islower()}
    found[ALLOWED] = sum(n for kind, n in judge.differences.items() if kind.startswith(ALLOWED))
    found |= {"known differences": judge.known, "differences": judge.differences.total()}
    require(not judge.differences, f"{len(judge.differences)} kinds of difference; see above")
    if seen["random calls"] >= CALLS_FOR_ALL:
        wanted = [f"{name} {verdict}" for name in ETCD for verdict in ("allowed", "denied")]
        missing = [it for it in (*wanted, *DENIALS, "events") if not seen[it]]
        require(not missing, f"too few calls to provoke {missing}")


@pytest.mark.in_memory
def test_planted_faults_are_found(
    processes: Processes, work: Path, found: dict[str, object]
) -> None:
    with fresh(processes, work) as stores:
        missed = unnoticed_holes(stores)
    require(not missed, f"planted faults were not found: {missed}")
    found["planted faults that were found"] = list(HOLES)
