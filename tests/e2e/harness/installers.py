"""Installs tools from PyPI, Debian and conda-forge into a folder. Nothing outside it changes."""

import fcntl
import inspect
import os
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.checks import Failed
from harness.network import way_in
from harness.omission import LeftOut, announce
from harness.processes import tool

Part = Callable[[Path], None]
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


def run(*command: str | Path, cwd: Path | None = None) -> str:
    """Without a deadline: a download or a build takes as long as it takes."""
    return tool(*command, cwd=cwd, seconds=None)


def pip(interpreter: Path, *arguments: str | Path) -> None:
    flags = ["--quiet", "--disable-pip-version-check", "--no-input", "--no-deps"]
    run(interpreter, "-m", "pip", arguments[0], *flags, *arguments[1:])


def debian_source(suite: str) -> str:
    """That release, from where this machine gets Debian."""
    listed = run("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)")
    for address in listed.split():
        if address.rstrip("/").endswith("/debian"):
            return f"deb [signed-by={KEYRING}] {address} {suite} main"
    raise Failed("none of apt's sources is a mirror of Debian")


def debian(folder: Path, *packages: str, source: str = "", complete: bool = False) -> None:
    """Unpacked, not installed: needs no rights, and starts no service. `source` is a line of a
    sources.list, to be used instead of the system's. `complete` adds all that they depend on."""
    lists = folder / "apt"
    (lists / "partial").mkdir(parents=True)
    own = ["-o", f"Dir::State::Lists={lists}", "-o", f"Dir::Cache={lists}"]
    own += ["-o", "APT::Sandbox::User=", "-o", "Debug::NoLocking=1"]
    if source:
        (folder / "sources.list").write_text(f"{source}\n")
        own += ["-o", f"Dir::Etc::SourceList={folder}/sources.list"]
        own += ["-o", "Dir::Etc::SourceParts=-"]
    run("apt-get", *own, "update")
    if complete:
        own += ["-o", f"Dir::State::Status={os.devnull}"]
        plan = run("apt-get", *own, "install", "--simulate", "--no-install-recommends", *packages)
        packages = tuple(line.split()[1] for line in plan.splitlines() if line.startswith("Inst "))
    run("apt-get", *own, "download", *packages, cwd=folder)
    for package in folder.glob("*.deb"):
        run("dpkg-deb", "--extract", package, folder)
        package.unlink()
    shutil.rmtree(lists)


def conda_forge(folder: Path, package: str) -> None:
    if shutil.which("micromamba") is None:
        raise LeftOut(f"no `micromamba` to install {package} with")
    places = ["--root-prefix", str(folder / "cache"), "--prefix", str(folder / "usr")]
    run("micromamba", "create", "-y", *places, "--override-channels", "-c", "conda-forge", package)
    shutil.rmtree(folder / "cache", ignore_errors=True)


def make(folder: Path, part: Part, wanted: str) -> None:
    stamp = folder / "made-from"
    if stamp.exists() and stamp.read_text() == wanted:
        return
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    part(folder)
    stamp.write_text(wanted)


def make_alone(folder: Path, part: Part, wanted: str) -> None:
    """For a slow part that few tests need: the others do not wait for its lock."""
    with exit_on_failure(), (folder.parent / "slow.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        make(folder, part, wanted)


def is_named(*files: str) -> bool:
    """Whether pytest is to run one of these files. Its arguments follow the folder."""
    return any(it.startswith(files) for it in sys.argv[2:])


@contextmanager
def exit_on_failure() -> Iterator[None]:
    try:
        yield
    except LeftOut as reason:
        sys.exit(announce(reason, sys.stderr))
    except Failed as error:
        sys.exit(f"error: {error}")


def install(script: Path, *parts: Part) -> None:
    """Fills the folder that the command line names, and prints its interpreter. It gets a Python
    environment with the requirements beside `script`, and a folder for each part. All are made
    again when Python, the script or the requirements changed, and a part when its own code did."""
    requirements = script.parent / "requirements.txt"

    def python(folder: Path) -> None:
        """The list must be complete: some of Milvus' pins do not fit new packages."""
        run(sys.executable, "-m", "venv", folder)
        pip(folder / "bin/python", "install", "--no-compile", "--requirement", requirements)

    os.umask(0o022)
    target = Path(sys.argv[1]).absolute()
    with exit_on_failure():
        way_in()
        target.mkdir(parents=True, exist_ok=True)
        with (target / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            wanted = sys.version + script.read_text() + requirements.read_text()
            for part in (python, *parts):
                make(target / part.__name__, part, wanted + inspect.getsource(part))
    print(target / "python/bin/python")
