"""What only these tests need. It is installed at its first use, beside Milvus."""

import argparse
import hashlib
import os
from pathlib import Path

from lab import go
from lab.groups import ROOT, TOOLS
from lab.tools import NotInstalled, conda_forge, debian, make_alone

MINIO_PACKAGE = "minio-server=2025.01.20.14.49.07=hbcca054_1"
MINIO_SHA256 = "4796c8444a65301727494bf2be4dadf18edaf5078e6018089bcf42cbbbfce6cf"  # of the program
MINIO = Path(os.environ.get("LAB_MINIO", TOOLS / "minio/usr/bin/minio"))
MODULE = ROOT / "tests/milvus/woodpecker"
WOODPECKER = TOOLS / "woodpecker/usr/bin/woodpecker"


def minio(folder: Path) -> None:
    conda_forge(folder, MINIO_PACKAGE)
    found = hashlib.sha256((folder / "usr/bin/minio").read_bytes()).hexdigest()
    if found != MINIO_SHA256:
        raise NotInstalled(f"{MINIO_PACKAGE} has the checksum {found}, not {MINIO_SHA256}")


def woodpecker(folder: Path) -> None:
    go.go_build(folder, MODULE, "woodpecker", ".")


def install_minio() -> None:
    if "LAB_MINIO" not in os.environ:
        make_alone(TOOLS / "minio", minio, MINIO_SHA256)


def install_woodpecker() -> None:
    make_alone(TOOLS / "woodpecker", woodpecker, go.sources(MODULE))


def install(options: argparse.Namespace) -> None:
    """To be called while there is still a network."""
    if options.command != "wipes" or options.bucket:
        install_minio()
    if options.command != "wipes":
        make_alone(TOOLS / "faketime", lambda folder: debian(folder, "libfaketime"), "libfaketime")
    if options.command == "woodpecker":
        install_woodpecker()


class Clock:
    """The wall clock of processes that have its `variables`. Their timers are left alone."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.shift(0)
        self.variables = {
            "LD_PRELOAD": str(next(TOOLS.glob("faketime/**/libfaketimeMT.so.1"))),
            "FAKETIME_TIMESTAMP_FILE": str(file),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "NO_FAKE_STAT": "1",
        }

    def shift(self, hours: int) -> None:
        draft = self.file.with_suffix(".new")
        draft.write_text(f"{hours:+}h\n")
        draft.replace(self.file)
