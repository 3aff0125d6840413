"""Where the checkout, the program under test and the installed programs are."""

import os
import sys
from pathlib import Path

from harness.checks import Failed

ROOT = Path(__file__).resolve().parents[3]
# An installer puts the programs of a suite beside its Python environment.
TOOLS = Path(sys.prefix).parent
ETCDCTL = TOOLS / "etcd/usr/bin/etcdctl"


def quorate_binary() -> Path:
    """The program under test. A relative path begins at the root, where xtask is run."""
    path = os.environ.get("LAB_QUORATE")
    if not path:
        raise Failed("LAB_QUORATE must name the program; the commands of xtask set it")
    return ROOT / path
