"""Three members that serve etcd's API: Quorate, or etcd itself for comparison."""

import json
import os
import re
import ssl
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from harness.checks import Failed
from harness.http_client import metric, probe
from harness.paths import ETCDCTL, quorate_binary
from harness.processes import Command, Process, Processes
from harness.waiting import wait_for

MEMBERS = (1, 2, 3)


class Identity(NamedTuple):
    """The files with which a client shows who it is."""

    ca: str
    cert: str
    key: str

    def flags(self) -> list[str]:
        """As etcdctl takes them."""
        return [f"--cacert={self.ca}", f"--cert={self.cert}", f"--key={self.key}"]


class Group(ABC):
    """A group of three; `members` has the processes that run, by number."""

    numbers: tuple[int, ...] = MEMBERS
    port = 2379  # of the first member

    def __init__(self, processes: Processes, data: Path, coordinator: bool = False) -> None:
        self.processes, self.data = processes, data
        self.coordinator = coordinator  # whether it is Milvus' query coordinator too
        self.members = dict[int, Process]()
        self.identity: Identity | None = None  # of etcd's clients, where they need one
        self.around: Callable[[int, Command], Command] = lambda _, command: command

    @abstractmethod
    def command(self, member: int) -> Command:
        """What starts this member, the first time and later."""

    @abstractmethod
    def found(self) -> None:
        """Makes one group of the members that run for the first time."""

    @abstractmethod
    def leader(self) -> int | None:
        """The member that leads, if the group agrees on one."""

    def host(self, member: int) -> str:
        del member
        return "127.0.0.1"

    def endpoint(self, member: int) -> str:
        """Where a member serves etcd's API."""
        return f"{self.host(member)}:{self.port + 10 * (member - 1)}"

    @property
    def endpoints(self) -> str:
        return ",".join(map(self.endpoint, self.numbers))

    def environment(self, member: int) -> dict[str, str]:
        """The environment of a member's process."""
        del member
        return dict(os.environ)

    def start(self) -> None:
        """Starts every member that does not run, and waits until the group takes writes."""
        new = not self.data.exists()
        for member in self.numbers:
            if member not in self.members:
                self.start_member(member)
        if new:
            self.found()
        wait_for("the group to take writes", 30, self.writable)

    def start_member(self, member: int) -> None:
        (self.data / str(member)).mkdir(parents=True, exist_ok=True)
        name = f"{type(self).__name__.lower()}-{member}"
        command = self.around(member, self.command(member))
        self.members[member] = self.processes.start(name, command, self.environment(member))

    def check(self) -> None:
        """Fails when a member ended by itself."""
        for process in self.members.values():
            process.check()

    def kill(self, member: int) -> None:
        self.members.pop(member).kill()

    def kill_leader(self) -> int:
        """Kills the leader; its number."""
        leader = wait_for("a leader", 10, self.leader)
        self.kill(leader)
        return leader

    def stop(self) -> None:
        for member in list(self.members):
            self.kill(member)

    def writable(self, endpoints: str = "") -> bool:
        """Whether a linearizable read is answered: there is a leader, and a majority follows."""
        command: Command = [ETCDCTL, f"--endpoints={endpoints or self.endpoints}"]
        command += self.identity.flags() if self.identity else []
        command += ["--command-timeout=1s", "get", "health"]
        done = subprocess.run(command, capture_output=True, check=False)
        return done.returncode == 0

    def caught_up(self, member: int) -> None:
        """Waits until this member answers by itself."""
        wait_for(f"member {member}", 30, lambda: self.writable(self.endpoint(member)))


class Etcd(Group):
    """The original."""

    programs = ETCDCTL.parent

    def peer(self, member: int) -> str:
        return f"http://{self.host(member)}:{self.port + 1 + 10 * (member - 1)}"

    def place(self, member: int) -> Command:
        """The flags that a start and a restore share."""
        return [
            *("--name", f"m{member}", "--data-dir", self.data / str(member)),
            *("--initial-advertise-peer-urls", self.peer(member)),
            *("--initial-cluster", ",".join(f"m{it}={self.peer(it)}" for it in self.numbers)),
        ]

    def command(self, member: int) -> Command:
        client = f"http://{self.endpoint(member)}"
        return [
            self.programs / "etcd",
            *self.place(member),
            *("--listen-client-urls", client, "--advertise-client-urls", client),
            *("--listen-peer-urls", self.peer(member)),
            *("--log-level", "warn", "--logger", "zap"),
        ]

    def found(self) -> None:
        """They are told at their start."""

    def leader(self) -> int | None:
        for member in self.members:
            command: Command = [
                ETCDCTL,
                f"--endpoints={self.endpoint(member)}",
                "--command-timeout=1s",
            ]
            command += ["endpoint", "status", "-w", "json"]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode == 0:
                status = json.loads(done.stdout)[0]["Status"]
                if status["leader"] == status["header"]["member_id"]:
                    return member
        return None


class Quorate(Group):
    """Ours: the binary that LAB_QUORATE names."""

    def __init__(self, processes: Processes, data: Path, coordinator: bool = False) -> None:
        super().__init__(processes, data, coordinator)
        self.variables = dict[str, str]()  # of commands
        self.context: ssl.SSLContext | None = None  # of probes
        self.scraper = ""  # the address that asks for metrics

    @property
    def binary(self) -> Path:
        return quorate_binary()

    def command(self, member: int) -> Command:
        flags: Command = ["--member", str(member), "--data-dir", self.data / str(member)]
        return [self.binary, "serve", *flags]

    def environment(self, member: int) -> dict[str, str]:
        host, first = self.host(member), 7420 + 10 * (member - 1)
        listeners = {
            "QUORATE_CLIENT_LISTEN": f"{host}:{first}",
            "QUORATE_PEER_LISTEN": f"{host}:{first + 1}",
            "QUORATE_HTTP_LISTEN": f"{host}:{first + 2}",
            "QUORATE_ETCD_LISTEN": self.endpoint(member),
        }
        if self.coordinator:
            listeners["QUORATE_MILVUS__LISTEN"] = f"{host}:{first + 3}"
        return {**os.environ, **listeners}

    def shell(self) -> dict[str, str]:
        """The environment of commands."""
        clients = ",".join(f"{self.host(it)}:{7420 + 10 * (it - 1)}" for it in self.numbers)
        return {**os.environ, **self.variables, "QUORATE_COORDINATORS": clients}

    def ask(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs the command line against all members."""
        env = self.shell()
        command: Command = [self.binary, *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False, env=env)

    def order(self, *arguments: str) -> str:
        """What a command prints that must succeed at the first try."""
        done = self.ask(*arguments)
        if done.returncode != 0:
            line = " ".join(arguments)
            raise Failed(f"`quorate {line}` ended with {done.returncode}: {done.stderr.strip()}")
        return done.stdout

    def reports(self, reason: str) -> bool:
        """Whether `health` lists it."""
        done = self.ask("health", "-o", "json")
        if done.returncode not in (0, 6):
            raise Failed(f"`quorate health` exited with {done.returncode}: {done.stderr.strip()}")
        return f'"{reason}"' in done.stdout

    def addresses(self, member: int) -> str:
        """A member as commands take it."""
        env = self.environment(member)
        return f"{member}={env['QUORATE_PEER_LISTEN']},{env['QUORATE_CLIENT_LISTEN']}"

    def url(self, member: int) -> str:
        """Where a member serves its probes and metrics."""
        scheme = "https" if self.context else "http"
        return f"{scheme}://{self.environment(member)['QUORATE_HTTP_LISTEN']}"

    def metric(self, member: int, name: str) -> float:
        return metric(self.url(member), name, self.context, self.scraper)

    def start_empty(self, member: int) -> None:
        """Starts a member that has no group to catch up with, and waits until it is alive."""
        self.start_member(member)

        def alive() -> bool:
            self.check()
            return probe(f"{self.url(member)}/livez", 1, self.context) is not None

        wait_for(f"member {member} to start", 30, alive)

    def terminate(self, member: int) -> None:
        process = self.members.pop(member)
        process.popen.terminate()
        wait_for(f"member {member} to stop", 30, lambda: not process.running())
        if process.popen.returncode != 0:
            raise Failed(f"{process.name} did not stop in order:\n{process.tail()}")

    def hand_over(self, member: int) -> None:
        if wait_for("a leader", 10, self.leader) != member:
            self.order("member", "transfer-leader", "--to", str(member))

    def voters(self) -> set[int]:
        listed = json.loads(self.order("member", "list", "-o", "json"))
        return {row["member"] for row in listed if row["voter"]}

    def found(self) -> None:
        members = [self.addresses(member) for member in self.numbers]

        def made() -> bool:
            self.check()
            return self.ask("member", "bootstrap", *members).returncode == 0

        wait_for("the members to become a group", 20, made)

    def leader(self) -> int | None:
        status = self.ask("status", "-o", "json")
        # A collection that cannot be read ends with 6 too, and says nothing about the leader.
        unsettled = re.search(r'"(has_quorum|ready|reachable)":\s*false', status.stdout)
        if status.returncode not in (0, 6) or unsettled:
            return None
        found = re.search(r'"leader":\s*(\d+)', status.stdout)
        leader = int(found.group(1)) if found else None
        return leader if leader in self.members else None
