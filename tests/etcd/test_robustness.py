"""Rounds of drawn faults, driven and judged by etcd's own robustness tests."""

import argparse
import itertools
import random
import shutil
import time
from collections import Counter
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from harness.checks import Failed, require
from harness.network import run_apart
from harness.processes import Processes
from robustness import LEAST_WRITES
from robustness.plan import Plan, draw
from robustness.round import Round
from stores import note

ROUND_SECONDS_MAX = 900
# Which check must catch it.
PLANTS = {
    "stale read": "linearizability",
    "skipped event": "watches",
    "wrong past read": "past reads",
}
HELD, FAILED, NO_VERDICT, TOO_QUIET = "held", "failed", "no verdict", "too little traffic"
Report = dict[str, Any]


def outcome(report: Report) -> tuple[str, list[str]]:
    """And the reasons for a failure."""
    checks, broken = report.get("checks", {}), list(report["broken"])
    timed_out = checks.get("linearizability", "").startswith(("Timeout", "DeadlineExceeded"))
    if not timed_out:
        broken += [f"{name}: {it or 'skipped'}" for name, it in checks.items() if it != "Success"]
    for name, results in report.get("planted", {}).items():
        if results[PLANTS[name]] == "Success":
            broken.append(f"a planted {name} was not caught")
    if broken or timed_out:
        return FAILED if broken else NO_VERDICT, broken
    is_enough = report["writes"] >= LEAST_WRITES and report["events"] and report["past reads"]
    return HELD if is_enough else TOO_QUIET, []


def traits(plan: Plan) -> list[str]:
    variants = {"TLS": plan.tls, "mixed versions": plan.old, "by snapshot": plan.by_snapshot}
    named = [f"{plan.size} members", *plan.faults, plan.change, f"{plan.traffic} traffic"]
    return [*filter(None, named), *(name for name, it in variants.items() if it)]


def play(folder: Path, seed: int, releases: list[Path], plants: bool) -> Report:
    with Processes(folder / "logs") as processes:
        try:
            return dict(Round(processes, folder, seed, releases).run(plants))
        except Failed as error:
            return {"broken": [str(error)]}


class Campaign:
    def __init__(self, options: argparse.Namespace, work: Path) -> None:
        self.wanted: int = options.rounds
        self.work, self.releases = work, [options.old] if options.old else []
        self.running = dict[Future[Report], tuple[int, float]]()
        self.rounds = dict.fromkeys([HELD, FAILED, NO_VERDICT, TOO_QUIET], 0)
        self.covered, self.judged = Counter[str](), Counter[str]()
        self.failures, self.caught = dict[int, list[str]](), dict[str, str]()

    def missing(self) -> int:
        return self.wanted - self.rounds[HELD] - self.rounds[FAILED]

    def uncaught(self) -> list[str]:
        return [it for it in PLANTS if it not in self.caught]

    def start(self, pool: ThreadPoolExecutor, seed: int) -> None:
        job = partial(play, self.work / f"seed-{seed}", seed, self.releases, bool(self.uncaught()))
        self.running[pool.submit(run_apart, job, ROUND_SECONDS_MAX)] = seed, time.monotonic()

    def collect(self, ended: Future[Report]) -> None:
        seed, begin = self.running.pop(ended)
        folder, report = self.work / f"seed-{seed}", ended.result()
        (result, reasons), named = outcome(report), traits(draw(seed, len(self.releases)))
        line = f"seed {seed} ({', '.join(named)}): {result}, {time.monotonic() - begin:.0f} s"
        note("\n  ".join([line, *reasons]))
        self.rounds[result] += 1
        for name, results in report.get("planted", {}).items():
            if results[PLANTS[name]].startswith("Failure"):
                self.caught[name] = f"{PLANTS[name]}: {results[PLANTS[name]]}"
        if result == HELD:
            self.covered.update(sorted(set(named)))
            self.judged.update({name: it for name, it in report.items() if isinstance(it, int)})
        if result == FAILED:
            self.failures[seed] = reasons
        shutil.rmtree(folder / "data" if result == FAILED else folder, ignore_errors=True)


@pytest.mark.in_memory
@pytest.mark.defaults(rounds=60)
def test_rounds_of_faults(
    options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    """The first of `--seeds` is that of the first round, and the others are counted up from it."""
    require(not options.old or shutil.which(options.old), f"{options.old} is not a program")
    first = options.seeds[0] if options.seeds else random.randrange(1, 1_000_000)
    campaign, seeds = Campaign(options, work), itertools.count(first)
    found |= {"first seed": first, "rounds": campaign.rounds, "judged": campaign.judged}
    found |= {"held with": campaign.covered, "failures": campaign.failures}
    found["planted and caught"] = campaign.caught
    with ThreadPoolExecutor(options.jobs) as pool:
        while campaign.missing():
            while len(campaign.running) < min(options.jobs, campaign.missing()):
                campaign.start(pool, next(seeds))
            for ended in wait(campaign.running, return_when=FIRST_COMPLETED).done:
                campaign.collect(ended)
            wasted = campaign.rounds[NO_VERDICT] + campaign.rounds[TOO_QUIET]
            require(wasted <= max(3, options.rounds // 2), f"{wasted} rounds did not count")
    again = "`--seeds SEED --rounds 1` with the same `--old` repeats the faults of one"
    require(not campaign.failures, f"the seeds {sorted(campaign.failures)} failed; {again}")
    require(not campaign.uncaught(), f"no round caught a planted {campaign.uncaught()}")
