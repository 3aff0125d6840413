"""One cluster for all tests, and a namespace for each."""

import itertools
import os
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

import images
from addresses import IPV4, IPV6
from cluster import Cluster, Tree
from harness.omission import LeftOut
from harness.paths import ROOT
from machines import require_rights
from release import Release

NUMBERS = itertools.count(1)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--old", type=ROOT.joinpath, help="the program of release 0.4.0")
    parser.addoption("--ipv6", action="store_true", help="give the cluster only IPv6 addresses")
    parser.addoption("--cuts", type=int, default=1, help="how often a node loses power")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "cut" in metafunc.fixturenames:
        metafunc.parametrize("cut", range(1, metafunc.config.getoption("cuts") + 1))


@pytest.fixture
def old(request: pytest.FixtureRequest) -> Path:
    if not (program := request.config.getoption("old")):
        raise LeftOut("--old must name the program of release 0.4.0")
    return Path(program)


def foreign_kind(kind: str, group: str) -> Tree:
    """Takes any fields. No operator runs, so the tests do what such a resource asks for."""
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"kind": kind, "plural": f"{kind.lower()}s"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{names['plural']}.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [version]},
    }


@pytest.fixture(scope="session")
def cluster(
    private_network: None,
    binary: Path,
    request: pytest.FixtureRequest,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Cluster]:
    require_rights()
    addresses = IPV6 if request.config.getoption("ipv6") else IPV4
    if addresses is IPV6 and not Path("/proc/net/if_inet6").exists():
        raise LeftOut("this system has no IPv6")
    # The tests call pods, and a proxy of the machine cannot be reached from their network.
    os.environ["no_proxy"] = "*"
    folder = tmp_path_factory.mktemp("cluster")
    with ExitStack() as stack:
        archives = images.write_all(folder, binary, request.config.getoption("old"))
        cluster = Cluster(stack, folder, archives, addresses)
        cluster.create(
            foreign_kind("PodMonitor", "monitoring.coreos.com"),
            foreign_kind("PrometheusRule", "monitoring.coreos.com"),
            foreign_kind("Certificate", "cert-manager.io"),
        )
        yield cluster


@pytest.fixture
def release(
    cluster: Cluster, binary: Path, work: Path, request: pytest.FixtureRequest
) -> Iterator[Release]:
    """Not installed yet."""
    release = Release(cluster, f"test{next(NUMBERS)}", work, binary)
    failed_before = request.session.testsfailed
    yield release
    if request.session.testsfailed > failed_before:
        release.describe()
    release.remove()
