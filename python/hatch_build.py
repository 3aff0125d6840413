"""Generates the protocol's modules while a wheel is built, so that they cannot be outdated."""

import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class Stubs(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        # A source distribution has its own copy.
        protos = root / "proto" if (root / "proto").is_dir() else root.parent / "proto"
        self.scratch = tempfile.TemporaryDirectory()
        out = root / "src" if version == "editable" else Path(self.scratch.name)
        protoc = [sys.executable, "-m", "grpc_tools.protoc", f"-I{protos}", f"-I{root / 'src'}"]
        protoc += [f"--python_out={out}", f"--pyi_out={out}"]
        services = sorted(protos.glob("quorate/v1/*.proto"))
        subprocess.run([*protoc, f"--grpc_python_out={out}", *services], check=True)
        subprocess.run([*protoc, root / "src/quorate/_search.proto"], check=True)
        (out / "quorate/v1/__init__.py").touch()
        if version != "editable":
            for made in (out / "quorate").iterdir():
                build_data["force_include"][str(made)] = f"quorate/{made.name}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self.scratch.cleanup()
