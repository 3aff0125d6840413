"""Things happen to a Milvus that is written to. No answer may ever be wrong."""

import argparse
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest
from pymilvus import utility

from harness.groups import Etcd, Group, Quorate
from harness.processes import Processes
from lab.kept import Kept
from lab.living import (
    away,
    deletes,
    failovers,
    leaders,
    losses,
    segments,
    unlike,
    upgrade,
    versions,
)
from lab.living.scene import Scene

Case = Callable[[Scene], None]
# These leave three query nodes with the usual settings, as they found them.
HARMLESS = [segments.balance, segments.released, leaders.added, leaders.unsubscribed]
HARMLESS += [losses.killed, losses.kills]
OTHERS = [segments.growing, segments.index, segments.collected, segments.fresh]
OTHERS += [leaders.reversals, leaders.reloaded, failovers.interrupted]
OTHERS += [deletes.woken, deletes.returned, deletes.undone]
OTHERS += [losses.short, losses.replicas, losses.restarts, losses.memory]
OTHERS += [unlike.differences, unlike.too_large, away.away_data, away.away_root]
OTHERS += [versions.versions_beside, versions.versions_after]


def new_scene(on_etcd: bool, processes: Processes, folder: Path) -> Scene:
    group: Group = (Etcd if on_etcd else Quorate)(processes, folder / "group", not on_etcd)
    group.start()
    return Scene(group, folder)


@pytest.mark.parametrize("case", HARMLESS + OTHERS)
def test_case(
    case: Case, kept: Kept, options: argparse.Namespace, found: dict[str, object]
) -> None:
    name = "usual" if case in HARMLESS else case.__name__
    scene = kept.cluster(name, partial(new_scene, options.on_etcd))
    scene.found = found
    case(scene)
    scene.group.check()
    for collection in utility.list_collections() if case in HARMLESS else []:
        utility.drop_collection(collection, timeout=60)


def test_upgrade(old: Path, kept: Kept, found: dict[str, object]) -> None:
    def start(processes: Processes, folder: Path) -> Scene:
        group = upgrade.Mixed(processes, folder / "group", old)
        group.start()
        return Scene(group, folder)

    scene = kept.cluster("upgrade", start)
    scene.found = found
    upgrade.upgrade(scene)
    scene.group.check()
