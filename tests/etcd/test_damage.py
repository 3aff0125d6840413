"""`standalone` on damaged directories of a real etcd: what it calls whole is what etcd had
acknowledged, and a salvage reports every loss and keeps what etcd itself recovers."""

import argparse
import random
import shutil
from collections import Counter, defaultdict
from functools import partial
from pathlib import Path

import pytest

from damage import harm, readers, reported
from damage.histories import KINDS, Base, Writer
from damage.judge import judge, silent_tails
from harness.checks import Failed, require
from harness.etcd_server import PROGRAMS
from harness.paths import TOOLS
from harness.processes import Processes
from reference import BUILT
from stores import note

VERSIONS = ("3.4", *BUILT)


class Suite:
    def __init__(self, processes: Processes, data: Path, seed: int) -> None:
        self.processes, self.data, self.seed = processes, data, seed
        self.table = defaultdict[str, Counter[str]](Counter)
        self.failures = list[str]()

    def writer(self, version: str, kind: str) -> Writer:
        note(f"etcd {version}: {kind}")
        return Writer(self.processes, self.data / version / kind, version, kind, self.seed)

    def copy(self, base: Base) -> Path:
        return readers.copy(base.member, self.data / "copy/1")

    def check(self, base: Base, member: Path, row: str, name: str) -> None:
        is_complete = row in ("none", "reported", "*.snap") or (
            row == "database" and base.has_all_in_log
        )
        tails = silent_tails(base, member) if row in ("log", "both") else []
        report: readers.Report = {}
        try:
            report, found = readers.by_quorate(self.processes, member)
            if "three" in base.kind:
                require(report["verdict"] != "whole", "one member of three is whole")
            elif is_complete:
                require(report["verdict"] == "whole", "it has every write, but is not whole")
            columns = judge(
                base, tails, report, found, readers.by_etcd(self.processes, member, base)
            )
        except Failed as error:
            self.failures.append(f"etcd {base.version}, {base.kind}, {row}, {name}: {error}")
            note(f"{self.failures[-1]}\n{report}")
            return
        for it in (row, f"etcd {base.version}", "all"):
            self.table[it].update(columns)

    def damage(self, base: Base, number: int) -> None:
        member = self.copy(base)
        where, how = harm.draw(base, member, random.Random(f"{self.seed} {number}"))
        self.check(base, member, where, f"{how} (number {number})")

    def of_version(self, version: str, numbers: range) -> None:
        bases = [self.writer(version, kind).live() for kind in KINDS]
        purged = next(it for it in bases if "purged" in it.kind)
        for base, change in reported.cases(partial(self.writer, version), purged):
            member = self.copy(base)
            change(member)
            self.check(base, member, "reported", change.__name__)
        for base in bases:
            self.check(base, self.copy(base), "none", "undamaged")
        for number in numbers:
            self.damage(bases[number % len(bases)], number)


@pytest.mark.in_memory
@pytest.mark.defaults(seeds=[1])
def test_damaged_directories_are_judged_rightly(
    seed: int,
    monkeypatch: pytest.MonkeyPatch,
    options: argparse.Namespace,
    processes: Processes,
    work: Path,
    found: dict[str, object],
) -> None:
    for version in BUILT:
        monkeypatch.setitem(PROGRAMS, version, TOOLS / f"etcd-{version}/usr/bin")
    suite = Suite(processes, work, seed)
    found |= {"etcd version": VERSIONS, "by damage": suite.table}
    for first, version in enumerate(VERSIONS):
        suite.of_version(version, range(first, options.directories, len(VERSIONS)))
        shutil.rmtree(work / version)
    require(not suite.failures, "\n".join(suite.failures))
    require(suite.table["all"]["etcd cannot open"], "no damage has kept etcd from starting")
