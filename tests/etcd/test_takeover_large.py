"""Time and peak memory of `quorate standalone` on a large etcd, in turns with a released one."""

import argparse
import shutil
import statistics
import time
from pathlib import Path

import pytest

from harness.checks import require
from harness.etcd_server import Source
from harness.processes import Processes
from harness.speed import IS_JUDGED
from harness.standalone import Single
from harness.waiting import wait_for
from moving.judge import EVERYTHING
from moving.scene import call, populate
from stores import calm_disk, memory_mib, note

FACTOR, TIME = 1.5, "seconds until it serves"


def prepare(processes: Processes, folder: Path, keys: int) -> None:
    note(f"etcd writes {keys} keys")
    etcd = Source(processes, folder.with_name(f"{folder.name}.unfinished"))
    populate(etcd, keys)
    etcd.end()
    (etcd.data / "1").rename(folder)
    etcd.data.rmdir()


def measure(ours: Single, binary: Path, folder: Path, keys: int) -> dict[str, float]:
    """Until a read is answered; the peak also until the first backup is saved."""
    ours.volume.mkdir(parents=True)
    (ours.volume / "member").symlink_to(folder / "member")
    if IS_JUDGED:
        calm_disk(ours.data)
    begin = time.monotonic()
    process = ours.members[1] = ours.processes.start(ours.data.name, [binary, *ours.arguments])

    def has_logged(text: str) -> bool:
        process.check()
        return text in process.log.read_text()

    wait_for("the take-over", 600, lambda: has_logged("coordinator started") and ours.writable())
    figures = {TIME: round(time.monotonic() - begin, 2), "MiB": memory_mib(ours, "VmHWM")[0]}
    wait_for("a backup", 600, lambda: has_logged("saved a backup"))
    if binary == ours.binary:
        wait_for("the continuous backup", 600, lambda: has_logged("uploaded a snapshot"))
    figures["MiB with a backup"] = memory_mib(ours, "VmHWM")[0]
    count = call(ours, "Range", count_only=True, **EVERYTHING).count
    require(count == keys + 1, f"{binary} serves {count} keys")
    ours.stop()
    shutil.rmtree(ours.data)
    return figures


@pytest.mark.defaults(keys=1_000_000, rounds=3)
def test_time_and_memory_beside_the_last_release(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    require(options.old, "--old must name the last release")
    folder = work / "etcd"
    prepare(processes, folder, options.keys)
    rounds = {name: list[dict[str, float]]() for name in ("old", "new")}
    for number in range(options.rounds):
        for name in sorted(rounds, reverse=number % 2 == 1):
            ours = Single(processes, work / f"{name}-{number}")
            binary = options.old if name == "old" else ours.binary
            rounds[name].append(measure(ours, binary, folder, options.keys))
            note(f"{name}: {rounds[name][-1]}")
    missed = []
    for line in rounds["new"][0]:
        old, new = (statistics.median(it[line] for it in each) for each in rounds.values())
        found[line] = {"old": old, "new": new, "ratio": round(new / old, 2)}
        if new > FACTOR * old and (IS_JUDGED or line != TIME):
            missed.append(line)
    require(not missed, f"more than {FACTOR} times the old one's: {', '.join(missed)}")
