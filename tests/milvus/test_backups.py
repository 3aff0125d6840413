"""The continuous backup under a busy Milvus, and beside a MinIO that fails."""

import argparse
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.backups import One, Three
from harness.processes import Processes
from lab.backup import bucket
from lab.backup.wipes import Wipes


@pytest.mark.defaults(times=5)
@pytest.mark.parametrize("store", ["standalone", "calm", "group"])
def test_every_disk_is_wiped(
    store: str,
    seed: int,
    options: argparse.Namespace,
    processes: Processes,
    work: Path,
    found: dict[str, object],
) -> None:
    """The group backs up to MinIO, and the others are standalones with a directory."""
    group = (Three if store == "group" else One)(processes, work / "group")
    wipes = Wipes(group, store == "group", store == "calm", seed)
    for number in range(1, options.times + 1):
        found[f"wipe {number}"] = wipes.once()


@pytest.mark.parametrize("case", bucket.CASES)
def test_a_bucket_fails(
    case: Callable[[bucket.Scene], None], processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found["result"] = bucket.play(case, processes, work)
