"""The differences of docs/milvus-calls.md that no story draws, since the two sides would not be
in the same state afterwards. With `--coordinator milvus` it tests the other column."""

import os
import time
from collections.abc import Callable

from pymilvus import MilvusException, utility

from harness.checks import Failed
from lab.compare import large
from lab.living.scene import Scene
from lab.living.table import TIMEOUT, Table
from lab.milvus import Standalone
from lab.stories.client import Client

DEFAULT = "__default_resource_group"
TAKEN, NO_MEMORY, INVALID = 0, 12, 1100
EMPTIED_WITHIN = 15


def code(call: Callable[[], object]) -> int:
    try:
        call()
    except MilvusException as refusal:
        return int(refusal.code)
    return TAKEN


def differences(scene: Scene) -> None:
    ours = scene.group.coordinator
    scene.separate()
    table = Table("unlike")
    table.fill(2, 300)

    def load(*groups: str) -> None:
        table.collection.load(replica_number=len(groups), _resource_groups=[*groups], timeout=60)
        table.check()

    def only_we_take(what: str, call: Callable[[], object]) -> None:
        scene.found[what] = got = code(call)
        if got != (TAKEN if ours else INVALID):
            raise Failed(f"{what}: code {got}")

    for group in "ab":
        utility.create_resource_group(group)
        utility.transfer_node(DEFAULT, group, 1)
    only_we_take("the default group among others", lambda: load(DEFAULT, "a"))
    table.collection.release(timeout=TIMEOUT)

    load("a", "b")
    utility.transfer_node(DEFAULT, "a", 1)
    with scene.read(table, flawless=True):
        only_we_take("a node to the other replica", lambda: utility.transfer_node("a", "b", 1))
        only_we_take(
            "a replica to the other one", lambda: utility.transfer_replica("a", "b", table.name, 1)
        )
        time.sleep(EMPTIED_WITHIN)  # readers go on while all of it moves
    table.collection.release(timeout=TIMEOUT)

    of_two = "b" if ours else "a"
    load(of_two)
    utility.transfer_node(of_two, DEFAULT, 1)
    time.sleep(EMPTIED_WITHIN)
    outgoing = dict(utility.describe_resource_group(of_two).num_outgoing_node)
    scene.found["outgoing nodes"] = outgoing
    if bool(outgoing) == ours:
        raise Failed(f"{EMPTIED_WITHIN} s after the transfer, the outgoing nodes are {outgoing}")
    table.check()
    table.collection.release(timeout=TIMEOUT)

    load(DEFAULT)
    stranded(scene, table)


def stranded(scene: Scene, table: Table) -> None:
    """The default group gives its last node away, and then its replica has something to load."""
    utility.transfer_node(DEFAULT, "a", 1)
    table.check()
    before = utility.describe_resource_group(DEFAULT).num_available_node
    table.insert(100)
    table.flush()
    got = code(lambda: table.collection.load(_refresh=True, timeout=EMPTIED_WITHIN))
    after = utility.describe_resource_group(DEFAULT).num_available_node
    scene.found["a refresh without a node"] = {"code": got, "nodes": [before, after]}
    if before != 0 or (got == TAKEN, after == 1) != (scene.group.coordinator,) * 2:
        raise Failed(f"a refresh without a node: code {got}, {before} nodes and then {after}")
    table.check()


def too_large(scene: Scene) -> None:
    """A node may fill one percent of its memory, and the collection is larger than that."""
    ours = scene.group.coordinator
    limits = {"OVERLOADEDMEMORYTHRESHOLDPERCENTAGE": "1", "LOADTIMEOUTSECONDS": "10"}
    milvus = scene.milvus(Standalone, False, **{f"QUERYCOORD_{k}": v for k, v in limits.items()})
    milvus.start()
    if ours:
        scene.quorate.order("settings", "set", "node_memory_percent=1")
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    handler = Client()["default"]
    large.fill(scene.data, memory // 80 // (4 * large.DIMENSIONS), 4, handler)
    begin, got = time.monotonic(), code(lambda: handler.load_collection(large.NAME, timeout=120))
    seconds = round(time.monotonic() - begin, 1)
    scene.found["the load"] = {"code": got, "seconds": seconds}
    if got == TAKEN or (got == NO_MEMORY and seconds < 5) != ours:
        raise Failed(f"a load without room: code {got} after {seconds} s")
