"""The keys of a drawn, healthy Milvus, and what our listings must say of it. The values are real;
the key names and the sessions are played, since the module has neither."""

import json
import time
from collections import Counter, defaultdict

from harness.etcd_client import rpc
from lab.modules.values import Encoder, Tree, Value, hybrid

NODES = [15, 16]
COORDINATORS = ["mixcoord-11", "mixcoord", "rootcoord", "datacoord", "querycoord"]
HOLDS_ROWS = ("Growing", "Sealed", "Flushing", "Flushed")


def now_ms() -> int:
    return int(time.time() * 1000)


def physical(name: str, node: int, state: str = "ASSIGNED", term: int = 1) -> dict[str, Value]:
    fields: Tree = {"channel": {"name": name, "term": term}, "node": {"server_id": node}}
    fields["state"] = f"PCHANNEL_META_STATE_{state}"
    fields["last_assign_timestamp_seconds"] = now_ms() // 1000
    return {f"streamingcoord-meta/pchannel/{name}": Value("streaming.PChannelMeta", fields)}


def checkpoint(channel: str, at_ms: int) -> dict[str, Value]:
    position = Value("msg.MsgPosition", {"timestamp": hybrid(at_ms)})
    return {f"datacoord-meta/channel-cp/{channel}": position}


def vchannel(name: str) -> dict[str, Value]:
    meta = Value("streaming.VChannelMeta", {"vchannel": name, "state": "VCHANNEL_STATE_NORMAL"})
    return {f"streamingnode-meta/wal/{name.rpartition('_')[0]}/vchannel/{name}": meta}


class Cluster:
    """Without `streaming`, data nodes watch the channels, as they do until an upgrade to 2.6."""

    def __init__(self, encoder: Encoder, root: str, streaming: bool = True) -> None:
        self.encoder, self.dice = encoder, encoder.dice
        self.root, self.streaming = root, streaming
        self.values, self.flushed_ms = dict[str, Value](), dict[str, int]()
        self.collections, self.channels = dict[int, Tree](), dict[str, Tree]()
        self.owners = {f"rootcoord-dml_{it}": self.dice.choice(NODES) for it in range(4)}
        self.register()
        for name, node in self.owners.items() if streaming else ():
            self.values |= physical(name, node)
            self.channels[name] = {"physical": True, "owner": node, "state": "Assigned"}
        for number, name in ((1, "default"), (encoder.id(), "other")):
            database = Value("etcd.DatabaseInfo", {"id": number, "name": name})
            database.fields["state"] = "DatabaseCreated"
            self.values[f"root-coord/database/db-info/{number}"] = database
            for load in ("released", "loading", "loaded"):
                self.load(self.collection(number, name), load)
        encoder.put(root, self.values)

    def register(self) -> None:
        self.encoder.put_bytes(f"{self.root}/session/id", b"17")
        names = {11: COORDINATORS, 12: ["proxy-12"], 13: ["datanode-13"], 14: ["querynode-14"]}
        role = "streamingnode" if self.streaming else "datanode"
        for number, keys in (names | {it: [f"{role}-{it}"] for it in NODES}).items():
            grant = rpc.LeaseGrantRequest(TTL=3600)
            lease = self.encoder.client.leases.LeaseGrant(grant, timeout=30).ID
            session = {"ServerID": number, "ServerName": keys[0].partition("-")[0]}
            session |= {"Address": f"127.0.0.1:{20000 + number}", "HostName": f"host-{number}"}
            value = json.dumps(session | {"Version": self.encoder.version}).encode()
            for key in keys:
                self.encoder.put_bytes(f"{self.root}/session/{key}", value, lease)

    def collection(self, database_id: int, database: str) -> int:
        number, created_ms = self.encoder.id(), now_ms() - self.dice.randrange(1 << 32)
        carriers = self.dice.sample(list(self.owners), self.dice.randint(1, 4))
        name, channels = f"c{number:x}", [f"{it}_{number}v{n}" for n, it in enumerate(carriers)]
        fields = {"ID": number, "db_id": database_id, "schema": {"name": name}}
        fields |= {"state": "CollectionCreated", "create_time": hybrid(created_ms)}
        fields |= {"shards_num": len(channels), "virtual_channel_names": channels}
        path = f"root-coord/database/collection-info/{database_id}/{number}"
        self.values[path] = Value("etcd.CollectionInfo", fields)
        row = {"name": name, "database": database, "state": "created", "shards": len(channels)}
        row["created_at_ms"] = created_ms
        self.collections[number] = row | self.segments(number, channels)
        for channel, carrier in zip(channels, carriers, strict=True):
            self.channel(channel, self.owners[carrier], number)
            self.channels[channel] |= {"collection": name, "database": database}
        return number

    def channel(self, name: str, owner: int, collection: int) -> None:
        self.flushed_ms[name] = now_ms() - self.dice.randrange(10_000, 600_000)
        watch = {"vchan": {"collectionID": collection}, "state": "WatchSuccess"}
        watched = {f"channelwatch/{owner}/{name}": Value("data.ChannelWatchInfo", watch)}
        self.values |= vchannel(name) if self.streaming else watched
        self.values |= checkpoint(name, self.flushed_ms[name])
        row = {"physical": False, "owner": owner, "collection_id": collection, "condition": "ok"}
        self.channels[name] = row | {"state": "Assigned" if self.streaming else "WatchSuccess"}

    def segments(self, collection: int, channels: list[str]) -> Tree:
        shards = defaultdict[str, Counter[str]](Counter)
        for _ in range(40):
            channel, rows = self.dice.choice(channels), self.dice.randrange(1 << 33)
            state = self.dice.choice([*HOLDS_ROWS, "Dropped", "Importing"])
            odds = {"is_importing": 1, "is_fake": 1, "is_invisible": 3, "createdByCompaction": 5}
            it: Tree = {flag: self.dice.randrange(10) < tenths for flag, tenths in odds.items()}
            it |= {"ID": self.encoder.id(), "insert_channel": channel, "num_of_rows": rows}
            it |= {"state": state, "level": self.dice.choice(["Legacy", "L0", "L1", "L2"])}
            path = f"datacoord-meta/s/{collection}/1/{it['ID']}"
            self.values[path] = Value("data.SegmentInfo", it)
            is_copy = it["is_invisible"] and it["createdByCompaction"]
            is_hidden = is_copy or it["is_importing"] or it["is_fake"]
            if state in HOLDS_ROWS and it["level"] != "L0" and not is_hidden:
                growing = int(state in ("Growing", "Sealed"))
                shards[channel].update(segments=1, rows=rows, growing=growing)
        totals = {key: sum(it[key] for it in shards.values()) for key in ("segments", "rows")}
        return {**totals, "channels": [{"channel": it, **shards[it]} for it in sorted(shards)]}

    def load(self, collection: int, state: str) -> None:
        replicas = list[Tree]()
        self.collections[collection] |= {"load": state, "replicas": replicas}
        if state == "released":
            return
        info = Value("query.CollectionLoadInfo", {"collectionID": collection})
        info.fields["status"] = state.title()
        self.values[f"querycoord-collection-loadinfo/{collection}"] = info
        for number in sorted(self.encoder.id() for _ in range(self.dice.randint(1, 3))):
            nodes = self.dice.sample(range(1, 500), self.dice.randint(0, 3))
            replica = {"ID": number, "collectionID": collection, "nodes": nodes}
            path = f"querycoord-replica/{collection}/{number}"
            self.values[path] = Value("query.Replica", replica)
            replicas.append({"replica_id": number, "nodes": sorted(nodes)})
