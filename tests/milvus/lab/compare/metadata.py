"""Milvus creates many collections and restarts with them, on Quorate and on etcd 3.5 in turns."""

import shutil
import sys
import time
from pathlib import Path
from statistics import median

from pymilvus import connections

from harness.checks import require
from harness.etcd_client import Client, rpc
from harness.etcd_server import PROGRAMS, Source
from harness.groups import Group, Quorate
from harness.processes import Processes, tool
from harness.speed import IS_JUDGED
from lab import story
from lab.compare.large import TIMEOUT, schema
from lab.internal import SESSIONS
from lab.milvus import Standalone
from lab.stories import client

Seconds = dict[str, float]
SIDES = ("Quorate", "etcd")


def create(names: list[str]) -> float:
    handler, fields = client.Client()["default"], schema(story.DIMENSIONS)
    begin = time.monotonic()
    for name in names:
        handler.create_collection(name, fields, shards_num=1, timeout=TIMEOUT)
    return time.monotonic() - begin


def kill(milvus: Standalone, group: Group) -> None:
    """Its leases are revoked, or the next start would only measure how long they last."""
    milvus.check()
    connections.remove_connection("default")
    milvus.stop()
    store, first = Client(group.endpoints), SESSIONS.encode()
    sessions = store.keys.Range(rpc.RangeRequest(key=first, range_end=first + b"\xff"), timeout=30)
    for lease in {it.lease for it in sessions.kvs} - {0}:
        store.leases.LeaseRevoke(rpc.LeaseRevokeRequest(ID=lease), timeout=30)


def start(milvus: Standalone, names: list[str]) -> float:
    begin = time.monotonic()
    milvus.start()
    handler = client.Client()["default"]
    listed = handler.list_collections(timeout=TIMEOUT)
    require(set(listed) == set(names), f"Milvus lists {len(listed)} of {len(names)} collections")
    for name in names:
        handler.describe_collection(name, timeout=TIMEOUT)
    return time.monotonic() - begin


def take_turn(side: str, count: int, data: Path) -> Seconds:
    names = [f"collection_{number}" for number in range(count)]
    with Processes(data / "logs") as processes:
        folder = data / "group"
        group = Source(processes, folder, 3) if side == "etcd" else Quorate(processes, folder)
        group.start()
        milvus = Standalone(processes, data / "milvus", group)
        milvus.start()
        seconds = {"create": create(names)}
        kill(milvus, group)
        seconds["start"] = start(milvus, names)
        kill(milvus, group)
        group.check()
    shutil.rmtree(data)
    return seconds


def run(count: int, rounds: int, data: Path, found: dict[str, object]) -> None:
    found["etcd version"] = tool(PROGRAMS["3.5"] / "etcd", "--version").split()[2]
    found["collections"] = count
    turns = {side: list[Seconds]() for side in SIDES}
    for number in range(1, rounds + 1):
        for side in SIDES if number % 2 else reversed(SIDES):
            turns[side].append(seconds := take_turn(side, count, data / f"{side}-{number}"))
            text = ", ".join(f"{step} {it:.2f} s" for step, it in seconds.items())
            print(f"round {number}, {side}: {text}", file=sys.stderr, flush=True)
    slower = list[str]()
    for step in ("create", "start"):
        ours, theirs = ([it[step] for it in turns[side]] for side in SIDES)
        for side, each in zip(SIDES, (ours, theirs), strict=True):
            spread = f"median {median(each):.2f}, {min(each):.2f} to {max(each):.2f}"
            found[f"{step}: seconds on {side}"] = spread
        found[f"{step}: ratio"] = ratio = round(median(ours) / median(theirs), 2)
        if IS_JUDGED and ratio > 1:
            slower.append(f"{step}: {ratio} times as long as on etcd")
    require(not slower, "; ".join(slower))
