"""Writes images as archives that containerd imports. The cluster has no registry."""

import hashlib
import io
import json
import re
import tarfile
from pathlib import Path

from dockerfile_parse import DockerfileParser

from harness.paths import ROOT, TOOLS
from programs import SYSTEM, run

REGISTRY = "registry.test"
PAUSE, WRITER = f"{REGISTRY}/pause:1", f"{REGISTRY}/writer:1"
NEW, OLD = f"{REGISTRY}/quorate:new", f"{REGISTRY}/quorate:old"
BUSYBOX = SYSTEM / "bin/busybox"


def add(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    entry = tarfile.TarInfo(name.lstrip("/"))
    entry.size, entry.mode = len(content), 0o755
    archive.addfile(entry, io.BytesIO(content))


def write(folder: Path, name: str, files: dict[str, Path], user: str, entry: list[str]) -> Path:
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        for path, source in files.items():
            add(archive, path, source.read_bytes())
    digest = hashlib.sha256(layer.getbuffer()).hexdigest()
    config = {
        "architecture": "amd64",
        "os": "linux",
        "config": {"User": user, "Entrypoint": entry, "Env": ["PATH=/usr/local/bin:/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    file = folder / f"{digest}.tar"
    with tarfile.open(file, "w") as archive:
        add(archive, "layer.tar", layer.getvalue())
        add(archive, "config.json", json.dumps(config).encode())
        add(archive, "manifest.json", json.dumps(manifest).encode())
    return file


def quorate(folder: Path, name: str, binary: Path) -> Path:
    """With the user and the entry point of the container file, but only a shell for its Debian."""
    with (ROOT / "deploy/Containerfile").open("rb") as file:
        last = {it["instruction"]: it["value"] for it in DockerfileParser(fileobj=file).structure}
    entry = json.loads(last["ENTRYPOINT"])
    libraries = re.findall(r"/\S+", run("env", "-i", "/usr/bin/ldd", binary))
    files = {path: Path(path) for path in libraries} | {entry[0]: binary, "/bin/sh": BUSYBOX}
    return write(folder, name, files, last["USER"], entry)


def write_all(folder: Path, new: Path, old: Path | None) -> list[Path]:
    writer = TOOLS / "writer/usr/bin/writer"
    return [
        write(folder, PAUSE, {"/sleep": BUSYBOX}, "65535", ["/sleep", "infinity"]),
        write(folder, WRITER, {"/writer": writer}, "65535", ["/writer"]),
        quorate(folder, NEW, new),
        *([quorate(folder, OLD, old)] if old else []),
    ]
