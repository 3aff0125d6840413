"""Builds programs from pinned Go modules."""

import re
import shutil
from pathlib import Path

from lab.network import LeftOut
from lab.tools import NotInstalled, conda_forge, make, make_alone, run

GO = "go-nocgo=1.26"
PKG = Path(__file__).parents[1] / "pkg"
PKG_TAGS = {"2.6.20": "", "3.0.0": "v3"}  # the build tags, by version of Milvus


def go_release(text: str) -> list[int]:
    """As `go version` or a go.mod names it."""
    found = re.search(r"\bgo ?(\d+(?:\.\d+)+)", text)
    return [int(part) for part in found[1].split(".")] if found else []


def go(target: Path, module: Path) -> str | Path:
    """The machine's own if it is new enough, or else that of conda-forge."""
    needed = go_release((module / "go.mod").read_text())
    if shutil.which("go") and go_release(run("go", "version")) >= needed:
        return "go"
    try:
        make(target / "go", lambda folder: conda_forge(folder, GO), GO)
    except (LeftOut, NotInstalled) as error:
        release = ".".join(map(str, needed))
        raise LeftOut(f"no Go {release} or later to build {module}: {error}") from error
    return target / "go/usr/bin/go"


def go_build(folder: Path, module: Path, program: str, package: str, tags: str = "") -> None:
    compiler = ("env", "-u", "GOROOT", "CGO_ENABLED=0", "GOWORK=off", go(folder.parent, module))
    flags = ("-mod=readonly", "-buildvcs=false", "-o", folder / "usr/bin" / program)
    run(*compiler, "build", f"-tags={tags}", *flags, package, cwd=module)


def sources(module: Path) -> str:
    """What a build of it is made from."""
    files = [module / "go.mod", module / "go.sum", *sorted(module.glob("*.go"))]
    return "".join(file.read_text() for file in files)


def pkg_program(target: Path, version: str) -> Path:
    return target / "pkg/usr/bin" / version


def install_pkg(target: Path) -> None:
    """A program for each version: both register the same protos."""

    def build(folder: Path) -> None:
        for version, tags in PKG_TAGS.items():
            go_build(folder, PKG, version, ".", tags)

    make_alone(target / "pkg", build, sources(PKG))
