"""The Python sources of a release, from the repository's history."""

import subprocess
import sys
from pathlib import Path

from harness.omission import LeftOut
from harness.paths import ROOT

Version = tuple[int, ...]


def unpack(program: str, folder: Path) -> Path:
    """Of the release whose program is COMMIT/quorate. Returns the folder."""
    commit = Path(program).parent.name
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True)
    if archive.returncode:
        raise LeftOut(f"this checkout lacks the commit {commit}: run `git fetch --unshallow`")
    folder.mkdir()
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    return folder


def is_within(program: str, since: Version = (0,), before: Version = (1000,)) -> bool:
    version = subprocess.check_output([ROOT / program, "--version"], text=True).split()[1]
    return since <= tuple(map(int, version.split("."))) < before


def build_package(release: Path, protos: Path) -> Path:
    """Returns the folder that has `quorate`. Before 0.2.0 that is only the protocol's modules."""
    out = release / "python/src"
    out.mkdir(parents=True, exist_ok=True)
    protoc = [sys.executable, "-m", "grpc_tools.protoc", f"-I{protos}", f"-I{out}"]
    protoc += [f"--python_out={out}", f"--grpc_python_out={out}"]
    files = [*protos.glob("quorate/v1/*.proto"), *out.glob("quorate/*.proto")]
    subprocess.run([*protoc, *map(str, files)], check=True)
    for package in ("quorate", "quorate/v1"):
        (out / package / "__init__.py").touch()
    return out
