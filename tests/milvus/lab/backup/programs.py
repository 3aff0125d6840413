"""What only these tests need. It is installed at its first use, beside Milvus."""

import argparse
from pathlib import Path

from harness import go
from harness.clock import install_faketime
from harness.installers import make_alone
from harness.paths import ROOT, TOOLS
from harness.programs import install_minio

MODULE = ROOT / "tests/milvus/woodpecker"
WOODPECKER = TOOLS / "woodpecker/usr/bin/woodpecker"


def woodpecker(folder: Path) -> None:
    go.go_build(folder, MODULE, "woodpecker", ".")


def install_woodpecker() -> None:
    make_alone(TOOLS / "woodpecker", woodpecker, go.sources(MODULE))


def install(options: argparse.Namespace) -> None:
    """To be called while there is still a network."""
    if options.command != "wipes" or options.bucket:
        install_minio()
    if options.command not in ("wipes", "restarts", "advice"):
        install_faketime()
    if options.command == "woodpecker":
        install_woodpecker()
