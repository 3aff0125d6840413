"""A program made of the Go module `pkg` of Milvus 2.6 and 3.0: tests/e2e/milvus-pkg."""

from pathlib import Path

from harness.go import go_build, sources
from harness.installers import make_alone
from harness.paths import ROOT

PKG = ROOT / "tests/e2e/milvus-pkg"
PKG_TAGS = {"2.6.20": "", "3.0.0": "v3"}  # the build tags, by version of Milvus


def pkg_program(target: Path, version: str) -> Path:
    return target / "pkg/usr/bin" / version


def install_pkg(target: Path) -> None:
    """A program for each version: both register the same protos."""

    def build(folder: Path) -> None:
        for version, tags in PKG_TAGS.items():
            go_build(folder, PKG, version, ".", tags=tags)

    make_alone(target / "pkg", build, sources(PKG))
