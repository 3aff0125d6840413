"""The two sides of a move, and the commands that an operator types. tests/etcd uses them too."""

import itertools
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

from lab.groups import TOOLS, Command, Etcd, Quorate
from lab.processes import Processes, require, wait_for

PROGRAMS = {
    "3.5": TOOLS.parent / "etcd/etcd/usr/bin",
    "3.4": TOOLS.parent / "etcd/old_etcd/usr/bin",
}
SERIAL = itertools.count(1)


def tool(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=600)
    require(done.returncode == 0, f"`{shlex.join(map(str, command))}` failed: {done.stderr}")
    return done.stdout


def save(endpoint: str, file: Path, programs: Path = PROGRAMS["3.5"]) -> Path:
    tool(programs / "etcdctl", f"--endpoints={endpoint}", "snapshot", "save", file)
    return file


class Source(Etcd):
    """A real etcd, on ports that leave room for Quorate."""

    def __init__(
        self,
        processes: Processes,
        data: Path,
        size: int = 1,
        version: str = "3.5",
        port: int = 12379,
    ) -> None:
        super().__init__(processes, data, False)
        self.numbers, self.port = tuple(range(1, size + 1)), port
        self.version, self.programs = version, PROGRAMS[version]
        # A single member waits for an election timeout at each start.
        self.flags = ["--heartbeat-interval=20", "--election-timeout=100"] if size == 1 else []

    def command(self, member: int) -> Command:
        return [*super().command(member), *self.flags]

    def ctl(self, *arguments: str) -> str:
        return tool(self.programs / "etcdctl", f"--endpoints={self.endpoints}", *arguments)

    def stop_command(self, name: str = "KILL") -> str:
        return f"kill -{name} " + " ".join(str(it.popen.pid) for it in self.members.values())

    def end(self, number: signal.Signals = signal.SIGTERM) -> None:
        for process in self.members.values():
            process.signal(number)
        while self.members:
            self.members.popitem()[1].exited()

    def restore(self, file: Path) -> None:
        """Replaces the data of the stopped members, and starts them."""
        shutil.rmtree(self.data, ignore_errors=True)
        program = self.programs / ("etcdctl" if self.version == "3.4" else "etcdutl")
        for member in self.numbers:
            tool(program, "snapshot", "restore", file, *self.place(member))
        self.start()


class Typed:
    """A command under way, without a terminal. Its log begins with what was typed."""

    def __init__(self, group: Quorate, *arguments: str | Path) -> None:
        name = f"command-{next(SERIAL):03}"
        self.folder = str(group.data.parent)
        self.line = f"$ quorate {shlex.join(map(str, arguments))}\n"
        (group.processes.logs / f"{name}.log").write_text(self.line)
        self.process = group.processes.start(name, [group.binary, *arguments], group.shell())

    def said(self) -> str:
        return self.process.log.read_text(errors="replace").removeprefix(self.line)

    def expect(self, holds: object, otherwise: str) -> None:
        require(holds, f"{otherwise}:\n{self.line}{self.said()[-2000:]}")

    def names(self, *patterns: str) -> None:
        said = self.said().replace(self.folder, "")  # its name may match too
        for pattern in patterns:
            self.expect(re.search(pattern, said, re.I), f"nothing matches `{pattern}`")

    def says(self, text: str) -> None:
        """Waits for it."""
        wait_for(text, 60, lambda: text in self.said().lower() or not self.process.running())
        self.names(text)

    def succeeds(self, *patterns: str, seconds: float = 120) -> None:
        code = self.process.exited(seconds)
        self.expect(code == 0, f"exit code {code}")
        self.names(*patterns)

    def fails(self, *patterns: str) -> None:
        """With one of the documented exit codes, which a panic's is not."""
        code = self.process.exited(120)
        self.expect(1 <= code <= 8, f"exit code {code} instead of a refusal")
        self.names(*patterns)


class Single(Quorate):
    """`quorate standalone`; further members are plain ones."""

    def __init__(self, processes: Processes, data: Path, backup_every: str = "1h") -> None:
        super().__init__(processes, data, False)
        self.numbers = (1,)
        self.volume, self.backups = data / "1", data / "backups"
        self.arguments: Command = ["standalone", "--data-dir", self.volume]
        self.arguments += ["--backup-dir", self.backups, "--backup-every", backup_every]

    def command(self, member: int) -> Command:
        return [self.binary, *self.arguments] if member == 1 else super().command(member)

    def attempt(self) -> Typed:
        """Returns once it serves, or has exited."""
        self.volume.mkdir(parents=True, exist_ok=True)
        typed = Typed(self, *self.arguments)
        process = typed.process
        wait_for("standalone to start", 60, lambda: not process.running() or self.writable())
        if process.running():
            self.members[1] = process
        return typed

    def start(self) -> None:
        typed = self.attempt()
        typed.expect(1 in self.members, "it did not start")

    def follow(self, dry_run: Typed) -> None:
        """From now on it is started by the command that this prints."""
        dry_run.process.exited()
        printed = re.findall(r"To take it over, run:\n(.*)", dry_run.said())
        dry_run.expect(printed, "no command is printed")
        self.arguments = [*shlex.split(printed[0])[1:]]

    def refuses(self, *patterns: str) -> None:
        typed = self.attempt()
        typed.expect(1 not in self.members, "it started")
        typed.fails(*patterns)

    def restore(self, file: Path) -> None:
        Typed(self, *self.arguments, "--restore", file).succeeds()
        self.start()
