"""The options of these tests, and what one of them leaves to the next."""

import argparse
from collections.abc import Iterator
from pathlib import Path

import pytest
from pymilvus import connections

from harness.options import positive, seeds
from harness.paths import ROOT
from harness.plugin import has_failed, options_of
from lab.kept import Kept


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.addoption
    add("--seeds", type=seeds, default=[1], help="such as 1-20 or 3,5,8-10")
    add("--times", type=positive, help="how often something is done or measured")
    add("--count", type=positive, help="of the steps, faults, leases, collections or files")
    add("--seconds", type=positive, help="of a stall, of ordinary use, or of an idle cluster")
    add("--old", type=ROOT.joinpath, metavar="BINARY", help="the last release")
    about = "on etcd, with Milvus' own query coordinator: it tests the test"
    add("--on-etcd", action="store_true", help=about)
    add("--record", action="store_true", help="with --on-etcd: write its answers to etcdctl.txt")

    add = parser.getgroup("test_stories.py").addoption
    add("--jobs", type=positive, default=2, help="how many clusters run side by side")
    add("--compaction", choices=["even", "on", "off"], default="even", help="for which seeds")
    add("--replay", type=ROOT.joinpath, metavar="FILE", help="a story.json or shortest.json")
    add("--reference", type=ROOT.joinpath, metavar="FOLDER", help="keeps Milvus' own answers")
    add("--shrink-for", type=float, default=0, metavar="SECONDS", help="a story that fails")

    add = parser.getgroup("test_speed.py").addoption
    add("--rate", type=positive, help="calls a second during kills, instead of one after the other")
    add("--tuned", action="store_true", help="Milvus looks up a node's session at every call")
    add("--picture", type=ROOT.joinpath, metavar="FILE", help="draws the kills as an SVG")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", options_of(metafunc.definition).seeds)


@pytest.fixture
def old(options: argparse.Namespace) -> Path:
    assert options.old, "--old must name the program of the last release"
    return Path(options.old)


@pytest.fixture(autouse=True)
def disconnected(private_network: None) -> Iterator[None]:
    """Or a call that pymilvus still repeats would reach the Milvus of the next test."""
    yield
    for alias, _ in connections.list_connections():
        connections.remove_connection(alias)


@pytest.fixture(scope="module")
def kept_by_file(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kept]:
    kept = Kept(tmp_path_factory)
    yield kept
    kept.end()


@pytest.fixture
def kept(kept_by_file: Kept, request: pytest.FixtureRequest) -> Iterator[Kept]:
    """No test gets the cluster of one that has failed."""
    yield kept_by_file
    if has_failed(request):
        kept_by_file.end()
