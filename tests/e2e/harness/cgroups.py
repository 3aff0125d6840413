"""Limits of memory and shares of the processors that the kernel enforces, as for a container."""

import re
import threading
import time
import uuid
from pathlib import Path
from typing import Self

from harness.groups import Group
from harness.omission import LeftOut
from harness.processes import Command
from harness.waiting import wait_for

MIB = 1 << 20


class Cgroup:
    """One of version 1 below this process' own."""

    def __init__(self, controller: str) -> None:
        listed = Path("/proc/self/cgroup").read_text()
        own = re.search(rf"^\d+:(?:\w+,)*{controller}(?:,\w+)*:(.*)$", listed, re.MULTILINE)
        if not own:
            raise LeftOut(f"a limit of {controller} needs cgroups of version 1")
        self.folder = Path(f"/sys/fs/cgroup/{controller}{own[1]}") / f"quorate-{uuid.uuid4().hex}"
        try:
            self.folder.mkdir()
        except OSError as error:
            raise LeftOut(f"no cgroup can be made: {error}") from error

    def around(self, command: Command) -> Command:
        return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', self.folder / "cgroup.procs", *command]

    def remove(self) -> None:
        """Once its processes have ended."""
        tasks = self.folder / "tasks"
        wait_for("the processes of a cgroup to end", 30, lambda: not tasks.read_text())
        self.folder.rmdir()


class ProcessorShare(Cgroup):
    def __init__(self, threads: float) -> None:
        """All its processes together weigh as much as so many threads outside."""
        super().__init__("cpu")
        (self.folder / "cpu.shares").write_text(str(int(threads * 1024)))


class MemoryLimit(Cgroup):
    def __init__(self, limit_bytes: int) -> None:
        super().__init__("memory")
        self.resize(limit_bytes)
        (self.folder / "memory.swappiness").write_text("0")

    def resize(self, limit_bytes: int) -> None:
        (self.folder / "memory.limit_in_bytes").write_text(str(limit_bytes))

    def number(self, file: str, name: str) -> int:
        lines = (self.folder / file).read_text().splitlines()
        return int(dict(line.split() for line in lines)[name])

    def kills(self) -> int:
        return self.number("memory.oom_control", "oom_kill")

    def anonymous_bytes(self) -> int:
        """What the kernel cannot take back."""
        return self.number("memory.stat", "rss")


class Confined:
    """Within `with`, each member that the group starts has a limit, and its memory is recorded."""

    def __init__(self, group: Group, mib: int) -> None:
        self.group, self.mib, self.began = group, mib, time.monotonic()
        self.limits = {member: MemoryLimit(mib * MIB) for member in group.numbers}
        group.around = lambda member, command: self.limits[member].around(command)
        # By second: the peak of each member, and what happened.
        self.peaks, self.marks = dict[int, dict[int, int]](), dict[int, list[str]]()
        self.over, self.recorder = threading.Event(), threading.Thread(target=self.record)

    def second(self) -> int:
        return int(time.monotonic() - self.began)

    def now(self) -> dict[int, int]:
        return {member: limit.anonymous_bytes() for member, limit in self.limits.items()}

    def record(self) -> None:
        while not self.over.wait(0.02):
            now = self.now()
            peaks = self.peaks.setdefault(self.second(), now)
            peaks.update({member: max(peaks[member], now[member]) for member in now})

    def mark(self, event: str) -> None:
        self.marks.setdefault(self.second(), []).append(event)
        print(f"{self.second()} s: {event}, with {[it // MIB for it in self.now().values()]} MiB")

    def timeline(self) -> str:
        lines = [f"second, and the anonymous memory of each member, of {self.mib} MiB"]
        for second, peaks in list(self.peaks.items()):
            figures = "".join(f"{peak // MIB:6}" for peak in peaks.values())
            lines.append(f"{second:4}{figures}  {'; '.join(self.marks.get(second, []))}".rstrip())
        return "\n".join(lines)

    def kills(self) -> list[int]:
        return [limit.kills() for limit in self.limits.values()]

    def __enter__(self) -> Self:
        self.recorder.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.over.set()
        self.recorder.join()
        self.group.stop()
        seconds = self.peaks.values()
        peaks = [max((it[member] for it in seconds), default=0) // MIB for member in self.limits]
        print(f"peaks of anonymous memory: {peaks} of {self.mib} MiB; kills: {self.kills()}")
        for limit in self.limits.values():
            limit.remove()
