"""What the tests are given, beside the fixtures of the harness."""

from pathlib import Path

import pytest

from harness.processes import Processes
from hosts import Site, make_bridge


@pytest.fixture(scope="session")
def bridge(private_network: None) -> None:
    make_bridge()


@pytest.fixture
def site(bridge: None, binary: Path, processes: Processes, work: Path) -> Site:
    return Site(binary, processes, work)
