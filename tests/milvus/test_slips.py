"""Keys are deleted by mistake under a Milvus, and the command that `health` prints undoes it."""

import json
import time
from functools import partial
from pathlib import Path

import pytest
from pymilvus import Collection

from harness.command_line import Typed
from harness.etcd_client import Client
from harness.groups import Quorate
from harness.paths import ETCDCTL
from harness.processes import Processes, tool
from harness.standalone import Single
from harness.waiting import wait_for
from lab import story
from lab.kept import Kept
from lab.moving import mass_delete, played
from lab.moving.site import META, ROWS, SEGMENTS, Site, delete, undo_of


def keys(group: Quorate, prefix: str) -> dict[bytes, bytes]:
    return Client.connected(group.endpoints).prefix(prefix.encode())


def test_ordinary_use_raises_no_finding(processes: Processes, work: Path) -> None:
    """Milvus deletes keys of segments too."""
    site = Site("standalone", processes, work)
    site.group.start()
    # On a slow machine, Milvus would take the files of a running compaction for garbage.
    site.milvus.settings["DATACOORD_GC_MISSINGTOLERANCE"] = "3600"
    site.milvus.settings["DATACOORD_ENABLECOMPACTION"] = "true"
    site.milvus.start()
    story.connect()
    busy = story.filled(ROWS, "busy", 1)
    first = keys(site.group, SEGMENTS).keys()
    for start in range(ROWS, 4 * ROWS, ROWS):
        story.insert(busy, range(start, start + ROWS), "p1")
        busy.flush()

    def collected() -> set[bytes]:
        busy.compact()
        return first - keys(site.group, SEGMENTS).keys()

    wait_for("compacted segments to be collected", 120, collected)
    busy.release()
    busy.drop_partition("p2")
    busy.drop()
    wait_for("dropped segments to be collected", 120, lambda: not keys(site.group, SEGMENTS))
    told = site.group.order("events", "--notable")
    assert "collection busy was dropped" in told and "from 127.0.0.1" in told
    assert " lost " not in told


def test_the_printed_etcdctl_commands_end_their_findings(processes: Processes, work: Path) -> None:
    group = Single(processes, work / "group")
    group.start()
    played.run(group)


def test_a_mass_delete_is_undone(
    processes: Processes, work: Path, found: dict[str, object]
) -> None:
    mass_delete.run(processes, work, found)


@pytest.fixture
def site(kept: Kept, found: dict[str, object]) -> Site:
    site = kept.cluster("standalone", partial(Site, "standalone"))
    site.begin(found)
    Collection(site.rows[0]).load(timeout=60)
    return site


def slip(site: Site, prefix: str) -> list[str]:
    """Returns the arguments of the printed command."""
    begin = time.monotonic()
    count = delete(site.group, prefix)
    command = wait_for("the finding", 5, lambda: undo_of(site.group))
    site.found[f"del {prefix}"] = f"{count} keys, found in {time.monotonic() - begin:.2f} s"
    Typed(site.group, "health", "--milvus").fails(site.rows[0])
    return command


def is_undone(site: Site) -> None:
    """Every row is read from the files, with garbage collection on."""
    assert not undo_of(site.group), "the finding stays"
    site.group.order("milvus", "allow-cleanup")
    site.milvus.stop()
    delete(site.group, META + "session/")  # as people do who will not wait for the old sessions
    site.milvus.start()
    site.whole()


def test_undone_while_milvus_runs(site: Site) -> None:
    site.group.order(*slip(site, META + "datacoord-meta/"))
    is_undone(site)


def test_undone_after_a_start_that_was_held(site: Site) -> None:
    command, logged = slip(site, SEGMENTS), site.log_size()
    site.milvus.stop()
    site.launch()
    site.milvus.running["standalone"].exited(60)
    assert " ".join(command) in "\n".join(site.logged(logged))
    site.group.order(*command)
    is_undone(site)


@pytest.mark.parametrize("version", ["2.3", "2.6"])
def test_the_whole_root_is_deleted(version: str, site: Site) -> None:
    """Whatever the remedy, no server id is handed out twice."""
    group, counter = site.group, META + "session/id"
    if version == "2.6":
        # By this key it passes for one with a streaming node.
        checkpoint = META + "streamingnode-meta/wal/unused/consume-checkpoint"
        tool(ETCDCTL, f"--endpoints={group.endpoints}", "put", checkpoint, "")
    before = int(keys(group, counter)[counter.encode()])
    command = slip(site, "by-dev/")
    if "--overwrite" in command:
        site.milvus.stop()
        listing = ("milvus", "processes", "-o", "json")
        wait_for("its end", 30, lambda: not json.loads(group.order(*listing)))
    group.order(*command)
    # It may be higher, because `is_undone` deletes the counter with the sessions.
    assert int(keys(group, counter)[counter.encode()]) >= before
    assert group.reports("milvus_cleanup_off")
    site.milvus.stop()
    site.milvus.start()
    is_undone(site)
