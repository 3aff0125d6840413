"""Sets the scenes for `cargo xtask page pictures`."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness.checks import require
from harness.groups import Quorate
from harness.paths import ROOT, TOOLS
from harness.processes import Command, Processes
from lab import story
from lab.alive.fleet import ONE_OF_EACH, Fleet
from lab.alive.revoking import Revoking
from lab.internal import Inside
from lab.living.scene import nodes
from lab.milvus import BRISK, Milvus, Separate

CAMERA = ROOT / "tests/page/pictures.js"
SEGMENTS = {"products": 32, "support_articles": 20, "images": 14, "reviews": 8}
ROWS = 400  # of each partition


class BackedUp(Quorate):
    def command(self, member: int) -> Command:
        return [*super().command(member), "--backup-to", self.data / "backup"]


def fill(name: str, segments: int) -> None:
    collection = story.create(name)
    for number in range(segments // 2):  # a partition has one in each shard
        collection.create_partition(partition := f"month_{number}")
        story.insert(collection, range(number * ROWS, (number + 1) * ROWS), partition)
    collection.flush()
    collection.create_index("v", story.INDEX)
    collection.load()


def photograph(scene: str, group: Quorate, milvus: Milvus, victim: Callable[[], str]) -> str:
    story.connect()
    for name, segments in SEGMENTS.items():
        fill(name, segments)
    listed = json.loads(group.order("milvus", "collections", "-o", "json"))
    told = {it["name"]: (it["rows"], it["load"], len(it["replicas"])) for it in listed}
    written = {name: (count // 2 * ROWS, "loaded", 1) for name, count in SEGMENTS.items()}
    require(told == written, f"`milvus collections` says {told}")
    address, folder = (
        group.environment(1)["QUORATE_HTTP_LISTEN"],
        str(TOOLS.parent / "page" / scene),
    )
    command = ["node", str(CAMERA), f"http://{address}/ui/", folder, scene]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as camera:
        for line in camera.stdout or []:
            if line == "kill\n":
                milvus.kill(victim())
    require(camera.returncode == 0, "the pictures have flaws; they are listed above")
    return folder


def test_failover(processes: Processes, work: Path, found: dict[str, object]) -> None:
    """No lease is revoked, so that the outage lasts long enough to be seen."""
    group = BackedUp(processes, work / "group", coordinator=False)
    group.start()
    fleet = Fleet(group, work, [*ONE_OF_EACH, "datanode-2", "querynode-2", "coordinators-2"])
    fleet.milvus.settings |= BRISK
    fleet.start()
    found["pictures"] = photograph("failover", group, fleet.milvus, lambda: "coordinators-1")


def test_query_node(processes: Processes, work: Path, found: dict[str, object]) -> None:
    group = Revoking(processes, work / "group", coordinator=True)
    group.start()
    milvus = Separate(processes, work / "milvus", group)
    milvus.start()
    for node in nodes(milvus):
        milvus.healthy(f"querynode-{node}", 19100 + node)

    def fullest() -> str:
        """Segments are placed by memory, and these are so small that a node may get none."""
        inside = Inside(group)
        node = max(nodes(milvus), key=lambda it: len(inside.distribution(it).segments))
        return f"querynode-{node}"

    found["pictures"] = photograph("query-node", group, milvus, fullest)
