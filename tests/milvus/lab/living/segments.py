"""Cases about segments: they are handed over, get an index, move, and are collected."""

import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count, takewhile
from pathlib import Path

from pymilvus import utility

from harness.checks import Failed
from lab.living import reports
from lab.living.scene import Scene, nodes, restart
from lab.living.table import TIMEOUT, Table
from lab.meter import Wrong
from lab.milvus import Separate, Standalone
from lab.story import INDEX, vector

ROUNDS, SHED_WITHIN = 20, 20.0


def growing(scene: Scene) -> None:
    """What was flushed leaves the memory of the shard's leader, also if compaction replaced it."""
    milvus = scene.milvus(Standalone, True, **reports.SMALL_BUFFER)
    milvus.start()
    scene.connect(milvus)
    table = Table("growing", lossy=True)
    table.fill(0, 0)
    table.load()

    def held() -> tuple[int, int]:
        views = scene.inside.distribution(1).leader_views
        rows = sum(view.num_of_growing_rows for view in views)
        segments = sum(len(view.growing_segments) for view in views)
        scene.found["growing rows and segments at the end"] = [rows, segments]
        return rows, segments

    for _ in range(ROUNDS):
        table.insert(200)
        table.delete(100)
        table.check()
        if not all(held()):
            raise Failed("the node reports no growing rows although some are not flushed")
        table.flush()
    scene.timed("no node has a growing row", SHED_WITHIN, lambda: not any(held()))
    if scene.group.coordinator:
        reports.memory_in_use(scene, milvus)
        reports.growing_rows(scene, table)
        reports.settings(scene)
    table.check()


def index(scene: Scene) -> None:
    """No index node runs until the collection is loaded, so no index can be there earlier."""
    milvus = scene.milvus(Separate)
    milvus.start(query_nodes=2, index_node=False)
    scene.connect(milvus)
    table = Table("late")
    table.insert(3000)
    table.flush()
    table.collection.create_index("v", INDEX, index_name="vectors", sync=False)
    table.load()

    def used() -> set[str]:
        """By the coordinator's account, and by that of the nodes."""
        names = {it.index_name for it in utility.get_query_segment_info(table.name)}
        held = [it for node in nodes(milvus) for it in scene.inside.distribution(node).segments]
        return names | {"".join(index.name for index in it.indexes.values()) for it in held}

    if used() != {""}:
        raise Failed(f"before any index is built, segments have {used()}")
    with scene.read(table, flawless=True):
        milvus.start_index_node()
        utility.wait_for_index_building_complete(table.name, "vectors", timeout=TIMEOUT)
        scene.timed("every segment uses the index", 30, lambda: used() == {"vectors"})
    table.check()


def balance(scene: Scene) -> None:
    """`load_balance` moves one segment, then all of a node; the nodes say where they are."""
    milvus = scene.separate()
    table = Table("moved")
    table.fill(4, 300)
    table.delete(100)
    table.load()

    def held(node: int) -> set[int]:
        return {segment.id for segment in scene.inside.distribution(node).segments}

    def move(what: str, most: int | None) -> None:
        source = max(nodes(milvus), key=lambda node: len(held(node)))
        target = next(node for node in nodes(milvus) if node != source)
        segments, server = set(sorted(held(source))[:most]), scene.inside.server
        named = list(segments) if most else []
        utility.load_balance(table.name, server(source), [server(target)], named, timeout=TIMEOUT)
        scene.timed(what, 20, lambda: segments <= held(target) and not segments & held(source))

    with scene.read(table, flawless=True):
        move("one segment has moved", 1)
        move("all segments of a node have moved", None)
    table.check()


def collected(scene: Scene) -> None:
    """While a shard's leader hangs, compaction replaces the segments that it serves, and Milvus
    deletes them. The next leader must get to their successors; also under a writer."""
    hasty = {"DATACOORD_GC_INTERVAL": "1", "DATACOORD_GC_DROPTOLERANCE": "2"}
    milvus = scene.milvus(
        Separate, True, DATACOORD_COMPACTION_ENABLEAUTOCOMPACTION="false", **hasty
    )
    milvus.start(query_nodes=2)
    scene.connect(milvus)
    table = Table("collected", shards=1)
    table.fill(4, 400)
    table.delete(100)
    table.flush()
    table.load()

    def gone() -> bool:
        table.flush()  # a segment is collected only once its channel's checkpoint has passed it
        keys = scene.inside.keys.prefix(b"by-dev/meta/datacoord-meta/s/")
        return not served <= {int(Path(key.decode()).name) for key in keys}

    def replace(leader: int, what: str) -> None:
        milvus.kill(f"querynode-{leader}")
        scene.timed(f"all rows are served {what}", 45, table.readable)
        restart(milvus, leader)

    def held(node: int) -> set[int]:
        return {it.id for it in scene.inside.distribution(node).segments}

    leader, server = scene.busiest(milvus), scene.inside.server
    other = 3 - leader
    # Segments this small can all go to the node that happens to use less memory.
    if not held(other):
        half = sorted(held(leader))[:2]
        utility.load_balance(table.name, server(leader), [server(other)], half, timeout=TIMEOUT)
    served = held(other)
    if not served:
        raise Failed("the node that does not lead holds no segment")
    milvus.signal(f"querynode-{leader}", signal.SIGSTOP)
    table.collection.compact(timeout=TIMEOUT)
    scene.timed("Milvus has collected a segment that is held", TIMEOUT, gone)
    replace(leader, "by the next leader")
    with table.written(deletes=False):
        for number in (1, 2):
            table.flush()
            table.collection.compact(timeout=TIMEOUT)
            table.collection.wait_for_compaction_completed(timeout=TIMEOUT)
            replace(scene.busiest(milvus), f"after kill {number} under a writer")


def found(table: Table, level: str = "Strong") -> set[int]:
    answer = table.collection.query("id < 200", timeout=10, consistency_level=level)
    return {row["id"] for row in answer}


@contextmanager
def searched(table: Table, seconds: float) -> Iterator[Iterator[int]]:
    """Numbers rounds for so long, while four readers must find the rows 0 to 199."""
    end = time.monotonic() + seconds

    def read() -> None:
        while time.monotonic() < end:
            # A Strong query spends most of its time waiting for a tick, before it chooses segments.
            if not found(table, "Eventually") >= set(range(200)):
                raise Wrong("rows of the partition that stays are missing")

    with ThreadPoolExecutor(4) as pool:
        readers = [pool.submit(read) for _ in range(4)]
        yield takewhile(lambda _: time.monotonic() < end, count())
        for reader in readers:
            reader.result()


def released(scene: Scene) -> None:
    """One partition is released and loaded for 20 s. Its neighbour is whole in every answer, and
    no node hangs: Milvus never unlocks a segment that a search met after its partition had gone.
    It has flushed rows and growing ones, and loses and gets some while it is released."""
    scene.separate()
    table = Table("partitions")
    table.fill(1, 200)
    other = table.collection.create_partition("other")
    rows = set[int]()

    def insert(keys: range) -> None:
        other.insert([[-key for key in keys], [vector(key) for key in keys]], timeout=TIMEOUT)
        rows.update(-key for key in keys)

    insert(range(1, 101))
    table.flush()
    table.collection.load(timeout=TIMEOUT)
    insert(range(101, 201))

    with searched(table, 20) as rounds:
        for number in rounds:
            other.release(timeout=15)
            if found(table) != set(range(200)):
                raise Wrong("rows of the released partition are found")
            table.collection.delete(f"id in [{-101 - number}]", timeout=TIMEOUT)
            rows.remove(-101 - number)
            insert(range(201 + number, 202 + number))
            other.load(timeout=15)
            if found(table) != rows | set(range(200)):
                raise Wrong("the loaded partition has other rows than were written")
            scene.found["rounds"] = number + 1
    table.collection.release(timeout=15)


def fresh(scene: Scene) -> None:
    """For 30 s partitions are created, get a first insert, and are released before the shard's
    leader has consumed it. No read fails, and no call waits for the releases before it."""
    scene.separate(PROXY_TIMETICKINTERVAL="200")  # Milvus' default: so long an insert is under way
    table = Table("fresh")
    table.fill(1, 200)
    table.load()
    slowest = 0.0
    with searched(table, 30) as rounds:
        for number in rounds:
            begin = time.monotonic()
            partition = table.collection.create_partition(f"p{number}")
            keys = range(10 * number + 1, 10 * number + 11)
            partition.insert([[-key for key in keys], [vector(key) for key in keys]])
            partition.release(timeout=15)
            slowest = max(slowest, time.monotonic() - begin)
            if found(table) != set(range(200)):
                raise Wrong("rows of the released partition are found")
            if number % 2:
                table.collection.drop_partition(partition.name)
            scene.found |= {"rounds": number + 1, "slowest": round(slowest, 1)}
    if slowest >= 5:
        raise Failed("a release has waited until no search could be under way")
    table.collection.release(timeout=15)
