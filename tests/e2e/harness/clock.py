"""A wall clock that a test can shift, through libfaketime."""

from pathlib import Path

from harness.installers import debian
from harness.paths import TOOLS


def faketime(folder: Path) -> None:
    debian(folder, "libfaketime")


class Clock:
    """The wall clock of processes that have its `variables`. Their timers are left alone."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.shift(0)
        self.variables = {
            "LD_PRELOAD": str(next(TOOLS.glob("faketime/**/libfaketimeMT.so.1"))),
            "FAKETIME_TIMESTAMP_FILE": str(file),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "NO_FAKE_STAT": "1",
        }

    def shift(self, hours: int = 0, seconds: int = 0) -> None:
        """From the true time. A process notices it within two seconds."""
        draft = self.file.with_suffix(".new")
        draft.write_text(f"{hours * 3600 + seconds:+}\n")
        draft.replace(self.file)
