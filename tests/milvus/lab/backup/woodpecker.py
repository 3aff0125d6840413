"""The real Woodpecker over keys that are older than its files."""

import contextlib
import json
import random
import re
import shlex
import shutil
import time
import urllib.error
import urllib.request
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from harness.backups import One, Three, lose_and_restore
from harness.checks import Failed, require
from harness.clock import Clock
from harness.command_line import Typed
from harness.etcd_client import Client, rpc
from harness.etcd_server import save
from harness.object_store import ADMIN, BUCKET, PORT, Store, listens
from harness.paths import ETCDCTL, TOOLS
from harness.processes import Processes, tool
from harness.remedies import printed
from harness.waiting import wait_for

WOODPECKER = TOOLS / "woodpecker/usr/bin/woodpecker"
LOG, OWN_PORT = "dml_0", 9100
LOST, UNCHECKED = "milvus_segments_lost", "milvus_reserve_unchecked"
FAR, KILLS = 500, 20


class Scene:
    """Woodpecker is always ended by kill -9. `written` has what it has acknowledged, by log."""

    def __init__(self, processes: Processes, data: Path, storage: str) -> None:
        self.processes, self.data, self.backup = processes, data, data / "backup.snap"
        self.group: One | Three = One(processes, data / "group")
        self.store = Store(processes, data / "minio") if storage == "minio" else None
        self.written = defaultdict[str, list[str]](list)
        self.retention_seconds = 72 * 3600
        self.storage = self.store.location("") if self.store else str(data)

    def see_store(self) -> None:
        self.group.variables = self.store.variables if self.store else {}

    def start(self, endpoints: str = "") -> None:
        # Milvus' settings, except that segments are short and are looked after every second.
        sync = {"maxInterval": "200ms", "maxIntervalForLocalStorage": "10ms", "maxEntries": 10_000}
        own = {
            "client": {"segmentRollingPolicy": {"maxBlocks": 2}, "auditor": {"maxInterval": "1s"}},
            "logstore": {
                "segmentSyncPolicy": sync,
                "retentionPolicy": {"ttl": self.retention_seconds},
            },
            "storage": {"type": "minio" if self.store else "local", "rootPath": str(self.data)},
        }
        minio = {"address": "127.0.0.1", "port": PORT, "bucketName": BUCKET, "rootPath": "wp"}
        minio |= {"accessKeyID": ADMIN, "secretAccessKey": self.store.secret if self.store else ""}
        minio |= {"requestTimeoutMs": 10_000}
        etcd = {"endpoints": (endpoints or self.group.endpoints).split(",")}
        file = self.data / "woodpecker.yaml"
        settings = {"woodpecker": own, "minio": minio, "etcd": etcd, "log": {"level": "error"}}
        file.write_text(json.dumps(settings))
        command = [str(WOODPECKER), str(file), f"127.0.0.1:{OWN_PORT}"]
        self.process = self.processes.start("woodpecker", command, cwd=self.data)
        wait_for("Woodpecker", 60, lambda: listens(self.process, OWN_PORT))

    def call(self, name: str, log: str = LOG, **fields: object) -> Any:  # noqa: ANN401
        body = json.dumps({"log": log, **fields}).encode()
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{OWN_PORT}/{name}", body, 300) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            raise Failed(f"Woodpecker cannot {name}: {error.read(400).decode()}") from error
        except OSError as error:
            raise Failed(f"Woodpecker does not answer: {error}\n{self.process.tail()}") from error

    def write(self, log: str = LOG) -> int:
        """The segment that took the message."""
        text = f"{log}-{len(self.written[log])}"
        segment = int(self.call("write", log, text=text)["SegmentId"])
        self.written[log].append(text)
        return segment

    def write_up_to(self, segment: int) -> None:
        while (last := self.write()) < segment:
            # Woodpecker would wait 5 s for the owner of this lock, which is itself.
            (self.data / f"wp/1/{last}/write.lock").unlink(missing_ok=True)

    def read(self, log: str = LOG, seconds: int = 120) -> list[str]:
        return list(self.call("read", log, text=self.written[log][-1], seconds=seconds))

    def goes_on(self, log: str = LOG) -> str:
        """One more message, after which all are read, once and in order."""
        segment, read = self.write(log), self.read(log)
        require(read == self.written[log], f"of {len(self.written[log])} messages it reads {read}")
        return f"all {len(read)} messages; the last in segment {segment}"

    def begin(self) -> None:
        """Saves the backup in the middle of segment 1."""
        self.group.start()
        self.start()
        self.write_up_to(1)
        self.group.order("snapshot", "save", str(self.backup))

    def restore(self, *flags: str, wipes: bool = True) -> Typed:
        self.process.kill()
        self.see_store()
        if wipes:
            typed = lose_and_restore(self.group, self.backup, *flags)
        else:
            self.group.stop()
            typed = self.group.restoring(self.backup, *flags)
            typed.succeeds()
            self.group.start()
        self.start()
        return typed

    def restore_exactly(self) -> None:
        self.restore("--milvus-storage", self.storage).names("Exactly the segments")

    def follow(self, reason: str, begins: str) -> str:
        """Runs the command that this finding prints."""
        findings = json.loads(self.group.ask("health", "-o", "json").stdout)["findings"]
        remedies = [it["remedy"] for it in findings if it["reason"] == reason]
        require(remedies, f"no {reason} in {findings}")
        command = printed(remedies[0], begins, STORAGE=shlex.quote(self.storage))
        return self.group.order(*shlex.split(command)[1:])

    def interrupt(self, closed: int) -> int:
        """Kills it once it has closed so many segments. Returns how many it did close."""
        client = Client.connected(self.group.endpoints)

        def revision() -> int:
            return int(client.keys.Range(rpc.RangeRequest(key=b"?"), timeout=30).header.revision)

        with ThreadPoolExecutor(1) as pool:
            first, opening = revision(), pool.submit(self.call, "open")
            while revision() < first + closed and not opening.done():
                self.process.check()
            self.process.kill()
        require("Woodpecker cannot" not in str(opening.exception()), str(opening.exception()))
        return revision() - first

    def objects(self, folder: str) -> list[str]:
        if self.store:
            listed = self.store.client.list_objects(BUCKET, f"wp/{folder}/", recursive=True)
            return [it.object_name.rpartition("/")[2] for it in listed]
        return [it.name for it in self.data.glob(f"wp/{folder}/*")]


def behind(scene: Scene) -> object:
    """By three segments, a truncation, a new log and, on MinIO, a compaction. Then once more,
    in place of a volume that tells which segments are closed, and once with a listing."""
    scene.begin()
    scene.write_up_to(4)
    if scene.store:
        wait_for("a compaction", 60, lambda: "0.blk" not in scene.objects("1/3"))
    scene.call("truncate", segment=3)
    forgotten = scene.call("open", "newer")
    Typed(scene.group, "snapshot", "restore", scene.backup, "--dry-run").succeeds("`wp`")
    scene.restore().names("Woodpecker has 1 log")
    first = scene.goes_on()
    require(scene.call("open", "another") > forgotten, "two logs share a folder")
    scene.restore("--replace-volume", wipes=False)
    found = {"restored": first, "the same backup again": scene.goes_on()}
    scene.process.kill()
    scene.group.stop()
    shutil.rmtree(scene.data / "group/backups")
    scene.restore()
    with contextlib.chdir(scene.data):
        if scene.store:
            objects = scene.store.client.list_objects(BUCKET, recursive=True)
            Path("listing.txt").write_text("".join(f"{it.object_name}\n" for it in objects))
        else:
            tool("sh", "-c", "ls -lRn wp > listing.txt")
        scene.group.order("milvus", "reserve", "--listing", "listing.txt")
    return found | {"a third time, with a listing": scene.goes_on()}


def play_milvus(scene: Scene) -> Callable[..., str]:
    """Writes the keys by which Quorate knows a Milvus that has rows and this log. Gives etcdctl."""
    etcdctl = partial(tool, ETCDCTL, f"--endpoints={scene.group.endpoints}")
    etcdctl("put", "by-dev/meta/root-coord/database/collection-info/1/7", "\x12\x03\x0a\x01a")
    etcdctl("put", "by-dev/meta/datacoord-meta/s/7/8/9", "\x30\x02")
    etcdctl("put", f"by-dev/meta/streamingnode-meta/wal/{LOG}/consume-checkpoint", "")
    return etcdctl


def printed_commands(scene: Scene) -> list[list[str]]:
    findings = json.loads(scene.group.ask("health", "-o", "json").stdout)["findings"]
    (remedy,) = (it["remedy"] for it in findings if it["reason"] == LOST)
    return [shlex.split(it) for it in re.findall(r"`quorate ([^`]*)`", remedy)]


def restore_as_printed(scene: Scene) -> None:
    scene.process.kill()
    group, (saving, restoring, *_) = scene.group, printed_commands(scene)
    with contextlib.chdir(scene.data):
        Typed(group, *saving).succeeds()
        group.wipe()
        Typed(group, *restoring).succeeds()
    group.start()
    require(not group.reports(LOST), "the finding stays")
    scene.start()


def deleted(scene: Scene, *, members: int) -> object:
    """Its keys are deleted. It is kept from beginning its log again, and `health` mends it."""
    if members > 1:
        scene.group = Three(scene.processes, scene.data / "group")
    scene.begin()
    etcdctl = play_milvus(scene)
    scene.write_up_to(3)
    etcdctl("del", "--prefix", "woodpecker/")
    Typed(scene.group, "health", "--milvus").fails(rf"Woodpecker's logs \({LOG}\) lost")
    scene.process.kill()
    scene.start()
    try:
        scene.call("open")
    except Failed as error:
        require("Quorate holds this start" in str(error), str(error))
    else:
        raise Failed("Woodpecker has begun its log again")
    restore_as_printed(scene)
    return scene.goes_on()


def truncated(scene: Scene) -> object:
    """Milvus' root is deleted while its checkpoint is in segment 1, and it goes on and truncates
    its log. After an undo it could not replay that segment, so the remedy turns into a restore."""

    def replayed() -> list[str]:
        return list(scene.call("read", segment=1, text=scene.written[LOG][-1], seconds=60))

    scene.begin()
    play_milvus(scene)("del", "--prefix", "by-dev/")
    undo = printed_commands(scene)[0]
    scene.write_up_to(4)
    needed = replayed()
    scene.call("truncate", segment=3)
    wait_for("the truncation", 60, lambda: scene.call("state", segment=1) == "Truncated")
    # Until it restarts, Woodpecker goes on reading the segments that it has open.
    scene.process.kill()
    scene.start()
    require(len(replayed()) < len(needed), "Woodpecker replays truncated segments")
    Typed(scene.group, *undo).fails("has truncated its log")
    restore_as_printed(scene)
    require(replayed() == needed, "it still skips messages")
    return scene.goes_on()


def other_ways(scene: Scene) -> object:
    """An import of a file, a restore of three members, and a recovery from one that lags."""
    scene.group = group = Three(scene.processes, scene.data / "group")
    scene.begin()
    file = save(group.endpoint(1), scene.data / "etcd.db", ETCDCTL.parent)
    scene.write_up_to(4)
    scene.process.kill()
    group.wipe()
    group.found()
    group.start()
    Typed(group, "etcd", "import", "--file", file).succeeds("Woodpecker has 1 log")
    scene.start()
    found = {"imported": scene.goes_on()}

    scene.backup = scene.data / "later.snap"
    group.order("snapshot", "save", str(scene.backup))
    scene.write_up_to(scene.write() + 3)
    scene.restore().names("Woodpecker has 1 log")
    found["restored"] = scene.goes_on()

    group.caught_up(1)
    scene.process.kill()
    group.terminate(1)
    group.caught_up(2)
    scene.start()
    scene.write_up_to(scene.write() + 2)
    scene.process.kill()
    group.stop()
    Typed(group, "member", "recover", "--data-dir", group.data / "1", "--yes").succeeds("`wp`")
    group.numbers = (1,)
    group.start()
    scene.start()
    return found | {"recovered": scene.goes_on()}


def far_behind(scene: Scene) -> object:
    """Two restores of one file, and more, after which the first start is killed. The last does
    not see the files, and holds Woodpecker until the check."""
    clock, dice = Clock(scene.data / "clock"), random.Random(1)
    clock.shift(-24)
    scene.group.variables = clock.variables
    scene.begin()
    scene.write_up_to(FAR + 1)
    scene.restore_exactly()
    began = time.monotonic()
    scene.call("open")
    found: dict[str, object] = {"seconds to open": round(time.monotonic() - began, 1)}
    found["restored"] = scene.goes_on()

    closed = found["segments closed before each kill"] = list[int]()
    for _ in range(KILLS):
        scene.restore_exactly()
        closed.append(scene.interrupt(dice.randrange(FAR)))
        scene.start()
        scene.call("open")
    found["restored again, and killed"] = scene.goes_on()

    scene.group.stop()
    shutil.rmtree(scene.data / "group/backups")
    scene.restore().names("cannot start until")
    try:
        scene.write()
    except Failed as error:
        require("Quorate holds this start" in str(error), str(error))
    else:
        raise Failed("Woodpecker has overwritten a segment")
    scene.process.kill()
    scene.follow(UNCHECKED, "quorate milvus reserve")
    scene.start()
    return found | {"held, and checked": scene.goes_on()}


def interrupted(scene: Scene) -> object:
    """A restore does not see the files, and the first start is killed among the empty segments."""
    scene.begin()
    play_milvus(scene)
    scene.backup = scene.data / "with-milvus.snap"
    scene.group.order("snapshot", "save", str(scene.backup))
    scene.write_up_to(3)
    scene.restore("--generation=16")
    scene.interrupt(8)
    scene.start()
    try:
        scene.call("open")
    except Failed as error:
        require("invalid footer record" in str(error), str(error))
    else:
        raise Failed("Woodpecker needs no help after that start: correct the manual")
    scene.process.kill()
    said = scene.follow("milvus_start_interrupted", "quorate milvus reserve")
    scene.start()
    return [said, scene.goes_on()]


def expired(scene: Scene) -> object:
    """The limit that a restore warns of, and its remedy."""
    scene.retention_seconds = 1
    scene.begin()
    shutil.copytree(scene.data / "wp/1/0", scene.data / "copy")
    scene.write_up_to(4)
    scene.call("truncate", segment=1)
    wait_for("the end of segment 0", 60, lambda: "data.log" not in scene.objects("1/0"))
    scene.restore()
    require(not scene.read(seconds=3), "readers pass a deleted segment: the warning is wrong")
    shutil.copytree(scene.data / "copy", scene.data / "wp/1/0", dirs_exist_ok=True)
    return scene.goes_on()


def aged(scene: Scene) -> object:
    """The most that age reserves, in Milvus' 16 logs, which it opens together. On MinIO there
    are four: with 16, the timers of its segments starve it on a busy machine."""
    clock = Clock(scene.data / "clock")
    logs = [f"dml_{it}" for it in range(4 if scene.store else 16)]
    clock.shift(-24)
    scene.group.variables = clock.variables
    scene.group.start()
    scene.group.variables = {}
    scene.start()
    for log in logs:
        scene.write(log)
    scene.group.order("snapshot", "save", str(scene.backup))
    scene.write_up_to(1)
    scene.restore().names("cannot start until")
    scene.follow(UNCHECKED, "quorate milvus accept-loss")
    began = time.monotonic()
    with ThreadPoolExecutor(len(logs)) as pool:
        list(pool.map(partial(scene.call, "open"), logs))
        found: dict[str, object] = {"seconds to open": round(time.monotonic() - began, 1)}
        found[LOG], *_ = pool.map(scene.goes_on, logs)
    process = Path(f"/proc/{scene.process.popen.pid}")
    found["seconds until all were read"] = round(time.monotonic() - began, 1)
    found["open files"] = len(list((process / "fd").iterdir()))
    found["peak MiB"] = int((process / "status").read_text().split("VmHWM:")[1].split()[0]) >> 10
    return found


# Each case, and where its log is. On files Woodpecker waits 5 s at the end of each segment.
CASES: dict[str, tuple[Callable[[Scene], object], str]] = {
    f"{case.__name__}-{it}": (case, it)
    for case in (behind, aged, far_behind)
    for it in ("files", "minio")
}
CASES |= {"other_ways": (other_ways, "minio"), "interrupted": (interrupted, "files")}
CASES["deleted-files"] = partial(deleted, members=1), "files"
CASES["deleted-minio"] = partial(deleted, members=3), "minio"
CASES |= {"truncated": (truncated, "minio"), "expired": (expired, "files")}
