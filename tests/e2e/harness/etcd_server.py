"""A real etcd beside Quorate, as the source or the target of a move."""

import shutil
import signal
from pathlib import Path

from harness.groups import Etcd
from harness.paths import TOOLS
from harness.processes import Command, Processes, tool

# tests/etcd/install.py installs these, and the installers of other suites call it.
PROGRAMS = {
    "3.5": TOOLS.parent / "etcd/etcd/usr/bin",
    "3.4": TOOLS.parent / "etcd/old_etcd/usr/bin",
}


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
