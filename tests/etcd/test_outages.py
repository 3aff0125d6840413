"""Runs each row on Quorate and on etcd in turn, and judges the medians."""

import argparse
import math
import shutil
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple

import pytest

from harness.checks import Failed, require
from harness.hosted_groups import HostedEtcd, HostedQuorate
from harness.links import Network
from harness.processes import Processes
from harness.speed import IS_JUDGED
from outages import rows
from reference import NEWEST, VERSION
from stores import STORES, leader, note

SHORT_LOG = ("--snapshot-count=10", "--snapshot-catchup-entries=1")


class Row(NamedTuple):
    fault: Callable[[rows.Store, int], float]
    size: int = 3
    within_s: float = math.inf
    times_etcd: float | None = None
    etcd_flags: tuple[str, ...] = ()


TABLE = {
    "delay-120": Row(partial(rows.delay, 0.12)),
    "delay-250": Row(partial(rows.delay, 0.25)),
    "minority-5": Row(rows.minority, size=5, within_s=5),
    "minority-4": Row(rows.minority, size=4, within_s=5),
    "hung-disk": Row(rows.hung_disk, within_s=5),
    "thin-link": Row(partial(rows.thin_link, False), times_etcd=1.25),
    "thin-link-snapshot": Row(partial(rows.thin_link, True), times_etcd=1.25, etcd_flags=SHORT_LOG),
    "slow-disks": Row(rows.slow_disks, times_etcd=1.25),
    "steady-slow-disks": Row(rows.steady_slow_disks),
    "small-packets": Row(rows.small_packets),
}


def measure(row: Row, store: str, network: Network, folder: Path) -> float | str:
    """Seconds, or what went wrong under the fault."""
    kind = HostedEtcd if store == "etcd" else HostedQuorate
    group = kind(network, folder / "data", row.size)
    if isinstance(group, HostedEtcd):
        group.flags = row.etcd_flags
    with Processes(folder / "logs") as group.processes:
        group.start()
        for member in group.members:
            group.caught_up(member)
            rows.put_at(group, member)
        try:
            result: float | str = round(row.fault(group, leader(group)), 2)
            group.check()
        except Failed as error:
            result = str(error)
    shutil.rmtree(group.data)
    return result


def middle(results: list[float | str]) -> float:
    return round(median(math.inf if isinstance(it, str) else it for it in results), 2)


def complaints(row: Row, results: dict[str, list[float | str]]) -> list[str]:
    """Quorate must recover in every round, and etcd often enough to be compared with."""
    ours = results.get("quorate", [])
    failures = sorted({it for it in ours if isinstance(it, str)})
    if failures or not ours or not IS_JUDGED:
        return failures
    limit = row.within_s
    if row.times_etcd and "etcd" in results:
        limit = row.times_etcd * middle(results["etcd"])
        if math.isinf(limit):
            return ["etcd gave no time to compare with"]
    return [f"{middle(ours)} s, above {limit:.2f} s"] if middle(ours) > limit else []


@pytest.fixture(scope="module")
def network(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Network]:
    with Processes(tmp_path_factory.mktemp("hosts")) as processes:
        yield Network(processes)


@pytest.mark.in_memory
@pytest.mark.defaults(rounds=3)
@pytest.mark.parametrize("name", TABLE)
def test_a_connected_majority_writes(
    name: str, network: Network, options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    stores = [options.only] if options.only else list(STORES)
    require(VERSION == NEWEST or "etcd" not in stores, f"set LAB_ETCD={NEWEST}, or --only quorate")
    results = {store: list[float | str]() for store in stores}
    for number in range(1, options.rounds + 1):
        for store in stores:
            result = measure(TABLE[name], store, network, work / f"{store}-{number}")
            note(f"{name} on {store}: {result}")
            results[store].append(result)
    for store, it in results.items():
        found[store] = {"median s": None if math.isinf(middle(it)) else middle(it), "rounds": it}
    broken = list(complaints(TABLE[name], results))
    require(not broken, "; ".join(broken))
