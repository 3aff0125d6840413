"""Real programs that any suite may install. Each function is a part for `installers.install`."""

import hashlib
import os
import re
from pathlib import Path

from harness.checks import Failed
from harness.installers import conda_forge, debian
from harness.paths import TOOLS
from harness.processes import tool

MINIO_PACKAGE = "minio-server=2025.01.20.14.49.07=hbcca054_1"
MINIO_SHA256 = "4796c8444a65301727494bf2be4dadf18edaf5078e6018089bcf42cbbbfce6cf"  # of the program
MINIO = Path(os.environ.get("LAB_MINIO", TOOLS / "minio/usr/bin/minio"))
SEAWEEDFS = TOOLS / "seaweedfs/usr/bin/weed"


def etcd(folder: Path, source: str = "", version: str = "") -> None:
    """etcd and etcdctl. Every group needs the second to see whether it takes writes."""
    pin = f"={version}-*" if version else ""
    debian(folder, f"etcd-client{pin}", f"etcd-server{pin}", source=source)


def kubernetes(folder: Path) -> None:
    conda_forge(folder, "kubernetes-server==1.34.3")


def nftables(folder: Path) -> None:
    libraries = ["libnftables1", "libnftnl11", "libmnl0", "libxtables12", "libjansson4"]
    debian(folder, "nftables", *libraries, "libedit2", "libbsd0")


def minio(folder: Path) -> None:
    conda_forge(folder, MINIO_PACKAGE)
    found = hashlib.sha256((folder / "usr/bin/minio").read_bytes()).hexdigest()
    if found != MINIO_SHA256:
        raise Failed(f"{MINIO_PACKAGE} has the checksum {found}, not {MINIO_SHA256}")


def seaweedfs(folder: Path) -> None:
    conda_forge(folder, "seaweedfs==4.18")


def libraries(program: Path, *env: str) -> dict[str, Path]:
    """What a program needs in an empty root: each file, by the path that it must have there.
    Without this machine's cache, the loader looks only in its own folders."""
    listed = tool("env", "-i", *env, "/usr/bin/ldd", program)
    found = re.findall(r"(=> )?(/\S+)", listed)
    return {f"/lib/{Path(it).name}" if is_named else it: Path(it) for is_named, it in found}
