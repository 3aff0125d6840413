"""Installs what these tests need into the given folder, and prints the interpreter."""

import runpy
import sys
from pathlib import Path

import harness  # noqa: F401  (it refuses a Python that is too old)

if __name__ == "__main__":
    here = Path(__file__).resolve().parent
    install = runpy.run_path(str(here.parents[1] / "examples/vectordb/run.py"))["install"]
    # Editable, which puts the generated modules where the type checker looks for them.
    print(install(Path(sys.argv[1]), here / "requirements.txt", "--editable"))
