"""Runs the programs that install.py unpacked."""

import os
import subprocess
from pathlib import Path

from lab.groups import TOOLS

HOME = TOOLS / "programs"
LIBRARIES = HOME / "usr/lib/x86_64-linux-gnu"
ENVIRONMENT = {
    "PATH": f"{HOME}/bin:{HOME}/usr/bin:{os.environ['PATH']}",
    "LD_LIBRARY_PATH": f"{LIBRARIES}:{LIBRARIES}/systemd",
}


def run(*command: str | Path, given: str = "") -> str:
    """All that it prints; it must succeed."""
    done = subprocess.run(
        command, input=given, env=ENVIRONMENT, capture_output=True, text=True, timeout=60
    )
    assert done.returncode == 0, f"{command}:\n{done.stdout}{done.stderr}"
    return done.stdout + done.stderr
