"""`milvus verify` on the keys of 2.6, over files at the paths that Milvus' own functions give."""

import json
import subprocess
from pathlib import Path

from harness.checks import require
from harness.etcd_client import Client
from harness.groups import Quorate
from harness.milvus_pkg import pkg_program
from harness.paths import ROOT, TOOLS
from harness.processes import Processes
from lab.modules.values import Encoder, Tree, Value

VERSION, META = "2.6.20", "by-dev/meta"
DUMPS = ("standalone-working", "standalone-just-dropped", "cluster-working")
FOLDERS = {"insert_log", "delta_log", "stats_log", "bm25_stats", "index_files", "text_log"}


def further_kinds(encoder: Encoder) -> None:
    """A segment with every kind of file, which the recorded Milvus did not all write."""
    collection, partition, segment, build, index = (encoder.id() for _ in range(5))
    at, ids = f"{collection}/{partition}/{segment}", {"collectionID": collection}
    ids |= {"partitionID": partition}
    text = {"fieldID": 101, "buildID": build, "version": 2, "files": ["a.idx", "b.idx"]}
    info = {"ID": segment, "state": "Flushed", "level": "L1", "storage_version": 2}
    info |= {"textStatsLogs": {"101": text}, "manifest_path": ""}
    info |= {it: [] for it in ("binlogs", "statslogs", "deltalogs", "bm25statslogs")}
    built: Tree = {"segmentID": segment, "indexID": index, "buildID": build, "index_version": 3}
    built |= {"state": "Finished", "deleted": False, "index_file_keys": ["HNSW_0", "HNSW_1"]}
    values = {
        f"datacoord-meta/s/{at}": Value("data.SegmentInfo", ids | info),
        f"field-index/{collection}/{index}": Value("index.FieldIndex", {"deleted": False}),
        f"segment-index/{at}/{build}": Value("index.SegmentIndex", ids | built),
    }
    for kind in ("binlog", "deltalog", "statslog", "bm25log"):
        log = {"logID": encoder.id(), "log_path": "", "log_size": 9}
        logs = {"fieldID": 101, "binlogs": [log]}
        values[f"datacoord-meta/{kind}/{at}/101"] = Value("data.FieldBinlog", logs)
    encoder.put(META, values)


def play(dump: str, seed: int, processes: Processes, data: Path) -> object:
    group, storage = Quorate(processes, data / "group", False), data / "storage"
    group.numbers = (1,)
    group.start()
    group.order("milvus", "new")
    client = Client.connected(group.endpoints)
    encoder = Encoder(VERSION, seed, client)
    recorded = (ROOT / f"tests/data/milvus-2.6/{dump}.json.zst").read_bytes()
    command = [str(pkg_program(TOOLS, VERSION)), "dump"]
    lines = subprocess.run(command, input=recorded, capture_output=True, check=True).stdout.decode()
    for _, key, digits in (it.split(" ") for it in lines.splitlines() if it.startswith("= ")):
        encoder.put_bytes(key, bytes.fromhex(digits))
    further_kinds(encoder)

    pairs = (f"{key.decode()} {value.hex()}" for key, value in client.prefix(META.encode()).items())
    named = [it.split() for it in encoder.ask("files", given="\n".join(pairs))]
    dropped = {segment for segment, path, _ in named if path == "dropped"}
    sizes = {path: int(size) for _, path, size in named if path != "dropped"}
    needed = {path: int(segment) for segment, path, _ in named if segment not in dropped}
    for path, size in sizes.items():
        (storage / path).parent.mkdir(parents=True, exist_ok=True)
        (storage / path).write_bytes(bytes(size or 1))

    def verify() -> dict[str, object]:
        return dict(json.loads(group.ask("milvus", "verify", str(storage), "-o", "json").stdout))

    report = verify()
    counts = [report[it]["files"] for it in ("present", "dropped")]  # type: ignore[index]
    is_sound = report["verdict"] == "sound" and counts == [len(needed), len(sizes) - len(needed)]
    require(is_sound, f"{len(needed)} of {len(sizes)} files are needed: {report}")
    for folder in sorted(FOLDERS):
        path = encoder.dice.choice(sorted(it for it in needed if it.startswith(folder)))
        (storage / path).rename(data / "aside")
        damaged = json.dumps(verify()["damaged"])
        (data / "aside").rename(storage / path)
        is_named = damaged.count('"path"') == 1 and path in damaged and str(needed[path]) in damaged
        require(is_named, f"without {path}: {damaged}")
    return {"needed files": len(needed), "files of dropped segments": len(sizes) - len(needed)}
