"""Every check says `sound` while Milvus writes, compacts, builds, drops and collects."""

import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from threading import Event

from pymilvus import Collection, utility

from harness.checks import require
from lab import story
from lab.files.site import Site

# Milvus builds no index for fewer than 1,024.
ROWS = 1100
SECONDS_BETWEEN = 0.5


def work(site: Site, done: Counter[str], stop: Event) -> None:
    """The life of one collection after the other, with drawn lengths."""
    while not stop.is_set():
        collection = story.create(f"busy_{done['creations']}", 1, ("p1",))
        done["creations"] += 1
        collection.create_index("v", story.INDEX)
        for turn in range(site.random.randint(2, 4)):
            story.insert(collection, range(turn * ROWS, (turn + 1) * ROWS), "p1")
            collection.delete(f"id in {site.random.sample(range((turn + 1) * ROWS), 50)}")
            collection.flush()
            done["inserts, deletes and flushes"] += 1
        collection.compact()
        collection.wait_for_compaction_completed(timeout=60)
        done["compactions"] += len(collection.get_compaction_plans().plans)
        if site.random.random() < 0.5:
            collection.drop_index()
            collection.create_index("v", story.INDEX)
            done["indexes built again"] += 1
        names = sorted(utility.list_collections())
        if len(names) > 1:
            Collection(site.random.choice(names)).drop()
            done["drops"] += 1


def run(site: Site, runs: int) -> dict[str, object]:
    # With less tolerance Milvus would delete the files that it is writing.
    site.start(DATACOORD_ENABLECOMPACTION="true", DATACOORD_GC_MISSINGTOLERANCE="60")
    story.filled(ROWS, "first", 1).release()
    done, stop, seen, ever = Counter[str](), Event(), Counter[str](), set[str]()
    with ThreadPoolExecutor(1) as pool:
        worker = pool.submit(work, site, done, stop)
        try:
            while not worker.done() and (seen["runs"] < runs or done["drops"] < 2):
                report = site.verify()
                require(report["verdict"] == "sound", f"run {seen['runs']}: {report}")
                seen["runs"] += 1
                for kind in ("dropped", "pending"):
                    seen[f"runs with {kind} files"] += report[kind]["files"] > 0
                ever |= site.storage.paths()
                time.sleep(SECONDS_BETWEEN)
        finally:
            stop.set()
        worker.result()
    collected = len(ever - site.storage.paths())
    require(done["compactions"] and collected, f"{done}, and {collected} files were collected")
    require(any(it.startswith("index_files") for it in ever), "no index was built")
    for name in utility.list_collections():
        Collection(name).drop()
    return {**seen, **done, "files collected": collected}
