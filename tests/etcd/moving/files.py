"""Cases of `import-faults`: snapshots of etcd, and files that are none."""

import gzip
import lzma
import random
from pathlib import Path

from harness.etcd_server import PROGRAMS, Source, save
from moving.scene import Scene, populate


def imported(scene: Scene, file: Path, *flags: str) -> None:
    scene.typed("import", "--file", file, *flags).succeeds("allow-cleanup")
    scene.restored()


def snapshots(scene: Scene) -> None:
    """Of both versions: a saved one, and the file from a data directory."""
    for version in PROGRAMS:
        scene.etcd = etcd = Source(scene.processes, scene.data / version, version=version)
        populate(etcd)
        with scene.writes(history=50) as writes:
            writes.more(200)
        imported(scene, save(etcd.endpoints, scene.data / "snapshot.db", etcd.programs))
        scene.new_group()
        etcd.end()
        bare = etcd.data / "1/member/snap/db"
        scene.typed("import", "--file", bare).fails("--skip-hash-check")
        imported(scene, bare, "--skip-hash-check")
        etcd.stop()
        scene.new_group()


def damaged(scene: Scene) -> None:
    populate(scene.etcd)
    good, file = save(scene.etcd.endpoints, scene.data / "good"), scene.data / "input"
    whole, drawn = good.read_bytes(), random.Random(scene.seed)
    scene.typed("import", "--file", file).fails("no such file")
    scene.typed("import", "--file", scene.etcd.data).fails("directory")
    scene.typed("import", "--file", "-").fails("pipe", "save it")
    scene.group.order("snapshot", "save", str(file))
    scene.typed("import", "--file", file).fails("backup restore")
    again = "snapshot save|again|another"
    inputs = [(it.compress(whole), "compressed", "decompress|unpack") for it in (gzip, lzma)]
    inputs += [(it, "empty|not a", again) for it in (b"", b"key\nvalue\n", drawn.randbytes(9000))]
    for length in (100, 8192, 8192 + 32, len(whole) // 2, len(whole) - 1):
        inputs.append((whole[:length], "cut|truncated|damaged", again))
    for at in (40, len(whole) - 1, *drawn.sample(range(len(whole)), 5)):
        inputs.append((whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :], "damaged", again))
    for content, cause, step in inputs:
        file.write_bytes(content)
        scene.typed("import", "--file", file).fails(cause, step)
    file.write_bytes(whole[: 5 * 4096])
    scene.typed("import", "--file", file, "--skip-hash-check").fails("cut|truncated|damaged")
    scene.empty()
    file.write_bytes(whole[:-1])
    scene.typed("import", "--file", file, "--salvage", "--dry-run").succeeds(r"keys +501\b")
    imported(scene, good)
