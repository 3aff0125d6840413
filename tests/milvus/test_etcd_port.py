"""A real etcdctl, and many leases, on the etcd port."""

import argparse
from pathlib import Path

import pytest

from harness.groups import Etcd, Group, Quorate
from harness.processes import Processes
from harness.tls import Secured
from lab import etcdctl, fences
from lab.leases import Leases
from lab.users import Users

TTL = 30


@pytest.fixture
def store(options: argparse.Namespace, processes: Processes, work: Path) -> Group:
    store = (Etcd if options.on_etcd else Quorate)(processes, work / "group")
    store.start()
    return store


@pytest.mark.gate
def test_etcdctl_gets_the_answers_of_etcd(
    store: Group, options: argparse.Namespace, found: dict[str, object]
) -> None:
    assert options.on_etcd or not options.record, "only the answers of etcd are recorded"
    etcdctl.run(store, options.record, found)


@pytest.mark.parametrize("how", [pytest.param("calm", marks=pytest.mark.gate), "failover"])
def test_users_log_in(how: str, processes: Processes, work: Path) -> None:
    group = Secured(processes, work / "group")
    group.start()
    Users(group).run(how == "failover")


@pytest.mark.defaults(count=10_000)
def test_leases_and_watches_outlast_the_leader(
    store: Group, options: argparse.Namespace, found: dict[str, object]
) -> None:
    Leases(store, options.count, TTL, found).run(options.on_etcd)


@pytest.mark.parametrize("order", [(1, 2), (1, 2, 3), (2, 1), (2, 3, 1)], ids=str)
@pytest.mark.parametrize("how", ["recover", "restore"])
def test_old_members_are_fenced(
    how: str, order: tuple[int, ...], processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found["result"] = fences.trial(Quorate(processes, work / "group"), how, order)
