"""Times beside etcd and beside Milvus' own query coordinator. They need an idle machine."""

import argparse
from pathlib import Path

import pytest

from harness.processes import Processes
from lab.alive import failovers, kills
from lab.compare import metadata
from lab.compare.rounds import Rounds


@pytest.mark.defaults(times=10)
def test_kills(options: argparse.Namespace, work: Path, found: dict[str, object]) -> None:
    kills.run(options, work, found)


@pytest.mark.defaults(times=3)
@pytest.mark.parametrize("case", failovers.CASES)
def test_failovers(
    case: str, options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    failovers.compare(case, options.times, work, found)


@pytest.mark.defaults(count=200, times=5)
def test_creations(options: argparse.Namespace, work: Path, found: dict[str, object]) -> None:
    metadata.run(options.count, options.times, work, found)


@pytest.mark.defaults(count=300, times=3)
def test_large_loads(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    """`--count` is in thousands of rows."""
    rounds = Rounds(options.times, processes, work, found)
    rounds.loads(1000 * options.count)
    assert not rounds.broken


@pytest.mark.defaults(count=300, times=3, seconds=30)
def test_small_loads(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    rounds = Rounds(options.times, processes, work, found)
    rounds.small(options.count, options.seconds)
    assert not rounds.broken
