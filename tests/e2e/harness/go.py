"""Builds programs from pinned Go modules."""

import re
import shutil
from pathlib import Path

from harness.checks import Failed
from harness.installers import conda_forge, make, run
from harness.omission import LeftOut

GO = "go-nocgo=1.27"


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
    except (LeftOut, Failed) as error:
        release = ".".join(map(str, needed))
        raise LeftOut(f"no Go {release} or later to build {module}: {error}") from error
    return target / "go/usr/bin/go"


def go_build(folder: Path, module: Path, program: str, *package: str, tags: str = "") -> None:
    """`package` is a name, or the files of a program outside the module."""
    compiler = ("env", "-u", "GOROOT", "CGO_ENABLED=0", "GOWORK=off", go(folder.parent, module))
    flags = ("-mod=readonly", "-buildvcs=false", "-o", folder / "usr/bin" / program)
    run(*compiler, "build", f"-tags={tags}", *flags, *package, cwd=module)


def sources(module: Path) -> str:
    """What a build of it is made from."""
    files = [module / "go.mod", module / "go.sum", *sorted(module.glob("*.go"))]
    return "".join(file.read_text() for file in files)
