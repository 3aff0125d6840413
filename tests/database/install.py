"""Installs what these tests need into the given folder, and prints the interpreter."""

import runpy
import sys
from pathlib import Path

from harness.omission import announce

if __name__ == "__main__":
    if sys.hexversion < 0x030B0000:
        sys.exit(announce("the Python package needs Python 3.11 or later", sys.stderr))
    here = Path(__file__).resolve().parent
    install = runpy.run_path(str(here.parents[1] / "examples/vectordb/run.py"))["install"]
    # Editable, which puts the generated modules where the type checker looks for them.
    print(install(Path(sys.argv[1]), here / "requirements.txt", "--editable"))
