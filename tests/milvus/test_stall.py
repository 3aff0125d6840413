"""Every sync of the store is held under a Milvus. etcd gets the same, but is not judged."""

import argparse
from pathlib import Path

import pytest

from harness.etcd_server import Source
from harness.groups import Group, Quorate
from harness.processes import Processes
from harness.standalone import Single
from lab.milvus import Separate, Standalone
from lab.stall import TTL, OnDisks, Stall


@pytest.mark.defaults(seconds=60)
@pytest.mark.parametrize(
    ("members", "how"),
    [(1, "plain"), (3, "plain"), (3, "in-turn"), (3, "flush"), (3, "coordinating")],
)
def test_stalled_disks(
    members: int, how: str, options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    """The disks stall `in-turn`, or during a `flush`, or while Quorate is `coordinating`."""
    assert options.seconds >= TTL, "the stall must outlast the sessions"
    with OnDisks(work / "logs") as store, Processes(work / "logs") as processes:
        group: Group
        if options.on_etcd:
            group = etcd = Source(store, work / "group", members)
            etcd.flags = []  # its own timeouts
        elif members == 1:
            # Backups are frequent, so that the stall catches one.
            group = Single(store, work / "group", "5s")
        else:
            group = Quorate(store, work / "group", how == "coordinating")
        group.start()
        milvus = (Separate if group.coordinator else Standalone)(processes, work / "milvus", group)
        milvus.settings["COMMON_SESSION_TTL"] = str(TTL)
        milvus.start()
        stall = Stall(group, milvus, found)
        stall.run(store, options.seconds, how)
        if not options.on_etcd:
            group.check()
            assert not stall.broken
