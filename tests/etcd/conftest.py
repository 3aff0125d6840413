"""The options of these tests, the etcd that they run beside, and where they keep their data."""

import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.options import positive, seeds
from harness.paths import ROOT
from harness.plugin import has_failed, options_of
from reference import VERSION
from stores import STORES, use_reference

TMPFS = Path("/dev/shm")


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.addoption
    add("--seeds", type=seeds, help="such as 1-100 or 3,5,8-10")
    add("--calls", type=positive, help="random calls for each seed")
    add("--rounds", type=positive, help="how often something is tried or measured")
    add("--jobs", type=positive, default=3, help="seeds or rounds that run at the same time")
    add("--keys", type=positive, help="in the store")
    add("--seconds", type=positive, default=600, help="of test_sessions.py")
    add("--only", choices=STORES, help="leave the other store out")
    add("--old", type=ROOT.joinpath, metavar="BINARY", help="the last release")
    add("--load", default="", help="test_crowd.py: only the loads with this in their name")
    add("--directories", type=positive, default=1000, help="test_damage.py: with drawn damage")
    add("--archive", action="store_true", help="test_figures.py: the program is the archive's")
    add("--publish", action="store_true", help="test_figures.py: measure, and write the tables")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "in_memory: nothing in it depends on the speed of a disk")


def pytest_report_header() -> str:
    return f"etcd {VERSION}; LAB_ETCD selects another"


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", options_of(metafunc.definition).seeds)


@pytest.fixture(scope="session", autouse=True)
def reference(private_network: None) -> None:
    use_reference()


@pytest.fixture
def work(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Path]:
    is_roomy = TMPFS.is_dir() and shutil.disk_usage(TMPFS).free > 4 << 30
    if not (is_roomy and request.node.get_closest_marker("in_memory")):
        yield tmp_path
        return
    with tempfile.TemporaryDirectory(prefix="quorate-", dir=TMPFS) as folder:
        yield Path(folder)
        for logs in Path(folder).glob("**/logs/") if has_failed(request) else []:
            shutil.copytree(logs, tmp_path / logs.relative_to(folder), dirs_exist_ok=True)
