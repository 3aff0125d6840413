"""Three members back up to a MinIO that fails. Each case ends in a restore of an exact prefix."""

import bisect
import gzip
import io
import json
import random
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from harness.backups import Three, lose_and_restore, until_backed_up
from harness.checks import require
from harness.clock import Clock
from harness.command_line import Typed
from harness.etcd_client import rpc
from harness.http_client import get
from harness.object_store import BUCKET, RIGHTS, Store
from harness.processes import Processes
from harness.relay import HttpRelay
from harness.waiting import wait_for
from lab.backup.ledger import Ledger

INTEGRITY = 7  # the exit code
# Upkeep comes every 64 intervals.
HASTY, UPKEEP_SECONDS = {"QUORATE_BACKUP__INTERVAL_MS": "100"}, 6.4
# Shorter than every fault of the bucket, so a write that waited for it would show.
WRITE_SECONDS_MAX = 4


class Scene:
    """Members reach MinIO through the relay, and commands directly."""

    def __init__(self, processes: Processes, data: Path, tls: bool) -> None:
        self.data, self.group, certs = data, Three(processes, data / "group"), data / "certs"
        if tls:
            self.group.order("cert", "init", f"--dir={certs}")
            self.group.order("cert", "member", f"--dir={certs}", "--host=127.0.0.1")
        self.store = Store(processes, data / "minio", certs if tls else None)
        self.relay, self.location = HttpRelay(self.store.address), self.store.location("group")
        self.group.variables = dict(self.store.variables)
        self.group.settings["QUORATE_BACKUP__TO"] = self.store.location("group", self.relay.port)
        self.found = dict[str, object]()

    def begin(self, **settings: str) -> Ledger:
        self.group.settings |= settings
        self.group.start()
        self.ledger = Ledger(self.group.endpoints)
        self.ledger.write()
        self.caught_up()
        return self.ledger

    def json(self, *arguments: str) -> Any:  # noqa: ANN401
        text = self.group.order(*arguments, "-o", "json")
        require(self.store.secret not in text, f"`{arguments[0]}` shows the secret")
        return json.loads(text)

    def caught_up(self) -> float:
        return until_backed_up(lambda: self.group.ask("status", "-o", "json").stdout)

    def metric(self, name: str) -> float:
        """Fails if the leader does not report it."""
        page = get(self.group.url(wait_for("a leader", 10, self.group.leader)) + "/metrics", 60)
        return float(page.split(f"\nquorate_{name} ")[1].split()[0])

    def restorable(self, location: str, *flags: str) -> int:
        """How many writes a dry run promises."""
        outlook = self.json("snapshot", "restore", location, "--dry-run", *flags)
        return int(outlook["backup"]["key_revision"]) - self.ledger.base

    def claim_holds(self) -> None:
        through_ms = self.json("health")["backup"]["through_ms"]
        claimed = bisect.bisect(self.ledger.acknowledged_ms, through_ms)
        found = self.restorable(self.location)
        require(found >= claimed, f"`health` claims {claimed} writes, and the backup has {found}")

    def warns(self, words: str) -> None:
        """Without failing `health`, and while the client is served."""

        def late() -> dict[str, Any] | None:
            time.sleep(0.3)
            health = self.json("health")
            is_late = "backup_late" in str(health) and health["backup"]["lag_ms"] > 5_000
            return health["backup"] if is_late else None

        backup = wait_for("`backup_late`", 20, late)
        self.found["error"] = error = backup["error"]
        require(words in error, f"the error does not say `{words}`: {error}")
        require(self.metric("backup_lag_seconds") > 5, "the metric shows no lag")
        require(self.metric("backup_failing") == bool(error), "the metric and `health` differ")

    def recovers(self) -> None:
        self.found["seconds to catch up"] = self.caught_up()
        self.found["longest write"] = longest = round(self.ledger.longest_seconds, 2)
        require(not self.group.reports("backup_late"), "`health` still warns")
        require(not self.ledger.errors, f"{self.ledger.errors} writes failed")
        require(longest < WRITE_SECONDS_MAX, f"a write took {longest} s")
        self.restore_all()

    def restore(self, location: str, *flags: str) -> int:
        self.group.check()
        self.group.stop()
        promised = self.restorable(location, *flags)
        lose_and_restore(self.group, location, *flags)
        self.ledger.holds(promised)
        return promised

    def restore_all(self) -> None:
        self.json("backup", "verify", self.location)
        self.found["writes restored"] = count = self.restore(self.location)
        require(count == self.ledger.count, f"{count} of {self.ledger.count} writes are restored")

    def objects(self, prefix: str = "group/") -> dict[str, bytes]:
        client = self.store.client
        names = [it.object_name for it in client.list_objects(BUCKET, prefix, recursive=True)]
        return {it.removeprefix(prefix): client.get_object(BUCKET, it).data for it in names}

    def put(self, prefix: str, objects: dict[str, bytes]) -> None:
        for name, content in objects.items():
            self.store.client.put_object(BUCKET, prefix + name, io.BytesIO(content), len(content))

    def pieces(self, count: int) -> None:
        for _ in range(count):
            for _ in range(5):
                self.ledger.write()
            self.caught_up()


def slow(scene: Scene) -> None:
    with scene.begin().writing():
        scene.relay.delay_seconds = 8
        scene.warns("")
        scene.claim_holds()
        scene.relay.delay_seconds = 0
    scene.recovers()


def full(scene: Scene) -> None:
    with scene.begin().writing():
        scene.store.admin.bucket_quota_set(BUCKET, 1)
        scene.warns("quota")
        scene.claim_holds()
        scene.store.admin.bucket_quota_clear(BUCKET)
    scene.recovers()


def denied(scene: Scene) -> None:
    with scene.begin(QUORATE_LOG__FILTER="debug,openraft=error,h2=info").writing():
        scene.store.allow("ListBucket", "GetObject")
        scene.warns("AccessDenied")
        scene.claim_holds()
        scene.store.allow(*RIGHTS)
    scene.recovers()


def away(scene: Scene) -> None:
    """For longer than the members keep their log. The new snapshot has to go up in parts."""
    ledger = scene.begin()
    with ledger.writing():
        scene.store.process.kill()
        scene.warns("")
        require(scene.found["error"], "`health` names no error")
    last = scene.metric("raft_applied_index")
    large = {b"large/%02d" % it: random.Random(it).randbytes(1 << 20) for it in range(72)}
    for key, value in large.items():
        ledger.client.keys.Put(rpc.PutRequest(key=key, value=value), timeout=60)
        ledger.base += 1
    wait_for("a purge", 120, lambda: scene.metric("raft_purged_index") > last)
    with ledger.writing():
        scene.store.start()
        wait_for("a part", 120, lambda: any("partNumber=2" in it for it in scene.relay.requests))
    scene.caught_up()
    (timeline,) = scene.json("backup", "list", scene.location)["timelines"]
    scene.found["spans"] = spans = [(it["from_index"], it["to_index"]) for it in timeline["spans"]]
    require(len(spans) == 2, f"the list shows no gap: {spans}")
    scene.recovers()
    require(all(ledger.client.prefix(it) == {it: large[it]} for it in large), "values differ")


def damaged(scene: Scene) -> None:
    """Each damage is done to a copy of the backup, in its third last piece."""
    scene.begin(QUORATE_BACKUP__TO=scene.store.location("other"))
    scene.pieces(1)
    theirs = [it for it in scene.objects("other/").items() if not it[0].endswith(".json")]
    scene.group.settings["QUORATE_BACKUP__TO"] = scene.location
    scene.group.wipe()
    scene.group.found()
    ledger = scene.begin()
    scene.pieces(4)
    scene.group.stop()
    scene.group.settings["QUORATE_BACKUP__TO"] = "off"
    sound = scene.objects()
    name = sorted(it for it in sound if it.endswith(".log"))[-3]
    piece, folder = sound.pop(name), name.rpartition("/")[0]
    strangers = {f"{folder}/{it.rpartition('/')[2]}": content for it, content in theirs}
    harmful = {
        "missing": {},
        "cut": {name: piece[:-1]},
        "changed": {name: piece[:-1] + bytes([piece[-1] ^ 1])},
        "compressed": {f"{name}.gz": gzip.compress(piece)},
        "replaced by a foreign one": {name: theirs[-1][1]},
    }
    harmless = {
        "duplicated": dict.fromkeys([name, f"{name}.bak", name[:-4] + " (1).log"], piece),
        "foreign": {name: piece, f"{folder}/notes.txt": b"mine", f"{folder}/": b"", **strangers},
    }
    for number, (kind, objects) in enumerate((harmful | harmless).items()):
        scene.put(f"copy-{number}/", sound | objects)
        location, is_lossy = scene.store.location(f"copy-{number}"), kind in harmful
        for command in (["backup", "verify"], ["snapshot", "restore", "--dry-run"]):
            typed = Typed(scene.group, *command, location)
            code = typed.process.exited()
            typed.expect(code == INTEGRITY * is_lossy, f"{kind}: exit code {code}")
        count = scene.restore(location, *["--accept-loss"] * is_lossy)
        scene.found[kind] = told = f"{count} of {ledger.count} writes"
        require(ledger.count - count in (range(1, 16) if is_lossy else [0]), f"{kind}: {told}")


def healed(scene: Scene) -> None:
    """A running group repairs its backup, and an idle one uploads nothing."""
    scene.begin(**HASTY)
    scene.pieces(4)
    *_, missing, cut, _ = sorted(it for it in scene.objects() if it.endswith(".log"))
    scene.store.client.remove_object(BUCKET, f"group/{missing}")
    scene.put("group/", {cut: b"cut", "continuous/notes.txt": b"mine"})
    verify = partial(scene.group.ask, "backup", "verify", scene.location)
    wait_for("the repair", 5 * UPKEEP_SECONDS, lambda: verify().returncode == 0)
    time.sleep(UPKEEP_SECONDS + 1)  # what the repair has replaced is deleted
    scene.relay.requests.clear()
    wait_for("two rounds of upkeep", 60, lambda: len(scene.relay.requests) >= 2)
    scene.found["requests when idle"] = methods = [it.split()[0] for it in scene.relay.requests]
    require(set(methods) == {"GET"}, f"an idle group asks for {scene.relay.requests}")
    require("continuous/notes.txt" in scene.objects(), "a foreign object was deleted")
    scene.restore_all()


def killed(scene: Scene) -> None:
    """Leaders in the middle of an upload, and then a restore at each of its requests."""
    ledger, group, requests = scene.begin(**HASTY), scene.group, scene.relay.requests
    scene.relay.delay_seconds = 0.1
    with ledger.writing():
        for _ in range(3):
            ledger.more(30)
            scene.claim_holds()
            member = group.kill_leader()
            ledger.more(10)
            group.start()
            group.caught_up(member)
    scene.caught_up()
    group.wipe()
    kills, source = 0, scene.store.location("group", scene.relay.port)

    def ends_within(count: int) -> bool:
        requests.clear()
        typed = group.restoring(source)
        wait_for("the restore", 60, lambda: len(requests) >= count or not typed.process.running())
        typed.process.kill()
        typed.expect(typed.process.popen.returncode <= 0, "a repeated restore fails")
        return typed.process.popen.returncode == 0

    while not ends_within(len(requests) + 1 if kills else 1):
        kills += 1
    require(kills > 2, f"only {kills} restores were killed")
    group.start()
    ledger.holds(ledger.count)
    scene.found |= {"restores killed": kills, "writes restored": ledger.count}


def clock(scene: Scene) -> None:
    """Beyond the retention, and then back. MinIO refuses what is signed at such a time."""
    wall = Clock(scene.data / "clock")
    ledger = scene.begin(**wall.variables, **HASTY)
    (before,) = scene.json("backup", "list", scene.location)["timelines"][0]["spans"]
    for hours in (100, -100):
        with ledger.writing():
            wall.shift(hours)
            scene.warns("RequestTimeTooSkewed")
            wall.shift(0)
        scene.caught_up()
    (after,) = scene.json("backup", "list", scene.location)["timelines"][0]["spans"]
    require(after["from_index"] == before["from_index"], "the jump has pruned the backup")
    scene.recovers()


def https(scene: Scene) -> None:
    """At the default interval, and without waiting for the last upload."""
    with scene.begin().writing():
        scene.ledger.more(150)
    lost_ms, count = time.time() * 1000, scene.restore(scene.location)
    scene.found["ms lost"] = lost = round(lost_ms - scene.ledger.acknowledged_ms[count - 1])
    require(lost < 2_000, f"the writes of {lost} ms are lost")
    scene.group.variables["AWS_SECRET_ACCESS_KEY"] += "0"
    Typed(scene.group, "backup", "list", scene.location).fails("SignatureDoesNotMatch")
    del scene.group.variables["SSL_CERT_FILE"]
    Typed(scene.group, "backup", "list", scene.location).fails("certificate")


def play(story: Callable[[Scene], None], processes: Processes, data: Path) -> object:
    scene = Scene(processes, data, tls=story is https)
    story(scene)
    scene.group.check()
    for log in processes.logs.iterdir():
        require(scene.store.secret.encode() not in log.read_bytes(), f"{log.name} has the secret")
    return scene.found


CASES = (slow, full, denied, away, damaged, healed, killed, clock, https)
