"""`quorate milvus verify`, beside the files of a real Milvus and beside very many."""

import argparse
from pathlib import Path

import pytest

from harness.processes import Processes
from lab.files import busy, damages, guarded, many
from lab.files.site import Site

RUNS, DAMAGES = 100, 30


@pytest.mark.parametrize("storage", ["disk", "bucket"])
def test_damage_is_found(
    storage: str, seed: int, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    site = Site(processes, work, storage == "bucket", seed)
    found["busy"] = busy.run(site, RUNS)
    found["damages"] = damages.run(site, DAMAGES)
    found["rows after the index was built again"] = damages.rebuilt_index(site)
    found["old volumes"] = guarded.old_volumes(site)


@pytest.mark.defaults(count=1_000_000)
def test_many_files(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    many.run(options.count, processes, work, found)
