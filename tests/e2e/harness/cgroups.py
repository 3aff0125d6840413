"""Memory limits that the kernel enforces, as it does for a container."""

import re
import uuid
from pathlib import Path

from harness.omission import LeftOut
from harness.processes import Command


class MemoryLimit:
    """A cgroup of version 1 below this process' own."""

    def __init__(self, limit_bytes: int) -> None:
        own = re.search(r"^\d+:memory:(.*)$", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
        if not own:
            raise LeftOut("a memory limit needs cgroups of version 1")
        self.folder = Path(f"/sys/fs/cgroup/memory{own[1]}") / f"quorate-{uuid.uuid4().hex}"
        try:
            self.folder.mkdir()
        except OSError as error:
            raise LeftOut(f"no cgroup can be made: {error}") from error
        (self.folder / "memory.limit_in_bytes").write_text(str(limit_bytes))
        (self.folder / "memory.swappiness").write_text("0")

    def around(self, command: Command) -> Command:
        return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', self.folder / "cgroup.procs", *command]

    def number(self, file: str, name: str) -> int:
        lines = (self.folder / file).read_text().splitlines()
        return int(dict(line.split() for line in lines)[name])

    def kills(self) -> int:
        return self.number("memory.oom_control", "oom_kill")

    def anonymous_bytes(self) -> int:
        """What the kernel cannot take back."""
        return self.number("memory.stat", "rss")

    def remove(self) -> None:
        """Once its processes have ended."""
        self.folder.rmdir()
