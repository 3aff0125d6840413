"""`quorate standalone` on the volume of a real etcd that is damaged, tuned, or started again."""

import hashlib
import json
import re
import shutil
import subprocess
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from signal import SIGKILL

import pytest

from harness.checks import require
from harness.command_line import Typed
from harness.etcd_server import Source, save
from harness.paths import ETCDCTL
from harness.processes import Process, Processes, tool
from harness.standalone import Single
from harness.waiting import wait_for
from moving.judge import EVERYTHING
from moving.scene import COUNTER, GUARD, call
from wire import Connection, put

ONLY_THE_LOG = ["--backend-batch-interval=1h", "--backend-batch-limit=1000000"]
# Without these, root is refused like any other user.
UNPRIVILEGED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", "--"]


def contents(folder: Path) -> dict[Path, bytes]:
    return {
        it.relative_to(folder): hashlib.sha1(it.read_bytes()).digest() if it.is_file() else b""
        for it in folder.rglob("*")
    }


class Probed(Single):
    """Waits as the samples' health check does, which needs no login."""

    def writable(self, endpoints: str = "") -> bool:
        del endpoints
        return self.ask("health", "--ready", "--timeout=1s").returncode == 0


class Volume:
    def __init__(self, processes: Processes, data: Path, version: str) -> None:
        self.processes, self.data = processes, data
        self.ours = Single(processes, data / "machine")
        self.etcd = Source(processes, self.ours.data, version=version)
        self.member = self.ours.volume / "member"
        self.stale_member = self.ours.volume / "member.stale"

    def write(self, numbers: range) -> None:
        with closing(Connection(self.etcd.endpoint(1))) as connection:
            connection.call("Put", key=COUNTER, value=b"1")
            for number in numbers:
                connection.call("Put", key=b"key-%03d" % number, value=b"v" * 100)

    def crash(self) -> None:
        """Leaves 161 keys, of which the last 60 are only in the log."""
        self.etcd.start()
        self.write(range(100))
        self.etcd.end()
        self.etcd.flags += ONLY_THE_LOG
        self.etcd.start()
        self.write(range(100, 160))
        self.etcd.end(SIGKILL)

    def serves(self, keys: int) -> None:
        self.ours.start()
        count = call(self.ours, "Range", count_only=True, **EVERYTHING).count
        require(count == keys, f"{count} keys instead of {keys}")

    def dry_run(self) -> Typed:
        return Typed(self.ours, *self.ours.arguments, "--dry-run")

    def launch_etcd(self) -> Process:
        (self.processes.logs / "again.log").unlink(missing_ok=True)
        return self.processes.start("again", self.etcd.command(1))

    def etcd_exits(self) -> None:
        require(self.launch_etcd().exited(20) != 0, "etcd ended without an error")

    def damaged(self) -> None:
        self.crash()
        log = next(self.member.glob("wal/*.wal"))
        with log.open("r+b") as file:
            file.seek((file.read(1 << 20).index(b"key-110") // 512 + 1) * 512)
            file.write(bytes(512))
        before = contents(self.ours.volume)
        files = contents(self.member)
        script = 'mount --bind -o ro "$0" "$0" && ! touch "$0/x" && exec "$@"'
        mounted: list[str | Path] = ["unshare", "--mount", "sh", "-c", script, self.ours.data]
        said = tool(*mounted, *self.ours.command(1), "--dry-run", "--salvage", "-o", "json")
        require(json.loads(said)["verdict"] == "salvageable", f"on a read-only volume: {said}")
        self.ours.refuses("salvageable", "--salvage")
        self.ours.follow(self.dry_run())
        require(contents(self.ours.volume) == before, "the volume was changed")
        self.ours.start()
        for key in (b"key-109", b"key-159", GUARD):
            require(call(self.ours, "Range", key=key).count, f"{key!r} is missing")
        require(files == contents(self.stale_member), "etcd's files were changed")

    def stale(self) -> None:
        self.crash()
        self.serves(161)
        self.etcd_exits()
        self.ours.stop()
        self.etcd_exits()
        old = self.ours.volume.rename(self.data / "old")
        tool("cp", "-r", "--sparse=always", old, self.ours.volume)
        self.serves(161)
        self.ours.stop()
        (self.stale_member / "snap/db").unlink()
        self.serves(161)
        self.ours.stop()
        shutil.rmtree(self.stale_member)
        self.etcd_exits()
        self.serves(161)

    def signs(self) -> None:
        self.crash()
        self.serves(161)
        snapshot = save(self.ours.endpoints, self.data / "snapshot.db")
        self.ours.stop()
        self.member.unlink()
        self.stale_member.rename(self.member)
        self.etcd.start()
        self.ours.refuses("running|lock", "stop")
        self.write(range(1))
        self.etcd.end()
        self.ours.refuses("since", "stale files, even with Milvus", "enableGarbageCollection")
        for name in ("wal", "snap"):
            away = (self.member / name).rename(self.data / name)
            self.ours.refuses("etcd has run")
            away.rename(self.member / name)
        shutil.rmtree(self.member)
        self.etcd.start()
        self.etcd.end()
        self.ours.refuses("etcd has run")
        own = (self.ours.volume / "quorate").rename(self.data / "own")
        self.etcd.restore(snapshot)
        self.etcd.end()
        own.rename(self.ours.volume / "quorate")
        self.ours.refuses("etcd has run")

    def separate_log(self) -> None:
        self.etcd.flags.append(f"--wal-dir={self.data / 'log'}")
        self.crash()
        self.ours.refuses("--etcd-wal-dir")
        self.ours.arguments += ["--etcd-wal-dir", self.data / "log"]
        self.serves(161)
        self.etcd_exits()

    def limits(self) -> None:
        self.etcd.flags += ["--max-request-bytes=33554432", "--max-txn-ops=1000"]
        many = [put(b"%d" % it) for it in range(500)]
        self.etcd.start()
        call(self.etcd, "Txn", success=many)
        # The largest that can be stored follows as much as can precede it in a section.
        for key, size in {b"a": 1_030_000, b"b": (14 << 20) - 1, b"huge": 17_000_000}.items():
            call(self.etcd, "Put", key=key, value=b"v" * size)
        call(self.etcd, "Alarm", action="ACTIVATE", alarm="NOSPACE")
        self.etcd.end()
        self.dry_run().fails("the key huge")
        self.ours.refuses("the key huge")
        # No other way is left with 3.4.23, which cannot read such an entry of its own log.
        self.ours.arguments.append("--skip-unstorable")
        self.dry_run().succeeds("huge is too", "NOSPACE", "the key b ", "txn_max_ops is raised")
        self.serves(502)
        call(self.ours, "Txn", success=many)
        require(call(self.ours, "Range", key=b"b").kvs, "the largest key cannot be read")
        call(self.ours, "Put", key=b"b", value=b"w" * 9_000_000)
        self.ours.order("snapshot", "save", str(self.data / "saved"))
        self.ours.order("backup", "verify", str(self.data / "saved"))

    def crash_with_users(self) -> None:
        self.ours = Probed(self.processes, self.ours.data)
        self.etcd.flags += [*ONLY_THE_LOG, "--bcrypt-cost=4"]
        self.etcd.start()
        for line in (
            "user add root:secret",
            "user add tenant:word",
            "role add own",
            "role grant-permission own --prefix readwrite own/",
            "user grant-role tenant own",
            "auth enable",
            "--user=tenant:word put own/key kept",
        ):
            self.etcd.ctl(*line.split())
        self.etcd.end(SIGKILL)
        (self.data / "PASSWORD").write_text("secret\n")

    def obey(self, started: Typed, command: str, *flags: str) -> None:
        """Runs the command that it has printed, with files for the words in capitals."""
        started.names(f"`quorate {command}")
        words = re.findall(f"`quorate ({command} .*?)`", started.said())[0].replace("NAME", "anna")
        filled = (str(self.data / it) if it.isupper() else it for it in words.split())
        self.ours.order(*filled, *flags)

    def required_login(self) -> None:
        self.crash_with_users()
        self.ours.variables = required = {"QUORATE_AUTH__REQUIRE_LOGIN": "true"}
        started = self.ours.attempt()
        started.names("start once without auth.require_login")
        self.ours.stop()
        self.ours.variables = {}
        self.ours.start()
        self.obey(started, "user login")
        self.obey(started, "user add", f"--token-file={self.data / 'TOKEN'}")
        self.ours.stop()
        self.ours.variables = required
        self.ours.start()
        self.ours.order("health", f"--token-file={self.data / 'ADMIN'}")

    def tls(self) -> None:
        self.crash_with_users()
        certs = self.data / "certs"
        self.ours.order("cert", "init", f"--dir={certs}")
        self.ours.order("cert", "member", f"--dir={certs}", "--host=127.0.0.1")
        files = {"ca": "ca.pem", "cert": "member.pem", "key": "member.key"}
        self.ours.arguments += [f"--tls-{it}={certs / name}" for it, name in files.items()]
        self.ours.variables = {"QUORATE_CA_FILE": str(certs / "ca.pem")}
        own = (f"--{it}-file={certs / name}" for it, name in files.items())
        self.obey(self.ours.attempt(), "user add", *own)
        self.ours.order("health", f"--token-file={self.data / 'ADMIN'}")

    def login(self) -> None:
        self.crash_with_users()
        started = self.ours.attempt()
        started.names("verdict=whole", "/metrics")
        self.obey(started, "user login")
        self.guarded()
        started.says("saved a backup")
        self.ours.terminate(1)
        shutil.rmtree(self.ours.volume)
        self.ours.restore(self.ours.backups)
        self.guarded()

    def guarded(self) -> None:
        for line, answer in {
            "--user=tenant:word get own/key": "kept",
            "--user=tenant:word get other": "permission denied",
            "get own/key": "user name is empty",
        }.items():
            words = [str(ETCDCTL), f"--endpoints={self.ours.endpoints}", *line.split()]
            done = subprocess.run(words, capture_output=True, text=True, check=False)
            require(answer in done.stdout + done.stderr, f"`etcdctl {line}`: {done}")
        require(self.ours.ask("status").returncode == 8, "`status` needs no token")
        for line in ("health", "settings set etcd_txn_max_ops=256", "etcd status"):
            self.ours.order(*line.split(), f"--token-file={self.data / 'TOKEN'}")

    def last_member(self) -> None:
        self.etcd = Source(self.processes, self.ours.data, 3, self.etcd.version)
        self.etcd.flags += ONLY_THE_LOG
        self.etcd.start()
        self.write(range(3))
        self.etcd.end(SIGKILL)
        self.ours.refuses("members", "--salvage")
        self.ours.follow(self.dry_run())
        self.ours.start()
        require(call(self.ours, "Range", key=GUARD).count, "garbage collection is on")

    def closed_folder(self) -> None:
        for name in ("data", "lost+found"):
            (self.ours.volume / name).mkdir(mode=0, parents=True)
        command = [*UNPRIVILEGED, *self.ours.command(1)]
        process = self.processes.start("unprivileged", command)
        require(process.exited() == 4 and "/1/data belongs to" in process.tail(), process.tail())
        (self.ours.volume / "data").rmdir()
        self.ours.members[1] = self.processes.start("unprivileged", command)
        wait_for("a start beside lost+found", 30, self.ours.writable)


CASES = (
    Volume.damaged,
    Volume.stale,
    Volume.signs,
    Volume.separate_log,
    Volume.limits,
    Volume.login,
    Volume.required_login,
    Volume.tls,
    Volume.last_member,
    Volume.closed_folder,
)


@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("version", ["3.4", "3.5"])
def test_a_volume_of_etcd(
    version: str, case: Callable[[Volume], None], processes: Processes, work: Path
) -> None:
    case(Volume(processes, work / "case", version))
