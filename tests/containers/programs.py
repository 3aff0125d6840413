"""Finds and runs the programs that install.py unpacked."""

from pathlib import Path

from harness.paths import TOOLS
from harness.processes import tool

PARTS = ("etcd", "kubernetes", "kubectl", "helm", "dns", "containerd", "system", "minio", "argo")
SYSTEM = TOOLS / "system"
FOLDERS = [TOOLS / part / folder for part in PARTS for folder in ("usr/bin", "usr/sbin")]
# Nothing else of the machine's: a proxy or a kubeconfig would lead out of the tests' network.
ENVIRONMENT = {
    "PATH": ":".join(map(str, [*FOLDERS, SYSTEM / "sbin", "/usr/bin:/bin:/usr/sbin:/sbin"])),
    "LD_LIBRARY_PATH": f"{SYSTEM}/usr/lib/x86_64-linux-gnu",
}


def run(*command: str | Path, given: str = "") -> str:
    """Its standard output; it must succeed."""
    return tool(*command, env=ENVIRONMENT, given=given, seconds=120)
