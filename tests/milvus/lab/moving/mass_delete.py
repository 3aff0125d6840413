"""100,000 keys of a played Milvus are deleted on three members, and undone from both sources."""

import json
import random
import time
from pathlib import Path

import grpc

from harness import etcd_client
from harness.checks import require
from harness.command_line import Typed
from harness.etcd_client import rpc
from harness.groups import Quorate
from harness.processes import Processes
from harness.waiting import wait_for
from lab.moving.site import META, SEGMENTS, undo_of

COUNT, BATCH, FIRST_ID = 100_000, 100, 449_000_000_000_000_000
PREFIX = SEGMENTS.encode()
# A flushed segment with rows, and a field of 512 bytes: all of them fit into no log entry.
FLUSHED = b"\x28\x09\x30\x04\x4a\x80\x04"


class Backed(Quorate):
    def environment(self, member: int) -> dict[str, str]:
        return super().environment(member) | {"QUORATE_BACKUP__TO": str(self.data / "backup")}


def segment(number: int) -> tuple[bytes, bytes]:
    key = f"{SEGMENTS}{FIRST_ID}/{FIRST_ID}/{FIRST_ID + number}".encode()
    return key, FLUSHED + random.Random(number).randbytes(512)


def count(client: etcd_client.Client) -> int:
    asked = rpc.RangeRequest(key=PREFIX, range_end=etcd_client.after(PREFIX), count_only=True)
    return int(client.keys.Range(asked, timeout=60).count)


def delete(client: etcd_client.Client) -> None:
    """Three members on one busy machine may need more than the 5 s that a write waits."""
    try:
        asked = rpc.DeleteRangeRequest(key=PREFIX, range_end=etcd_client.after(PREFIX))
        client.keys.DeleteRange(asked, timeout=60)
    except grpc.RpcError as error:
        require("request timed out" in str(error), str(error))
    require(count(client) == 0, "not all keys were deleted")


def check(client: etcd_client.Client) -> None:
    revisions, page = set[int](), 5_000
    for first in range(0, COUNT, page):
        asked = rpc.RangeRequest(key=segment(first)[0], range_end=segment(first + page)[0])
        found = client.keys.Range(asked, timeout=60).kvs
        expected = [segment(it) for it in range(first, first + page)]
        require([(it.key, it.value) for it in found] == expected, f"keys from {first} on differ")
        revisions |= {it.mod_revision for it in found}
    require(len(revisions) == 1, f"the undo took {len(revisions)} revisions")


def undo(group: Quorate, client: etcd_client.Client, command: list[str]) -> str:
    """Meanwhile a reader must see all keys or none."""
    begin, longest, typed = time.monotonic(), 0.0, Typed(group, *command)
    while typed.process.running():
        asked = time.monotonic()
        seen = count(client)
        longest = max(longest, time.monotonic() - asked)
        require(seen in (0, COUNT), f"a reader saw {seen} keys")
        time.sleep(0.05)
    typed.succeeds(f"{COUNT} to put back")
    seconds = time.monotonic() - begin
    check(client)
    require(not undo_of(group), "the finding stays")
    return f"{seconds:.1f} s; the longest read took {longest:.1f} s"


def run(processes: Processes, data: Path, found: dict[str, object]) -> None:
    group = Backed(processes, data / "group", False)
    group.start()
    client = etcd_client.Client(group.endpoints)
    collection = f"{META}root-coord/collection/{FIRST_ID}".encode()
    client.keys.Put(rpc.PutRequest(key=collection, value=b"\x12\x03\x0a\x01a"), timeout=60)
    for first in range(0, COUNT, BATCH):
        pairs = map(segment, range(first, first + BATCH))
        puts = [rpc.RequestOp(request_put=rpc.PutRequest(key=k, value=v)) for k, v in pairs]
        client.keys.Txn(rpc.TxnRequest(success=puts), timeout=60)
    delete(client)
    found["from the group"] = undo(group, client, undo_of(group))

    delete(client)
    revision = client.keys.Range(rpc.RangeRequest(key=collection), timeout=60).header.revision
    deleted_ms = time.time() * 1000
    client.keys.Compact(rpc.CompactionRequest(revision=revision), timeout=60)

    def is_stored() -> bool:
        backup = json.loads(group.ask("status", "-o", "json").stdout).get("backup")
        return bool(backup and backup["through_ms"] >= deleted_ms - 1)

    wait_for("the backup", 120, is_stored)
    command = [*undo_of(group), "--backup", str(group.data / "backup")]
    found["from the backup"] = undo(group, client, command)
    group.order("health")
