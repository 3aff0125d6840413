"""Installs what the tests of deploy/ need, into one folder: `install.py FOLDER [--all]`."""

import shutil
import sys
from pathlib import Path

from harness.installers import conda_forge, debian, install
from harness.milvus_pkg import install_pkg
from harness.programs import etcd, kubernetes

# From Debian 13 on, promtool is a package of its own.
PROMETHEUS = "?or(?exact-name(prometheus),?exact-name(promtool))"


def programs(folder: Path) -> None:
    debian(folder, PROMETHEUS, "systemd", "libsystemd-shared", "iproute2", "libbpf1", "libmnl0")


def helm(folder: Path) -> None:
    conda_forge(folder, "kubernetes-helm==4.2.0")


def kubectl(folder: Path) -> None:
    conda_forge(folder, "kubernetes-client==1.34.3")


def compose(folder: Path) -> None:
    conda_forge(folder, "docker-compose==5.5.1")


if __name__ == "__main__":
    usual = [helm] if shutil.which("micromamba") else []
    more = [helm, etcd, compose, kubernetes, kubectl] if "--all" in sys.argv[2:] else usual
    install(Path(__file__), programs, *more)
    if "--all" in sys.argv[2:]:
        install_pkg(Path(sys.argv[1]).absolute())
