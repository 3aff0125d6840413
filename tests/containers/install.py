"""Installs a Kubernetes cluster's programs into one folder: `install.py FOLDER`."""

import sys
from pathlib import Path

from harness.go import go_build, sources
from harness.installers import conda_forge, debian, debian_source, install, make_alone
from harness.paths import ROOT
from harness.programs import etcd, kubernetes, minio

WRITER = Path(__file__).absolute().parent / "writer/main.go"
WRITER_MODULE = ROOT / "tests/etcd/versions/3.5.36"


def kubectl(folder: Path) -> None:
    conda_forge(folder, "kubernetes-client==1.34.3")


def helm(folder: Path) -> None:
    conda_forge(folder, "kubernetes-helm==4.2.0")


def helm3(folder: Path) -> None:
    conda_forge(folder, "kubernetes-helm==3.19.0")


def dns(folder: Path) -> None:
    conda_forge(folder, "coredns==1.8.4")


def containerd(folder: Path) -> None:
    """Debian 12's is too old for the kubelet."""
    debian(folder, "containerd", "containernetworking-plugins", source=debian_source("trixie"))


def system(folder: Path) -> None:
    """From Debian 12, so that they need no newer C library than the machine has."""
    programs = ["runc", "tini", "busybox-static", "iproute2", "libbpf1", "libelf1", "libmnl0"]
    debian(folder, *programs, source=debian_source("bookworm"))


def writer(folder: Path) -> None:
    go_build(folder, WRITER_MODULE, "writer", str(WRITER))


if __name__ == "__main__":
    install(Path(__file__), etcd, kubernetes, kubectl, helm, helm3, dns, containerd, system, minio)
    made_from = sources(WRITER_MODULE) + WRITER.read_text()
    make_alone(Path(sys.argv[1]).absolute() / "writer", writer, made_from)
