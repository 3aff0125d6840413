"""The pytest plugin: fixtures, markers, asynchronous tests, and the exit code for omissions.

A suite loads it with `-p harness.plugin` in its `addopts`.
"""

import argparse
import asyncio
import contextlib
import inspect
import json
import os
import signal
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from harness import network
from harness.groups import Quorate
from harness.omission import LEFT_OUT, MARK, LeftOut
from harness.paths import quorate_binary
from harness.processes import Processes

ASYNC_TEST_SECONDS_MAX = 600
MARKERS = (
    "gate: is among the few tests of a long suite that `cargo xtask ci` runs",
    "slow: takes long or needs a large download, so it runs only with --all",
    "defaults(**options): what the test takes for options that the command line leaves out",
)
HAS_FAILED = pytest.StashKey[bool]()


@pytest.fixture(scope="session")
def binary() -> Path:
    """The `quorate` under test."""
    return quorate_binary()


@pytest.fixture
def work(tmp_path: Path) -> Path:
    """An empty folder for the data and logs of one test."""
    return tmp_path


@pytest.fixture
def processes(work: Path, request: pytest.FixtureRequest) -> Iterator[Processes]:
    """Starts programs that end with the test. A failure shows the end of their logs."""
    with Processes(work / "logs") as processes:
        yield processes
        for process in processes.started if has_failed(request) else []:
            print(f"--- {process.name}\n{process.tail()}")


@pytest.fixture
def found() -> Iterator[dict[str, object]]:
    """What the test has counted and measured. It is printed at the end, also after a failure."""
    figures = dict[str, object]()
    yield figures
    print(json.dumps(figures, indent=2, ensure_ascii=False))


@pytest.fixture
def options(request: pytest.FixtureRequest) -> argparse.Namespace:
    return options_of(request.node)


def options_of(test: pytest.Item) -> argparse.Namespace:
    """Those of the command line, and for the others what its marker `defaults` says."""
    given, marker = vars(test.config.option), test.get_closest_marker("defaults")
    defaults = marker.kwargs if marker else {}
    return argparse.Namespace(**given | {k: v for k, v in defaults.items() if given[k] is None})


def has_failed(request: pytest.FixtureRequest) -> bool:
    """For a fixture that is being torn down."""
    return bool(request.node.stash.get(HAS_FAILED, False))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        item.stash[HAS_FAILED] = True
    return report


@pytest.fixture(scope="session")
def private_network() -> None:
    """For tests that listen at fixed ports or change the network: they never get the machine's."""
    if not network.is_private():
        network.way_in()
        pytest.fail("set `private_network = true` in the pytest options of this suite")


@pytest.fixture
def group(private_network: None, processes: Processes, work: Path) -> Quorate:
    """Three members that take writes. The suite must install `programs.etcd`."""
    group = Quorate(processes, work / "group")
    group.start()
    return group


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--all", action="store_true", help="also the tests that are marked as slow")
    parser.addini("private_network", "run in a network namespace", type="bool", default=False)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> Generator[None]:
    """pytest starts anew in the namespace, so this must come before it captures the output."""
    if early_config.getini("private_network"):
        if "PYTEST_XDIST_WORKER" not in os.environ:
            # Without a namespace, the tests that need none still run.
            with contextlib.suppress(LeftOut):
                network.enter()
        elif network.MARK in os.environ:
            # A worker cannot start anew, and must not share its ports with the others.
            network.move_process()
    return (yield)


def pytest_configure(config: pytest.Config) -> None:
    for marker in MARKERS:
        config.addinivalue_line("markers", marker)
    # What `nohup` or a shell has us ignore, the programs under test must still get. They would
    # inherit that it is ignored, but not a handler.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, lambda *_: None)
    # These may lead to a real group, and those of the tests are thrown away.
    for name in [it for it in os.environ if it.startswith("QUORATE_")]:
        del os.environ[name]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.getoption("all"):
        deselect(config, items, [item for item in items if item.get_closest_marker("slow")])


def deselect(config: pytest.Config, items: list[pytest.Item], unwanted: list[pytest.Item]) -> None:
    """For tests that were not asked for. Skipping them would report an omission."""
    config.hook.pytest_deselected(items=unwanted)
    items[:] = [item for item in items if item not in unwanted]


def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Gives each asynchronous test an event loop."""
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters}
    asyncio.run(asyncio.wait_for(test(**arguments), ASYNC_TEST_SECONDS_MAX))
    return True


def skip_if_left_out() -> Generator[None]:
    try:
        return (yield)
    except LeftOut as reason:
        raise pytest.skip.Exception(str(reason)) from None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup() -> Generator[None]:
    return (yield from skip_if_left_out())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None]:
    return (yield from skip_if_left_out())


def pytest_sessionfinish(session: pytest.Session) -> None:
    """A test is skipped only if this machine lacks something, which must not look like a pass."""
    reporter = session.config.pluginmanager.getplugin("terminalreporter")
    for report in reporter.stats.get("skipped", []) if reporter else []:
        reporter.write_line(f"{MARK}{report.nodeid}: {report.longrepr[2]}")
        session.exitstatus = session.exitstatus or LEFT_OUT
