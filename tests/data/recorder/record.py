"""Has released binaries play a history, and stores what they wrote and printed.

    record.py {group,standalone,crowded,held-group,held-standalone} FOLDER LEVEL=BINARY...

Each further binary takes the data over, raises the level and plays the history again. A `crowded`
group only gets large keys, and a `held` one only a Milvus for each kind of hold and pause.
`etcd`, `etcdctl`, `curl`, `tar` and `zstd` must be on the PATH.
"""

import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import holds
import keys
import placing
from group import Group, wait_for

# The addresses are part of the data. With ports of its own, each can be opened beside the rest.
FIRST_PORTS = {"group": 26000, "standalone": 26030, "crowded": 26060, "raised": 27000}
FIRST_PORTS |= {"held-group": 27030, "held-standalone": 27060}
QUICK = "ttl_ms=5000 expiry_grace_ms=100 cooldown_base_ms=100 segment_cooldown_max_ms=100"


def play(group: Group, *, is_first: bool) -> None:
    if is_first and group.level >= 7 and not group.standalone:
        keys.import_etcd(group)
    group.ask(f"settings set {QUICK}")
    if group.level >= 9:  # GARBAGE
        group.ask("settings set collect_garbage=true garbage_retention_ms=1000")
    placing.channels(group)
    if group.level >= 6:
        keys.plain(group)
        keys.users(group)
        keys.milvus(group)
    placing.collections(group)


def save(group: Group) -> dict[str, Any]:
    """Only member 1 takes a snapshot, so the others have their logs from the first entry."""
    printed: dict[str, Any] = {"port": group.port, "members": len(group.members)}
    if group.level >= 9:
        group.ask("backup save saved.snap")
        printed["saved"] = group.ask("backup verify saved.snap")
    else:
        group.ask(f"snapshot take --coordinators {group.address(1)}")
        group.ask(f"snapshot save saved.snap --coordinators {group.address(1)}")
        printed["saved"] = group.ask("snapshot verify saved.snap")
    group.moment("the file is saved")
    group.ask("rg create later_than_the_file")
    if group.level >= 6:
        group.etcdctl("put later-than-the-file yes")
    group.moment("the end")
    if group.level >= 8:

        def is_uploaded() -> bool:
            printed["continuous"] = group.ask("backup verify backups/continuous")
            last = printed["continuous"]["timelines"][0]["spans"][-1]
            return bool(last["to_index"] >= group.moments[-1]["index"])

        wait_for("the continuous backup", is_uploaded)
    return printed | {"moments": group.moments}


def play_in_turn(group: Group, shape: str, releases: list[tuple[int, Path]]) -> dict[str, Any]:
    if group.standalone:
        keys.start_etcd(group, "1")
        group.stop("etcd")
    for level, binary in releases:
        group.kill(*group.processes)
        group.start(binary, level)
        if shape == "crowded":
            keys.crowd(group)
        else:
            play(group, is_first=level == releases[0][0])
    return save(group)


def record(shape: str, folder: Path, releases: list[tuple[int, Path]], home: Path) -> None:
    first, last = releases[0][0], releases[-1][0]
    port = FIRST_PORTS[shape if first == last else "raised"] + 100 * last
    group = Group(home, port, standalone=shape.endswith("standalone"))
    try:
        if shape.startswith("held"):
            holds.play(group, releases[-1][1], last)
            printed = {"port": port, "members": len(group.members), "moments": group.moments}
        else:
            printed = play_in_turn(group, shape, releases)
    finally:
        group.kill(*group.processes)
    (home / "printed.json").write_text(json.dumps(printed, indent=1))
    names = [*map(str, group.members), "backups", "saved.snap", "printed.json"]
    stored = [name for name in names if (home / name).exists()]
    archive = folder / (f"{shape}-{first}" + f"-to-{last}" * (first != last) + ".tar.zst")
    pack = ["tar", "--sparse", "--sort=name", "--owner=0", "--group=0", "-I", "zstd -19", "-cf"]
    subprocess.run([*pack, archive, "-C", home, *stored], check=True)


if __name__ == "__main__":
    if len(sys.argv) < 4 or sys.argv[1] not in FIRST_PORTS.keys() - {"raised"}:
        sys.exit(__doc__)
    named = (it.split("=", 1) for it in sys.argv[3:])
    binaries = [(int(level), Path(path).resolve()) for level, path in named]
    work = Path(tempfile.mkdtemp(prefix="quorate-"))
    print(f"if this fails, the logs stay in {work}")
    record(sys.argv[1], Path(sys.argv[2]), binaries, work)
    shutil.rmtree(work)
