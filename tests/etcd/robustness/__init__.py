"""Rounds of drawn faults, driven and judged by etcd's own robustness tests."""

import argparse
import itertools
import json
import random
import shutil
import sys
import time
from collections import Counter
from pathlib import Path
from typing import Any

from harness.checks import require
from harness.omission import LEFT_OUT, MARK, LeftOut
from harness.processes import Command, Process, Processes
from harness.waiting import wait_for
from robustness.plan import Plan, draw
from stores import note

LEAST_WRITES = 100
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


class Campaign:
    """Each round is a process with a network of its own."""

    def __init__(self, options: argparse.Namespace, processes: Processes, data: Path) -> None:
        self.options, self.processes, self.data = options, processes, data
        self.running = dict[int, tuple[Process, float]]()
        self.rounds = dict.fromkeys([HELD, FAILED, NO_VERDICT, TOO_QUIET], 0)
        self.covered, self.judged = Counter[str](), Counter[str]()
        self.failures, self.caught = dict[int, list[str]](), dict[str, str]()

    def missing(self) -> int:
        return int(self.options.rounds) - self.rounds[HELD] - self.rounds[FAILED]

    def uncaught(self) -> list[str]:
        return [it for it in PLANTS if self.options.plant and it not in self.caught]

    def start(self, seed: int) -> None:
        script, folder = Path(__file__).parents[1] / "robustness_job.py", self.data / f"seed-{seed}"
        mode = "plant" if self.uncaught() else "plain"
        command: Command = [sys.executable, script, folder, str(seed), mode]
        command += [it.absolute() for it in self.options.old]
        self.running[seed] = self.processes.start(folder.name, command), time.monotonic()

    def ended(self) -> list[int]:
        return [seed for seed, (job, _) in self.running.items() if not job.running()]

    def collect(self, seed: int) -> None:
        job, begin = self.running.pop(seed)
        folder, code = self.data / job.name, job.exited()
        if code == LEFT_OUT:
            raise LeftOut(job.tail().rpartition(MARK)[2])
        require(code == 0, f"the round of seed {seed} broke off:\n{job.tail()}")
        report = json.loads((folder / "report").read_text())
        (result, reasons), named = outcome(report), traits(draw(seed, len(self.options.old)))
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
        if not self.options.keep:
            shutil.rmtree(folder / "data" if result == FAILED else folder, ignore_errors=True)


def run(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    for binary in options.old:
        require(shutil.which(binary.absolute()), f"{binary} is not a program")
    first = options.seed or random.randrange(1, 1_000_000)
    campaign, seeds = Campaign(options, processes, data), itertools.count(first)
    found |= {"first seed": first, "rounds": campaign.rounds, "judged": campaign.judged}
    found |= {"held with": campaign.covered, "failures": campaign.failures}
    if options.plant:
        found["planted and caught"] = campaign.caught
    while campaign.missing():
        while len(campaign.running) < min(options.jobs, campaign.missing()):
            campaign.start(next(seeds))
        for seed in wait_for(f"one of the seeds {list(campaign.running)}", 900, campaign.ended):
            campaign.collect(seed)
        wasted = campaign.rounds[NO_VERDICT] + campaign.rounds[TOO_QUIET]
        require(wasted <= max(3, options.rounds // 2), f"{wasted} rounds did not count")
    again = "`--seed SEED --rounds 1` with the same `--old` repeats the faults of one"
    require(not campaign.failures, f"the seeds {sorted(campaign.failures)} failed; {again}")
    require(not campaign.uncaught(), f"no round caught a planted {campaign.uncaught()}")
