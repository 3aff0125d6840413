"""Installs etcdctl, the stores and the clients in Go into one folder: `install.py FOLDER`.

The etcd that LAB_ETCD names is built where tests/etcd has it.
"""

import os
import sys
from pathlib import Path

from harness.clock import faketime
from harness.go import go_build, sources
from harness.installers import exit_on_failure, install, make_alone, run
from harness.paths import ROOT
from harness.programs import etcd, minio, seaweedfs

MODULE = ROOT / "tests/etcd/versions/3.5.36"


def client(folder: Path) -> None:
    files = sorted((Path(__file__).resolve().parent / folder.name).glob("*.go"))
    made_from = sources(MODULE) + "".join(file.read_text() for file in files)
    make_alone(folder, lambda _: go_build(folder, MODULE, folder.name, *map(str, files)), made_from)


if __name__ == "__main__":
    install(Path(__file__), etcd, faketime, minio, seaweedfs)
    target = Path(sys.argv[1]).absolute()
    client(target / "filler")
    client(target / "storm")
    if os.environ.get("LAB_ETCD"):
        with exit_on_failure():
            run(sys.executable, ROOT / "tests/etcd/install.py", target.parent / "etcd")
