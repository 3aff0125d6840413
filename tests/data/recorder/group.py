"""Members and workers of a released binary on loopback, and what its commands print of them."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

PATIENCE_S = 90
HOST = "127.0.0.1"


def wait_for(what: str, condition: Callable[[], object]) -> None:
    until = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > until:
            raise TimeoutError(f"waited too long for {what}")
        time.sleep(0.1)


class Group:
    """Three members, or one `standalone`. It uses the 30 ports from `port` on."""

    def __init__(self, home: Path, port: int, *, standalone: bool) -> None:
        self.home, self.port, self.standalone = home, port, standalone
        self.members = [1] if standalone else [1, 2, 3]
        self.binary = Path()
        self.level = 0
        self.moments: list[dict[str, Any]] = []
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.environment = {
            "PATH": os.environ["PATH"],
            "QUORATE_ACTOR": "operator",
            "QUORATE_COORDINATORS": ",".join(map(self.address, self.members)),
        }

    def address(self, offset: int) -> str:
        """Member N has N for clients, 10 + N for peers, 20 + N for etcd and 25 + N for HTTP."""
        return f"{HOST}:{self.port + offset}"

    def spawn(self, name: str, *words: str | Path) -> None:
        with (self.home / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(
                words, cwd=self.home, env=self.environment, stdout=log, stderr=log
            )

    def kill(self, *names: str) -> None:
        for name in names:
            self.processes[name].kill()
        for name in names:
            self.processes.pop(name).wait()

    def stop(self, name: str) -> None:
        self.processes[name].terminate()
        self.processes.pop(name).wait(PATIENCE_S)

    def pause(self, name: str) -> None:
        self.processes[name].send_signal(signal.SIGSTOP)

    def start(self, binary: Path, level: int) -> None:
        """Founds the group, or else raises it to the level of this binary."""
        is_new, self.binary, self.level = self.level == 0, binary, level
        self.spawn_members()
        if not is_new:
            wait_for("the raise", lambda: self.works(f"member raise-level {level}"))
        elif not self.standalone:
            wait_for("the group", lambda: self.works(f"member bootstrap {self.listed()}"))
        wait_for("the level", lambda: self.status().get("level") == level)

    def listed(self) -> str:
        return " ".join(f"{it}={self.address(10 + it)},{self.address(it)}" for it in self.members)

    def spawn_members(self) -> None:
        level = self.level
        for member in self.members:
            line = f"--member {member} --data-dir {member} --client-listen {self.address(member)}"
            line += f" --peer-listen {self.address(10 + member)}"
            line += f" --http-listen {self.address(25 + member)}"
            if level >= 6:
                line += f" --etcd-listen {self.address(20 + member)}"
            if level >= 8:
                line += f" --backup-to {self.home}/backups/continuous"
            if level >= 9:  # MEMORY
                line += f" --memory-bytes {1 << 30}"
            command = "standalone --backup-dir backups" if self.standalone else "serve"
            self.spawn(f"member-{member}", self.binary, *f"{command} {line}".split())

    def worker(self, name: str, flags: str = "") -> None:
        self.spawn(name, self.binary, "worker", "--name", name, *flags.split())
        wait_for(f"{name} to register", lambda: self.node(name))

    def node(self, name: str) -> int | None:
        """The id of the worker, while it has a session."""
        living = (it for it in self.ask("node list") if it["status"] in ("up", "stopping"))
        return next((int(it["node_id"]) for it in living if it["name"] == name), None)

    def works(self, line: str) -> bool:
        return self._run([self.binary, *line.split()]).returncode == 0

    def ask(self, line: str, *, works: bool = True) -> Any:  # noqa: ANN401
        """Runs a command, which has to work or to be refused, as `works` says."""
        printed = self._judge([self.binary, *line.split(), "-o", "json"], b"", works)
        return json.loads(printed) if printed.startswith((b"{", b"[")) else None

    def etcdctl(self, line: str, given: bytes = b"", *, works: bool = True) -> Any:  # noqa: ANN401
        words = ["etcdctl", "--endpoints", self.address(21), "--command-timeout=30s", "-w", "json"]
        printed = self._judge([*words, *line.split()], given, works)
        return json.loads(printed) if printed.startswith(b"{") else None

    def call(self, method: str, message: bytes, *, works: bool = True) -> None:
        """A request that etcdctl cannot make. Level 6 has no JSON gateway."""
        words = ["curl", "-sSi", "--noproxy", "*", "--http2-prior-knowledge", "--data-binary", "@-"]
        words += ["-H", "content-type: application/grpc"]
        words += [f"http://{self.address(21)}/etcdserverpb.KV/{method}"]
        answer = self._run(words, len(message).to_bytes(5) + message)
        if (b"grpc-status: 0" in answer.stdout) != works or b"grpc-status" not in answer.stdout:
            raise RuntimeError(f"{method} was answered with {answer.stdout + answer.stderr!r}")

    def status(self) -> Any:  # noqa: ANN401
        """Also of a group that is unhealthy."""
        words = [self.binary, "status", "--consistency", "linearizable", "-o", "json"]
        return json.loads(self._run(words).stdout or "{}")

    def revision(self) -> int:
        return int(self.status()["revision"])

    def history(self, since: int) -> str:
        return self._judge([self.binary, "events", "--from", str(since)], b"", True).decode()

    def moment(self, name: str) -> None:
        """Records checksums, keys and names. Only the caller may be changing the last two."""
        status = self.status()
        asked = f"member witness --index {status['applied_index']}"
        wait_for("all members to have it", lambda: self.works(asked))
        witnesses = self.ask(asked)
        assert witnesses["equal"], witnesses
        first = witnesses["witnesses"][0]
        keys = self.etcdctl("get --from-key \x01") if self.level >= 6 else {}
        self.moments.append(
            {
                "name": name,
                "level": self.level,
                **{field: first[field] for field in ("index", "witness", "digest")},
                "revision": status["revision"],
                "keys": keys.get("kvs", []),
                "names": {
                    noun: [it["name"] for it in self.ask(f"{noun} list")]
                    for noun in ("channel", "collection", "rg", "user")
                    if noun != "user" or self.level >= 6
                },
            }
        )

    def _run(self, words: list[Any], given: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            words, cwd=self.home, env=self.environment, input=given, capture_output=True
        )

    def _judge(self, words: list[Any], given: bytes, works: bool) -> bytes:
        done = self._run(words, given)
        if (done.returncode == 0) != works:
            raise RuntimeError(f"{words} ended with {done.returncode}: {done.stderr.decode()}")
        return done.stdout
