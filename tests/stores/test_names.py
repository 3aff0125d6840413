"""Names that a shell would obey go through the remedies that can contain one. Each command is
pasted into a shell as it is printed, and must act on what has that name, and on nothing else."""

import json
import shlex
from pathlib import Path

import pytest

from advised import Advised, ctl, read, refusal
from harness.backups import One
from harness.processes import Processes
from harness.remedies import NAMES, Shell, commands

pytestmark = [pytest.mark.usefixtures("private_network"), pytest.mark.parametrize("name", NAMES)]

BOOKS = "meta/root-coord/database/collection-info/1/7"
SEGMENT = "meta/datacoord-meta/s/7/1/1"
PAUSE = "config/dataCoord.enableGarbageCollection"


@pytest.fixture
def group(processes: Processes, work: Path) -> Advised:
    group = Advised(processes, work / "group")
    group.begin()
    return group


def put(group: Advised, key: str, value: str) -> None:
    ctl(group.endpoints, "put", "--", key, value)


def value_of(group: Advised, key: str) -> str:
    return ctl(group.endpoints, "get", "--print-value-only", "--", key).strip()


def add_milvus(group: Advised, root: str) -> None:
    group.order("milvus", "new", f"--root={root}")
    put(group, f"{root}/meta/session/id", "1")
    put(group, f"{root}/{BOOKS}", "\x12\x07\x0a\x05books")
    put(group, f"{root}/{SEGMENT}", "\x28\x09\x30\x04")


def test_a_channel(name: str, group: Advised) -> None:
    group.order("channel", "add", "--collection=1", "--", name)
    remedy = group.remedy("channels_without_node")
    assert name in group.follow(remedy, "quorate explain channel")
    [finding] = (it for it in group.findings(1) or [] if it["remedy"] == remedy)
    [command] = json.loads(json.dumps(finding))["commands"]
    assert (command["words"][-1], command["place"], command["cost"]) == (name, "client", "nothing")


def test_a_root_that_needs_consent(name: str, group: Advised) -> None:
    key = f"{name}/meta/session/id"
    assert "has no metadata" in refusal(group, "put", "--", key, "1")
    at = next(it for it in group.numbers if "milvus_needs_consent" in str(group.findings(it)))
    group.follow(group.remedy("milvus_needs_consent", at=at), "quorate milvus new")
    put(group, key, "1")
    assert "has no metadata" in refusal(group, "put", "third/meta/session/id", "1")


@pytest.mark.parametrize("command", ["quorate undo", "quorate milvus accept-loss"])
def test_a_root_that_has_lost_keys(name: str, command: str, group: Advised) -> None:
    for root in (name, "other"):
        add_milvus(group, root)
    ctl(group.endpoints, "del", "--", f"{name}/{SEGMENT}")
    group.follow(group.remedy("milvus_segments_lost"), command)
    assert bool(value_of(group, f"{name}/{SEGMENT}")) == (command == "quorate undo")
    group.follow(group.remedy("milvus_cleanup_off"), "quorate milvus allow-cleanup")
    assert value_of(group, f"{name}/{PAUSE}") == ""
    group.is_mended("milvus_segments_lost")


def test_a_key(name: str, group: Advised) -> None:
    """Segment 9 was flushed at 1 ms, and its node replays from 1,024 ms."""
    add_milvus(group, "by-dev")
    log = f"by-dev/meta/streamingnode-meta/wal/{name}"
    stale = f"{log}/segment-assign/9"
    for key, value in [
        ("by-dev/meta/datacoord-meta/s/7/8/9", r"\x30\x04\x52\x04\x20\x80\x80\x10"),
        (f"{log}/consume-checkpoint", r"\x10\x80\x80\x80\x80\x01"),
        (stale, r"\x08\x07\x10\x08\x18\x09"),
    ]:
        group.terminal().run(f"printf '{value}' | etcdctl put {shlex.quote(key)}")
    group.follow(group.remedy("milvus_channel_segment_stale"), "etcdctl del")
    left = ctl(group.endpoints, "get", "--prefix", "--keys-only", log)
    assert left.strip() == f"{log}/consume-checkpoint"


def test_a_path(name: str, processes: Processes, work: Path) -> None:
    group = One(processes, work / name)
    if "$(" in name:
        # For backups that is refused, as a variable that was not expanded.
        group.arguments = [work / "kept" if it == group.backups else it for it in group.arguments]
        group.backups = work / "kept"
    group.start()
    ctl(group.endpoints, "put", "before", "kept")
    group.order("backup", "save", "--dir", str(group.backups))
    group.wipe()
    typed = group.attempt()
    typed.fails("has no data, but there are backups")
    [restore] = (it for it in commands(typed.said()) if it.startswith("quorate backup restore"))
    Shell(processes, {}).run(restore)
    group.start()
    assert read(group.endpoints, "before") == "kept"
