"""Installs Kubernetes, Docker and Milvus into one folder: `install.py FOLDER [FILE...]`."""

import lzma
import sys
from pathlib import Path

from harness.go import go_build, sources
from harness.installers import (
    conda_forge,
    debian,
    debian_source,
    install,
    is_named,
    make_alone,
    pip,
)
from harness.paths import ROOT
from harness.programs import etcd, kubernetes, minio

WRITER = Path(__file__).absolute().parent / "writer/main.go"
ARGO = Path(__file__).absolute().parent / "argo"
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


def docker(folder: Path) -> None:
    """Debian 12's is too old for Compose."""
    debian(folder, "docker.io=26.1.5+*", "docker-cli=26.1.5+*", source=debian_source("trixie"))


def compose(folder: Path) -> None:
    conda_forge(folder, "docker-compose==5.5.1")


def iptables(folder: Path) -> None:
    """Docker's name server and published ports need it."""
    packages = ["iptables", "libip4tc2", "libip6tc2", "libxtables12"]
    debian(folder, *(f"{it}=1.8.9-*" for it in packages), source=debian_source("bookworm"))


def milvus(folder: Path) -> None:
    """The wheel of tests/milvus. Its programs are compressed."""
    pip(folder.parent / "python/bin/python", "install", "--target", folder, "milvus==2.3.5")
    for packed in list(folder.rglob("*.lzma")):
        packed.with_suffix("").write_bytes(lzma.decompress(packed.read_bytes()))
        packed.unlink()


def argo(folder: Path) -> None:
    go_build(folder, ARGO, "argo-sync", ".")


def writer(folder: Path) -> None:
    go_build(folder, WRITER_MODULE, "writer", str(WRITER))


if __name__ == "__main__":
    cluster = (etcd, kubernetes, kubectl, helm, helm3, dns, containerd, system)
    install(Path(__file__), *cluster, docker, compose, iptables, minio, milvus)
    made_from = sources(WRITER_MODULE) + WRITER.read_text()
    make_alone(Path(sys.argv[1]).absolute() / "writer", writer, made_from)
    if is_named("test_rendered") or not is_named("test_"):
        make_alone(Path(sys.argv[1]).absolute() / "argo", argo, sources(ARGO))
