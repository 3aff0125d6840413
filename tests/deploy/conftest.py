"""What the tests are given."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from hosts import Site, make_bridge
from lab import network
from lab.processes import Processes


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--all", action="store_true", help="also the tests that are marked as slow")


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("slow") and not item.config.getoption("all"):
        pytest.skip("needs --all")


@pytest.fixture(scope="session")
def bridge() -> None:
    inside = os.environ.get(network.MARK) == str(os.getpid())
    assert inside, "this would change the network of the machine: run `cargo xtask deploy`"
    make_bridge()


@pytest.fixture
def site(bridge: None, tmp_path: Path) -> Iterator[Site]:
    with Processes(tmp_path / "logs") as processes:
        yield Site(processes, tmp_path)
        for process in processes.started:
            print(f"--- {process.name}\n{process.tail()}")  # shown after a failure only
