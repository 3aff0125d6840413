"""Drawn damages are named, with nothing else. Milvus itself says which segments it has."""

import time
from collections import Counter
from pathlib import Path

from pymilvus import Collection, utility

from harness.checks import require
from harness.waiting import wait_for
from lab import story
from lab.files.busy import ROWS
from lab.files.site import FOLDERS, Site, all_rows

NAMES = ("books", "notes", "maps")
DELETED = 40
CLOCK_AHEAD = 3.5  # seconds in which a write is not later than the keys


def fill(name: str) -> dict[int, int]:
    """The rows of each segment."""
    collection = story.create(name, 1)
    story.insert(collection, range(ROWS), "p1")
    story.insert(collection, range(ROWS, 2 * ROWS + 7), "p2")
    collection.delete(f"id in {list(range(ROWS - DELETED // 2, ROWS + DELETED // 2))}")
    collection.flush()
    collection.create_index("v", story.INDEX)
    collection.load()
    rows = {it.segmentID: it.num_rows for it in utility.get_query_segment_info(name)}
    collection.release()
    require(len(rows) == 2, f"{name} has the segments {rows}")
    return rows


def lose_file(site: Site, segments: dict[int, tuple[str, int]], folder: str, how: str) -> None:
    def segment_of(path: str) -> int:
        return int(path.split("/")[4 if folder == "index_files" else 3])

    paths = sorted(it for it in site.storage.paths() if it.startswith(folder))
    path = site.random.choice(paths)
    content, (name, rows) = site.storage.read(path), segments[segment_of(path)]
    if how == "missing":
        site.storage.delete(path)
    else:
        site.storage.write(path, b"")
    report = site.verify()
    site.storage.write(path, content)
    found = [
        (it["collection"], it["segment_id"], it["rows_at_stake"], one["path"], one["problem"])
        for it in report["damaged"]
        for one in it["problems"]
    ]
    expected = (name, segment_of(path), 0 if folder == "index_files" else rows, path, how)
    require(report["verdict"] == "files_missing" and found == [expected], f"{expected}: {report}")
    require(not report["unknown"]["files"], f"{expected}: {report}")


def roll_back(site: Site, saved: list[tuple[Path, set[str]]]) -> None:
    file, then = site.random.choice(saved)
    report = site.verify("--backup", str(file))
    require(report["verdict"] == "keys_older" and not report["damaged"], f"{file}: {report}")
    newer = site.storage.paths() - then
    require(set(report["unknown"]["paths"]) == newer, f"{file}: not {newer}, but {report}")
    best = report["backups"][0]["known_files"]
    data = [it for it in newer if it.startswith(("insert_log", "delta_log"))]
    require(best == len(data), f"the newest backup knows {best} of {len(data)} files")


def save(site: Site) -> Path:
    folder = site.data / "saved"
    folder.mkdir(exist_ok=True)
    site.group.order("backup", "save", "--dir", str(folder))
    return max(folder.iterdir(), key=lambda it: it.stat().st_mtime)


def run(site: Site, damages: int) -> dict[str, int]:
    site.start(DATACOORD_ENABLECOMPACTION="false", DATACOORD_GC_MISSINGTOLERANCE="20")
    wait_for("Milvus to collect all", 120, lambda: not site.storage.paths())
    segments, saved = dict[int, tuple[str, int]](), list[tuple[Path, set[str]]]()
    for name in NAMES:
        segments |= {segment: (name, rows) for segment, rows in fill(name).items()}
        saved.append((save(site), site.storage.paths()))
        time.sleep(CLOCK_AHEAD)
    site.milvus.stop()
    kinds = [(folder, how) for folder in FOLDERS for how in ("missing", "empty")] + [("keys", "")]
    drawn = (kinds + site.random.choices(kinds, k=damages))[:damages]
    for folder, how in drawn:
        if folder == "keys":
            roll_back(site, saved[:-1])
        else:
            lose_file(site, segments, folder, how)
    report = site.verify()
    require(report["verdict"] == "sound", f"after all was put back: {report}")
    return Counter(f"{folder} {how}".strip() for folder, how in drawn)


def rebuilt_index(site: Site) -> int:
    """As the command advises."""
    site.start()
    rows, before = all_rows(NAMES[0]), site.storage.paths()
    own = {str(it.segmentID) for it in utility.get_query_segment_info(NAMES[0])}
    site.storage.delete(min(it for it in before if "index" in it and it.split("/")[4] in own))
    said = site.group.ask("milvus", "verify").stdout
    require("release the collection, drop that index, create it again, and load" in said, said)
    collection = Collection(NAMES[0])
    collection.release()
    collection.drop_index()
    collection.create_index("v", story.INDEX)
    require(all_rows(NAMES[0]) == rows and len(rows) == 2 * ROWS + 7 - DELETED, "rows are missing")
    collection.release()
    report = site.verify()
    require(report["verdict"] == "sound", f"after the index was built again: {report}")
    return len(rows)
