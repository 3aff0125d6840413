"""Installs etcdctl, the stores and the filler into one folder: `install.py FOLDER`."""

import sys
from pathlib import Path

from harness.go import go_build, sources
from harness.installers import install, make_alone
from harness.paths import ROOT
from harness.programs import etcd, minio, seaweedfs

FILLER = Path(__file__).resolve().parent / "filler/main.go"
FILLER_MODULE = ROOT / "tests/etcd/versions/3.5.36"


def filler(folder: Path) -> None:
    go_build(folder, FILLER_MODULE, "filler", str(FILLER))


if __name__ == "__main__":
    install(Path(__file__), etcd, minio, seaweedfs)
    made_from = sources(FILLER_MODULE) + FILLER.read_text()
    make_alone(Path(sys.argv[1]).absolute() / "filler", filler, made_from)
