"""`quorate standalone` on the directory of an etcd that was stopped or killed under writes."""

import argparse
import random
import re
import shutil
from collections import Counter
from pathlib import Path
from signal import SIGKILL, SIGTERM, Signals

import pytest

from harness.checks import Failed, require
from harness.etcd_server import Source
from harness.processes import Processes, tool
from harness.standalone import Single
from moving.judge import same
from moving.writes import KINDS, Writes
from stores import note


def stamps(folder: Path) -> dict[str, tuple[int, int]]:
    files = folder.glob("member*/*/*")
    return {it.name: (it.stat().st_size, it.stat().st_mtime_ns) for it in files}


def once(processes: Processes, data: Path, seed: int, signal: Signals, done: Counter[str]) -> str:
    drawn = random.Random(f"{seed} {signal.name}")
    ours = Single(processes, data / "volume")
    etcd, judge = Source(processes, ours.data), Source(processes, data / "copy")
    etcd.flags.append(f"--snapshot-count={drawn.choice([50, 50_000])}")
    for ending in [*drawn.choices([SIGTERM, SIGKILL], k=drawn.randint(0, 1)), signal]:
        etcd.start()
        history = drawn.choice([0, 5, 100])
        with Writes(etcd.endpoints, drawn.getrandbits(32), 300, history, pause=0) as writes:
            writes.more(drawn.randint(20, 600))
            etcd.end(ending)
        done += writes.done
    tool("cp", "-a", "--sparse=always", etcd.data, judge.data)

    before, outcome = stamps(ours.volume), "whole"
    typed = ours.attempt()
    require(stamps(ours.volume) == before, "etcd's files were changed")
    typed.expect(ours.members, "it was refused")
    if re.search(r"revisions_replayed=[1-9]", typed.said()):
        outcome = "whole, with writes that were only in the log"
    judge.start()
    revision = same(judge.endpoints, ours.endpoints)["revision"]
    require(revision >= writes.revision, f"revision {writes.revision} was acknowledged and lost")
    ours.stop()
    ours.start()
    same(judge.endpoints, ours.endpoints)
    ours.stop()
    judge.stop()
    shutil.rmtree(data)
    return outcome


@pytest.mark.defaults(seeds=range(1, 21))
def test_a_stopped_or_killed_etcd_is_taken_over(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found["writes"] = done = Counter[str]()
    for signal in (SIGTERM, SIGKILL):
        found[signal.name] = outcomes = Counter[str]()
        for seed in options.seeds:
            note(f"{signal.name}, seed {seed}")
            try:
                outcomes[once(processes, work / "round", seed, signal, done)] += 1
            except Failed as error:
                raise Failed(f"{signal.name}, --seeds {seed}: {error}") from error
    require(set(done) == set(KINDS), "some kind of write never succeeded")
