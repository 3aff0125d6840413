"""Runs the programs that install.py unpacked."""

import os
from pathlib import Path

from harness.paths import TOOLS
from harness.processes import tool

HOME = TOOLS / "programs"
LIBRARIES = HOME / "usr/lib/x86_64-linux-gnu"
ENVIRONMENT = {
    "PATH": f"{HOME}/bin:{HOME}/usr/bin:{os.environ['PATH']}",
    "LD_LIBRARY_PATH": f"{LIBRARIES}:{LIBRARIES}/systemd",
}


def run(*command: str | Path, given: str = "") -> str:
    """All that it prints; it must succeed."""
    return tool(*command, env=ENVIRONMENT, given=given, seconds=60, with_stderr=True)
