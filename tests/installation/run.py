"""Tries an installation as a user who is not root, in a minimal Debian 12 without Rust.

`run.py archive FILE` follows docs/install.md up to a served etcd directory, and runs the drills.
`run.py git FILE` runs the drills with the program that `cargo install --git` has made.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness import network
from harness.checks import Failed, require
from harness.installers import run
from harness.paths import ETCDCTL, ROOT, TOOLS
from harness.processes import Process, Processes
from harness.waiting import wait_for

USER = 1000
KEYS = 10_000
TAKE_OVER_SECONDS = 60


class Debian:
    """A copy of the system, with an empty home."""

    def __init__(self, processes: Processes, root: Path) -> None:
        self.processes, self.root, self.home = processes, root, root / "user"
        run("cp", "--archive", "--no-preserve=ownership", TOOLS / "system", root)
        self.home.mkdir()
        for device in ("null", "urandom"):
            (root / "dev" / device).touch()

    def start(self, name: str, script: str) -> Process:
        try:
            for path in (self.home, *self.home.rglob("*")):
                os.chown(path, USER, USER)
            enter = f'chroot --userspec={USER}:{USER} "$0"'
        except OSError:  # the tests were not started by root, so their namespace has one user
            enter = f'unshare --map-user={USER} --map-group={USER} --root="$0"'
        mounts = 'for it in null urandom; do mount --bind /dev/$it "$0/dev/$it"; done'
        # All ends with the first process. That stays a shell, because a change of its user would
        # cancel --kill-child.
        command = ["unshare", "--pid", "--kill-child", f"--mount-proc={self.root}/proc"]
        command += ["sh", "-ec", f'{mounts}; {enter} bash -ec "cd; $1"; exit', str(self.root)]
        environment = {"HOME": "/user", "PATH": "/user/.local/bin:/usr/sbin:/usr/bin:/bin"}
        return self.processes.start(name, [*command, script], environment)

    def run(self, name: str, script: str) -> str:
        process = self.start(name, script)
        require(process.exited(180) == 0, f"`{script}` failed:\n{process.tail()}")
        return process.log.read_text()


def etcdctl(*words: str, given: str = "") -> str:
    """Empty if it fails."""
    command = [str(ETCDCTL), "--endpoints=127.0.0.1:2379", *words]
    done = subprocess.run(command, input=given, env={}, capture_output=True, text=True, timeout=60)
    return done.stdout if done.returncode == 0 else ""


def served(server: Process) -> list[object]:
    """The keys, with their values and revisions."""

    def answer() -> str:
        server.check()
        return etcdctl("get", "--prefix", "key/", "--write-out=json")

    return list(json.loads(wait_for(server.name, TAKE_OVER_SECONDS, answer)).get("kvs", []))


def fill_etcd(processes: Processes, directory: Path) -> list[object]:
    etcd = processes.start("etcd", [ETCDCTL.with_name("etcd"), "--data-dir", directory], {})
    served(etcd)
    for first in range(0, KEYS, 125):
        puts = "".join(f"put key/{it} value-{it}\n" for it in range(first, first + 125))
        etcdctl("txn", given=f"\n{puts}\n\n")
    keys = served(etcd)
    require(len(keys) == KEYS, f"etcd has {len(keys)} keys")
    etcd.signal(signal.SIGTERM)
    etcd.exited()
    return keys


def take_over(debian: Debian, archive: Path) -> None:
    keys = fill_etcd(debian.processes, debian.home / "etcd")
    for file in (archive, f"{archive}.sha256"):
        shutil.copy(file, debian.home)
    block = (ROOT / "docs/install.md").read_text().split("```")[1]
    documented = "\n".join(line[2:] for line in block.splitlines() if line.startswith("$ "))

    begin = time.monotonic()
    debian.run("unpack", documented)
    server = debian.start("standalone", "quorate standalone --data-dir etcd --backup-dir backups")
    require(served(server) == keys, "the keys are not those of etcd")
    require(etcdctl("put", "key/new", "1"), "a put failed")
    seconds = time.monotonic() - begin
    print(f"{KEYS} keys of etcd were served, and a put taken, {seconds:.1f} s after unpacking")
    require(seconds < TAKE_OVER_SECONDS, "that took too long")
    debian.run("status", "quorate etcd status")
    server.kill()
    debian.run("completions", "source quorate-*/completions/quorate.bash; complete -p quorate")


def drills(debian: Debian) -> None:
    debian.run("drills", "quorate dev --drill all -o json > drills.json")
    passed = [it["drill"] for it in json.loads((debian.home / "drills.json").read_text())["drills"]]
    require(len(passed) >= 3, f"only these drills ran: {passed}")
    print(f"the drills passed: {', '.join(passed)}")


def main(way: str, file: Path) -> None:
    with tempfile.TemporaryDirectory() as folder, Processes(Path(folder, "logs")) as processes:
        debian = Debian(processes, Path(folder, "debian"))
        look = "id -u; cut -d. -f1 /etc/debian_version; command -v cargo rustc cc python3 || true"
        found = debian.run("system", look).split()
        require(found == [str(USER), "12"], f"not a plain user of a bare Debian 12: {found}")
        if way == "archive":
            take_over(debian, file)
        else:
            run("install", "-D", file, debian.home / ".local/bin/quorate")
        drills(debian)


if __name__ == "__main__":
    network.enter()
    try:
        main(sys.argv[1], Path(sys.argv[2]))
    except Failed as failure:
        sys.exit(f"FAILED: {failure}")
