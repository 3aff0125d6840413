"""Listings, `health --milvus` and `keys show`, over values that Milvus' own protos made."""

import json
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from harness.checks import require
from harness.etcd_client import Client, rpc
from harness.groups import Quorate
from harness.processes import Processes
from harness.waiting import wait_for
from lab.alive.onlooker import Onlooker, same
from lab.modules import kinds
from lab.modules.cluster import Cluster, checkpoint, now_ms, physical, vchannel
from lab.modules.values import Encoder, Tree, Value, hybrid

HOUR_MS = 3_600_000
CLOCK_MS = 5_000  # by which the group's time may lag behind ours


def same_rows(rows: list[Tree], key: str, wanted: Mapping[Any, Tree]) -> None:
    same(key, sorted(it[key] for it in rows), sorted(wanted))
    for row in rows:
        for name, value in wanted[row[key]].items():
            same(f"{name} of {row[key]}", row.get(name), value)


def listings(onlooker: Onlooker, cluster: Cluster) -> None:
    root = f"--root={cluster.root}"
    same_rows(onlooker.rows("collections", root), "collection_id", cluster.collections)
    before, channels, after = now_ms(), onlooker.rows("channels", root), now_ms()
    same_rows(channels, "channel", cluster.channels)
    for row in (it for it in channels if not it["physical"]):
        asked_ms = cluster.flushed_ms[row["channel"]] + row["checkpoint_age_ms"]
        require(before - CLOCK_MS <= asked_ms <= after + CLOCK_MS, f"a wrong age: {row}")
    collections = cluster.collections.values()
    totals = {name: sum(it[name] for it in collections) for name in ("segments", "rows")}
    totals["collections_loaded"] = sum(it["load"] == "loaded" for it in collections)
    totals["channels"] = len(cluster.flushed_ms)
    totals["physical_channels"] = len(cluster.channels) - len(cluster.flushed_ms)
    status = json.loads(onlooker.group.order("status", "-o", "json"))["milvus"]
    same_rows([it for it in status if it["root"] == cluster.root], "root", {cluster.root: totals})


class Troubles:
    """Each begins and ends with a healthy Milvus."""

    def __init__(self, onlooker: Onlooker, cluster: Cluster) -> None:
        self.onlooker, self.encoder, self.root = onlooker, cluster.encoder, cluster.root
        self.channel, self.owner = next(iter(cluster.owners.items()))

    def after(self, values: Mapping[str, Value], *words: str) -> None:
        """There is one note, with these words; without any, there is none."""
        self.encoder.put(self.root, values)
        notes = self.onlooker.notes()
        is_right = len(notes) == bool(words) and all(it in notes[0] for it in words)
        require(is_right, f"after {values}, {words or 'no note'} was expected: {notes}")

    def stuck_channel(self) -> float:
        """Seconds until it is reported."""
        began = time.monotonic()
        self.after(physical(self.channel, self.owner, "ASSIGNING", 2))
        for term in (3, 4, 5):
            self.encoder.put(self.root, physical(self.channel, self.owner, "ASSIGNING", term))
        wait_for("a note on the channel", 45, self.onlooker.notes)
        seconds = round(time.monotonic() - began, 1)
        self.after({}, "milvus_channel_stuck", self.channel, "Assigning", "4 attempts")
        self.after(physical(self.channel, self.owner, "ASSIGNED", 5))
        return seconds

    def stuck_broadcast(self) -> None:
        number = str(self.encoder.id())

        def task(state: str, age_ms: int) -> dict[str, Value]:
            acks = [{}, {"time_tick": hybrid(now_ms() - age_ms)}]
            fields = {"state": f"BROADCAST_TASK_STATE_{state}", "acked_checkpoints": acks}
            path = f"streamingcoord-meta/broadcast-task/{number}"
            return {path: Value("streaming.BroadcastTask", fields)}

        self.after(task("PENDING", 0))
        for state in ("PENDING", "WAIT_ACK"):
            self.after(task(state, HOUR_MS), "milvus_broadcast_stuck", number)
        for state in ("DONE", "TOMBSTONE"):
            self.after(task(state, HOUR_MS))

    def leftovers(self) -> None:
        dropped = self.encoder.id()
        name = f"{self.channel}_{dropped}v0"

        def replay(age_ms: int) -> dict[str, Value]:
            position = Value("streaming.WALCheckpoint", {"time_tick": hybrid(now_ms() - age_ms)})
            return {f"streamingnode-meta/wal/{self.channel}/consume-checkpoint": position}

        self.after(vchannel(name) | replay(0))
        space = json.loads(self.onlooker.group.order("milvus", "space", "-o", "json"))
        same_rows(space["dropped"]["largest"], "collection_id", {dropped: {"keys": 1}})
        held = ("milvus_checkpoint_held", name)
        # That position stands still on every idle channel.
        self.after(replay(HOUR_MS))
        self.after(replay(0) | checkpoint(name, now_ms() - HOUR_MS), *held)
        (path,) = vchannel(name)
        removal = rpc.DeleteRangeRequest(key=f"{self.root}/{path}".encode())
        self.encoder.client.keys.DeleteRange(removal, timeout=30)
        self.after({})


def play(version: str, seed: int, processes: Processes, data: Path) -> object:
    group = Quorate(processes, data / "group", False)
    group.numbers = (1,)
    group.start()
    group.order("milvus", "new")
    onlooker, encoder = Onlooker(group), Encoder(version, seed, Client.connected(group.endpoints))
    cluster = Cluster(encoder, "by-dev/meta")
    listings(onlooker, cluster)
    troubles = Troubles(onlooker, cluster)
    troubles.stuck_broadcast()
    troubles.leftovers()
    seconds = troubles.stuck_channel()
    group.order("milvus", "new", "--root", "older")
    older = Cluster(encoder, "older/meta", streaming=False)
    listings(onlooker, older)
    return {
        "values in listings": len(cluster.values) + len(older.values),
        "values in `keys show`": kinds.check(group, encoder),
        "seconds until a channel is stuck": seconds,
    }
