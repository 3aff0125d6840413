"""A real etcdctl on a secured group: who gets in, who does not, and what becomes of streams."""

import subprocess
from functools import partial

from harness.checks import Failed
from harness.groups import MEMBERS
from harness.paths import ETCDCTL
from harness.processes import Process
from harness.tls import Secured
from harness.waiting import wait_for

PASSWORD = "correct horse battery"
# Clients of etcd tell errors apart by these texts.
WRONG = "etcdserver: authentication failed, invalid user ID or password"
DENIED = "etcdserver: permission denied"
NAMELESS = "etcdserver: user name is empty"
RENEWED = "keepalived with TTL"
# By default a login may take 2 s, which is too short for a password on a busy machine.
PATIENT = ["--dial-timeout=20s", "--command-timeout=20s"]


class Users:
    """`workers` has the flags of one user for each kind of credential, by name."""

    def __init__(self, group: Secured) -> None:
        self.group = group
        self.nobody = [f"--cacert={group.identity.ca}"]
        file = group.certs / "password"
        file.write_text(f"{PASSWORD}\n")
        self.add("by-password", "worker", "--password-file", str(file))
        self.add("by-certificate", "worker", "--certificate")
        self.token = self.add("by-token", "worker")
        self.reader = self.login("reader", self.add("reader", "read"))
        self.workers = {
            "by-password": self.login("by-password", PASSWORD),
            "by-token": self.login("by-token", self.token),
            "by-certificate": group.issue("by-certificate").flags(),
        }
        self.applied()

    def add(self, name: str, role: str, *flags: str) -> str:
        return self.group.order("user", "add", name, "--role", role, *flags).strip()

    def login(self, name: str, password: str) -> list[str]:
        return [*self.nobody, f"--user={name}:{password}"]

    def applied(self) -> None:
        """A member knows of a change of users only once it has applied it."""
        for member in self.group.members:
            self.group.caught_up(member)

    def command(self, who: list[str], line: str, member: int) -> list[str]:
        endpoints = self.group.endpoint(member)
        return [str(ETCDCTL), f"--endpoints={endpoints}", *PATIENT, *who, *line.split()]

    def says(self, who: list[str], line: str, text: str, member: int = 1) -> str:
        command = self.command(who, line, member)
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=30)
        if text not in (said := done.stdout + done.stderr):
            raise Failed(f"`{' '.join(command)}` does not say {text!r}, but: {said}")
        return done.stdout

    def calls(self) -> None:
        for name, who in self.workers.items():
            self.says(who, f"put key {name}", "OK\n")
            # With several endpoints it logs in at one, and uses that token at any.
            others = ",".join(map(self.group.endpoint, MEMBERS[1:]))
            self.says([*who, f"--endpoints={others}"], "get key", name)
        self.says(self.reader, "member list", f"https://{self.group.endpoint(1)}")
        for member in MEMBERS:  # a follower must not pass a write on with its own rights
            self.says(self.reader, "put key refused", DENIED, member)
        for line in ("del key", "lease grant 60", "compact 1"):
            self.says(self.reader, line, DENIED)
        for who, text in [
            (self.nobody, NAMELESS),
            (self.login("by-password", "mistyped"), WRONG),
            (self.login("stranger", PASSWORD), WRONG),
            (self.login("reader", self.token), WRONG),
            (["--dial-timeout=2s", "--command-timeout=300ms"], "Error:"),  # without TLS
        ]:
            self.says(who, "put key refused", text)
        self.says(self.reader, "get key", "key\nby-certificate\n")

    def beside(self, name: str, line: str, member: int) -> Process:
        command = self.command(self.workers[name], line, member)
        return self.group.processes.start(f"{name}-{line.split()[0]}", command)

    def flowing(self, when: str, watches: list[Process], leases: list[Process]) -> None:
        renewals = [lease.log.read_text().count(RENEWED) for lease in leases]
        self.says(self.group.identity.flags(), f"put watched {when}", "OK\n")
        for watch in watches:
            prints(watch, when, 1)
        for lease, before in zip(leases, renewals, strict=True):
            prints(lease, RENEWED, before + 1)

    def streams(self, failover: bool) -> None:
        """All are open at the leader alone, so that they have to connect again when it is back."""
        leader = wait_for("a leader", 10, self.group.leader)
        watches, leases = list[Process](), list[Process]()
        for name, who in self.workers.items():
            watches.append(self.beside(name, "watch watched --rev=1", leader))
            lease = self.says(who, "lease grant 20", "granted").split()[1]
            leases.append(self.beside(name, f"lease keep-alive {lease}", leader))
        self.flowing("at-first", watches, [])
        for process in leases:
            prints(process, RENEWED, 1)
        if failover:
            self.group.renew()
            self.group.kill(leader)
            self.group.start_member(leader)
            self.applied()
            self.flowing("after-the-kill", watches, leases)

        for name in self.workers:
            self.group.order("user", "remove", name)
        self.applied()
        self.flowing("after-the-removal", [], [])
        wait_for("the watches to end", 10, lambda: not any(it.running() for it in watches))
        for watch in watches:
            if "after-the-removal" in watch.log.read_text():
                raise Failed(f"{watch.name} outlived its user")
        for name, who in self.workers.items():
            self.says(who, "get key", "there is no user" if name == "by-certificate" else WRONG)
        if failover:
            listed = partial(self.says, self.reader, "lease list", "found")
            wait_for("the leases of removed users to end", 40, lambda: "found 0 " in listed())

    def run(self, failover: bool) -> None:
        self.calls()
        self.streams(failover)
        self.group.check()


def prints(process: Process, text: str, times: int) -> None:
    def look() -> bool:
        process.check()
        return process.log.read_text().count(text) >= times

    wait_for(f"{process.name} to print {text!r}", 20, look)
