"""Writes images as archives that containerd and Docker import. There is no registry."""

import hashlib
import io
import json
import re
import tarfile
from pathlib import Path

from dockerfile_parse import DockerfileParser

from harness.paths import ROOT, TOOLS
from harness.programs import libraries
from programs import SYSTEM

REGISTRY = "registry.test"
PAUSE, WRITER = f"{REGISTRY}/pause:1", f"{REGISTRY}/writer:1"
NEW, OLD = f"{REGISTRY}/quorate:new", f"{REGISTRY}/quorate:old"
# The same program under another name, and one whose jobs call Kubernetes through gate.py.
NEXT, GATED = f"{REGISTRY}/quorate:next", f"{REGISTRY}/quorate:gated"
GATE_PORT = 8443
RUN_AGAIN = f"""
[ "$1" = kubernetes ] || exec quorate "$@"
export KUBERNETES_SERVICE_PORT={GATE_PORT}
while quorate "$@"; code=$?; [ $code = 137 ]; do :; done
exit $code
"""
MILVUS, ETCD = f"{REGISTRY}/milvus:2.3.5", f"{REGISTRY}/etcd:1"
BUSYBOX = SYSTEM / "bin/busybox"


def add(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    entry = tarfile.TarInfo(name.lstrip("/"))
    entry.size, entry.mode = len(content), 0o755
    archive.addfile(entry, io.BytesIO(content))


def write(
    folder: Path, name: str, files: dict[str, Path], user: str, entry: list[str], *env: str
) -> Path:
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        for path, source in files.items():
            add(archive, path, source.read_bytes())
    digest = hashlib.sha256(layer.getbuffer()).hexdigest()
    config = {
        "architecture": "amd64",
        "os": "linux",
        "config": {"User": user, "Entrypoint": entry, "Env": ["PATH=/usr/local/bin:/bin", *env]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    file = folder / (re.sub(r"\W", "-", name) + ".tar")
    with tarfile.open(file, "w") as archive:
        add(archive, "layer.tar", layer.getvalue())
        add(archive, "config.json", json.dumps(config).encode())
        add(archive, "manifest.json", json.dumps(manifest).encode())
    return file


def quorate(folder: Path, name: str, binary: Path, *wrapper: str) -> Path:
    """With the user and the entry point of the container file, but only a shell for its Debian."""
    with (ROOT / "deploy/Containerfile").open("rb") as file:
        last = {it["instruction"]: it["value"] for it in DockerfileParser(fileobj=file).structure}
    entry = json.loads(last["ENTRYPOINT"])
    files = libraries(binary) | {entry[0]: binary, "/bin/sh": BUSYBOX}
    return write(folder, name, files, last["USER"], list(wrapper) or entry)


def milvus(folder: Path) -> Path:
    """The wheel's server, started like the makers' image. Its files stay on its own volume."""
    wheel = TOOLS / "milvus/milvus/data"
    given = {f"{it}_dir": f"/var/lib/milvus/{it}" for it in ("local_storage", "rocksmq_data")}
    # The default is an ephemeral port, which any outgoing connection may have taken.
    given["root_coord_port"] = "13100"
    config, template = folder / "milvus.yaml", (wheel / "config.yaml.template").read_text()
    blank = r"\{\{ *(\w+)[^:}]*:?(.*?)\}\}"
    config.write_text(re.sub(blank, lambda it: given.get(it[1], it[2].strip()), template))
    files = {f"/milvus/configs/{it.name}": it for it in (config, wheel / "glog.conf")}
    files |= {f"/usr/local/bin/{it.name}": it for it in (wheel / "bin").iterdir()}
    needed = libraries(wheel / "bin/milvus", f"LD_LIBRARY_PATH={wheel}/bin")
    files |= {path: it for path, it in needed.items() if wheel not in it.parents}
    files["/tini"] = SYSTEM / "usr/bin/tini-static"
    env = ["LD_LIBRARY_PATH=/usr/local/bin", "MILVUSCONF=/milvus/configs", "DEPLOY_MODE=STANDALONE"]
    return write(folder, MILVUS, files, "0", ["/tini", "--"], *env)


def minio(folder: Path, name: str) -> Path:
    program = TOOLS / "minio/usr/bin/minio"
    return write(folder, name, {"/bin/minio": program}, "0", ["minio"], "MINIO_UPDATE=off")


def etcd(folder: Path) -> Path:
    files = {f"/bin/{it}": TOOLS / "etcd/usr/bin" / it for it in ("etcd", "etcdctl")}
    return write(folder, ETCD, files | libraries(files["/bin/etcd"]), "0", [])


def write_all(folder: Path, new: Path, old: Path | None) -> list[Path]:
    writer = TOOLS / "writer/usr/bin/writer"
    return [
        write(
            folder,
            PAUSE,
            {"/sleep": BUSYBOX, "/bin/sysctl": BUSYBOX},
            "65535",
            ["/sleep", "infinity"],
        ),
        write(folder, WRITER, {"/writer": writer}, "65535", ["/writer"]),
        quorate(folder, NEW, new),
        quorate(folder, NEXT, new),
        quorate(folder, GATED, new, "/bin/sh", "-c", RUN_AGAIN, "sh"),
        *([quorate(folder, OLD, old)] if old else []),
    ]
