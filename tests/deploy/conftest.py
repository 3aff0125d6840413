"""What the tests are given, beside the fixtures of the harness."""

from pathlib import Path

import pytest

from harness.processes import Processes
from hosts import Site, make_bridge


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--old", metavar="BINARY", help="a release, for test_may_stop.py")


@pytest.fixture(scope="session")
def bridge(private_network: None) -> None:
    make_bridge()


@pytest.fixture
def site(bridge: None, binary: Path, processes: Processes, work: Path) -> Site:
    return Site(binary, processes, work)
