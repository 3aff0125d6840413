"""Installs the programs that the manual's examples call, into one folder: `install.py FOLDER`."""

import shutil
from pathlib import Path

from harness import programs
from harness.checks import Failed
from harness.installers import conda_forge, debian_source, install, pip, run
from harness.omission import LeftOut


def etcd(folder: Path) -> None:
    """docs/migrate.md shows etcd 3.5, which not every release of Debian has."""
    try:
        programs.etcd(folder, debian_source("trixie"), "3.5.16")
        run(folder / "usr/bin/etcd", "--version")  # it may need a newer C library
    except Failed as error:
        raise LeftOut(f"no etcd 3.5.16 from Debian trixie: {error}") from error


def grpcurl(folder: Path) -> None:
    conda_forge(folder, "grpcurl==1.9.3")


def wheels(folder: Path) -> None:
    pip(folder.parent / "python/bin/python", "download", "--dest", folder, "milvus==2.3.5")


if __name__ == "__main__":
    install(Path(__file__), etcd, wheels, *([grpcurl] if shutil.which("micromamba") else []))
