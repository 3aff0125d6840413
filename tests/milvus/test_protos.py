"""Values that the Go modules of Milvus 2.6 and 3.0 have made."""

from pathlib import Path

import pytest

from harness.milvus_pkg import PKG_TAGS
from harness.processes import Processes
from lab.modules import files, protos


@pytest.mark.parametrize("version", PKG_TAGS)
def test_drawn_values_are_decoded(
    version: str, seed: int, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found["result"] = protos.play(version, seed, processes, work)


@pytest.mark.parametrize("dump", files.DUMPS)
def test_the_files_of_recorded_keys_are_found(
    dump: str, seed: int, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found["result"] = files.play(dump, seed, processes, work)
