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


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.getoption("all"):
        slow = [item for item in items if item.get_closest_marker("slow")]
        config.hook.pytest_deselected(items=slow)
        items[:] = [item for item in items if item not in slow]


def pytest_sessionfinish(session: pytest.Session) -> None:
    """A test is skipped only if this machine lacks a tool, and that must not look like a pass."""
    reporter = session.config.pluginmanager.getplugin("terminalreporter")
    for report in reporter.stats.get("skipped", []):
        reporter.write_line(f"LEFT OUT: {report.nodeid}: {report.longrepr[2]}")
        session.exitstatus = session.exitstatus or network.LEFT_OUT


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
