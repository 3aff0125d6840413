"""A `quorate` command as an operator types it, and what it must print."""

import itertools
import re
import shlex
from pathlib import Path

from harness.checks import require
from harness.groups import Quorate
from harness.waiting import wait_for

SERIAL = itertools.count(1)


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
