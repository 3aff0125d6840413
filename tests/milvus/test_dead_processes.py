"""Processes of Milvus die, or only seem to, while a client judges `health --milvus`."""

import argparse
import time
from pathlib import Path
from random import Random

import pytest

from harness.groups import Quorate
from harness.processes import Processes
from lab import story
from lab.alive import ordinary, roles, shutdowns, suspects
from lab.alive.cluster import DECK, NAMES, Cluster, drawn
from lab.alive.revoking import Revoking, RevokingAll
from lab.alive.survivors import Survivors
from lab.meter import Meter

# The store, the processes of Milvus, and whether they reach the store without a load balancer.
SHAPES = {
    "plain": (Quorate, NAMES, False),
    "revoking": (RevokingAll, NAMES, False),
    "direct": (RevokingAll, NAMES, True),
    "standalone": (RevokingAll, ["standalone-1"], True),
}


@pytest.mark.defaults(seconds=900)
@pytest.mark.parametrize("shape", SHAPES)
def test_faults(
    shape: str,
    seed: int,
    options: argparse.Namespace,
    processes: Processes,
    work: Path,
    found: dict[str, object],
) -> None:
    """Ordinary use, then signs of death in living processes, and then deaths. `--count` limits
    how many of each kind are drawn."""
    (kind, names, direct), draw = SHAPES[shape], Random(seed)
    cluster = Cluster(group := kind(processes, work / "group"), names, direct, found)
    deck = [it for it in DECK if names == NAMES or it[1] == "all"]
    deck = [it for it in deck if not (direct and it[0] in ("cut", "partition"))]
    living, signs = None, list[str]()
    if isinstance(group, RevokingAll) and names == NAMES:
        living = suspects.Suspects(cluster, group)
        signs = [it for it in suspects.CASES if not (direct and "balancer" in it)]
    found["undergone"] = undergone = list[str]()
    with cluster.judge.watching():
        found["ordinary steps"] = ordinary.use(cluster.fleet, draw, options.seconds)
        for case in draw.sample(signs, len(signs))[: options.count]:
            assert living
            living.undergo(case, cluster.judge)
            undergone.append(case)
        for death in drawn(draw, deck)[: options.count]:
            undergone.append(cluster.undergo(*death))
    assert not found["missed by health"], "`health --milvus` missed the end of an outage"
    if living:
        found["roles that had a twin"] = sorted(living.doubled)
        # The active coordinators go last, since their standby would begin to take over.
        order = sorted(names, key=cluster.fleet.active_coordinators().__eq__)
        found["seconds that leases lasted after SIGKILL"] = {it: living.control(it) for it in order}


def test_each_role_is_named(
    seed: int, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    roles.run(seed, processes, work, found)


@pytest.mark.parametrize("coordinator", ["milvus", "quorate"])
def test_living_query_nodes_keep_their_leases(
    coordinator: str, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    def counted(timeout: int) -> None:
        assert story.count(collection, timeout) == story.ROWS

    survivors = Survivors(
        Revoking(processes, work / "group", coordinator == "quorate"), work, found
    )
    story.connect()
    collection = story.filled()
    survivors.run()
    with Meter("the count", 0.2, 8, counted) as meter:
        meter.settle(time.monotonic(), 60)


def test_no_shutdown_is_delayed(work: Path, found: dict[str, object]) -> None:
    shutdowns.run(work, found)
