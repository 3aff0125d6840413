"""The real write-ahead log of Milvus 2.6, without a Milvus."""

from pathlib import Path

import pytest

from harness.processes import Processes
from lab.backup import woodpecker
from lab.modules import writers


@pytest.mark.parametrize("name", woodpecker.CASES)
def test_a_restore(name: str, processes: Processes, work: Path, found: dict[str, object]) -> None:
    case, storage = woodpecker.CASES[name]
    found["result"] = case(woodpecker.Scene(processes, work, storage))


def test_a_live_switch_and_five_elections(
    seed: int, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found["result"] = writers.play(seed, processes, work)
