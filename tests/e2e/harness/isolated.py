"""Runs a program as root of its own network and mounts: `python -m harness.isolated PROGRAM ...`.

The tests in tests/timed mount disks and set up firewalls. In here they need no privileges,
and leave nothing behind when they are killed.
"""

import os
import shutil
import sys

from harness import network
from harness.firewall import HOME
from harness.omission import announce

# `ip netns` keeps its names in /run.
PRIVATE_RUN = 'mount -t tmpfs tmpfs /run && exec "$@"'

if __name__ == "__main__":
    network.enter()
    os.environ["PATH"] += f":{HOME}/sbin:/usr/sbin"
    os.environ["LD_LIBRARY_PATH"] = f"{HOME}/lib/x86_64-linux-gnu"
    if shutil.which("ip") is None:
        sys.exit(announce("no `ip` (package iproute2)"))
    os.execvp("unshare", ["unshare", "--mount", "sh", "-c", PRIVATE_RUN, "sh", *sys.argv[1:]])
