"""Tests that this machine cannot run. They must never look like a pass.

xtask/src/omission.rs reads the exit code and the line. The harness imports this file to say that
Python is too old, so it uses nothing new.
"""

from typing import TextIO

LEFT_OUT = 77  # the exit code
MARK = "LEFT OUT: "


class LeftOut(Exception):
    """This machine cannot run the tests; the text says why."""


def announce(reason: object, file: "TextIO | None" = None) -> int:  # noqa: UP037
    """Prints why something is left out, and returns the exit code that says so."""
    print(f"{MARK}{reason}", file=file)
    return LEFT_OUT
