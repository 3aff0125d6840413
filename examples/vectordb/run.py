"""Installs what the example needs under target/, finds or builds `quorate`, and runs the demo."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")


def install(folder: Path, requirements: Path, *flags: str) -> Path:
    """A virtual environment with these packages and the checkout's; returns its interpreter."""
    python, stamp = folder / "bin/python", folder / "made-from"
    sources = [requirements, HERE / "requirements.txt"]
    for pattern in ("proto/quorate/v1/*", "python/*.py", "python/*.toml", "python/src/*/*.p*"):
        sources += sorted(it for it in ROOT.glob(pattern) if "_pb2" not in it.name)
    digest = hashlib.sha256(b"".join(bytes(it) + it.read_bytes() for it in sources)).hexdigest()
    wanted = f"{sys.version} {digest}"
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        is_current = stamp.exists() and stamp.read_text() == wanted and python.exists()
        probe = [str(python), "-c", "import quorate"]
        if not is_current or subprocess.run(probe, capture_output=True).returncode:
            print(f"installing Python packages into {folder}", file=sys.stderr)
            # `venv` keeps the links to another Python, and its `--clear` would take the lock too.
            for link in folder.glob("bin/python*"):
                link.unlink()
            subprocess.run([sys.executable, "-m", "venv", folder], check=True, stdout=sys.stderr)
            pip = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
            for what in (["-r", str(requirements)], [*flags, str(ROOT / "python")]):
                subprocess.run([*pip, "--no-deps", *what], check=True, stdout=sys.stderr)
            stamp.write_text(wanted)
    return python


def find_program() -> str:
    """The first that is new enough for the example, or else the demo build."""
    built = [TARGET / profile / "quorate" for profile in ("release", "demo", "debug")]
    for program in filter(None, map(shutil.which, ["quorate", *map(str, built)])):
        asked = subprocess.run([program, "node", "can-stop", "--help"], capture_output=True)
        if asked.returncode == 0:
            return program
    if not shutil.which("cargo"):
        sys.exit("error: no current `quorate` was found: install Rust, or give --quorate PROGRAM")
    subprocess.run(["cargo", "build", "--profile", "demo", "-p", "quorate"], check=True, cwd=ROOT)
    return str(TARGET / "demo/quorate")


def main() -> None:
    if sys.hexversion < 0x030F0000:
        sys.exit("error: the example needs Python 3.15 or later")
    arguments = sys.argv[1:]
    try:
        python = install(TARGET / "vectordb", HERE / "requirements.txt")
        if not any(it.startswith(("--quorate", "--help", "-h")) for it in arguments):
            arguments += ["--quorate", find_program()]
    except subprocess.CalledProcessError as error:
        sys.exit(f"error: {error}")
    os.environ["PYTHONPATH"] = str(HERE)
    os.execv(python, [str(python), "-m", "vectordb", *arguments])


if __name__ == "__main__":
    main()
