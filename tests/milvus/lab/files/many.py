"""Time, memory and requests of a check of many files. No Milvus runs: the test writes the keys."""

import itertools
import json
import os
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.checks import require
from harness.etcd_client import Client, rpc
from harness.groups import Quorate
from harness.object_store import PORT, Store
from harness.processes import Processes
from harness.relay import HttpRelay

FIELDS, LOGS, FIRST_ID = 10, 10, 450_000_000_000_000_000
OBJECTS = 5_000  # in MinIO, whose requests are counted
PAGE = 1_000


def number(field: int, value: int) -> bytes:
    """One field of a protobuf message."""
    digits = [value >> shift & 0x7F for shift in range(0, max(value.bit_length(), 1), 7)]
    return bytes([field << 3, *(it | 0x80 for it in digits[:-1]), digits[-1]])


def fill(group: Quorate, root: str, files: int) -> Iterator[str]:
    """Writes the keys of a Milvus, and yields the paths that they name."""
    client, ids = Client.connected(group.endpoints), itertools.count(FIRST_ID)
    group.order("milvus", "new", "--root", root)
    client.keys.Put(rpc.PutRequest(key=f"{root}/meta/session/id".encode(), value=b"1"), timeout=30)
    collection, partition = next(ids), next(ids)
    for _ in range(files // (FIELDS * LOGS)):
        at = f"{collection}/{partition}/{next(ids)}"
        values = {f"s/{at}": number(5, 1000) + number(6, 4)}
        for field in range(100, 100 + FIELDS):
            logs = list(itertools.islice(ids, LOGS))
            entries = (bytes([18, len(number(6, it))]) + number(6, it) for it in logs)
            values[f"binlog/{at}/{field}"] = number(1, field) + b"".join(entries)
            yield from (f"insert_log/{at}/{field}/{it}" for it in logs)
        puts = (
            rpc.PutRequest(key=f"{root}/meta/datacoord-meta/{key}".encode(), value=value)
            for key, value in values.items()
        )
        request = rpc.TxnRequest(success=[rpc.RequestOp(request_put=it) for it in puts])
        client.keys.Txn(request, timeout=30)


def measure(group: Quorate, root: str, storage: str, files: int) -> dict[str, float]:
    command = [str(group.binary), "milvus", "verify", storage, "--root", root, "-o", "json"]
    began = time.monotonic()
    with subprocess.Popen(command, env=group.shell(), stdout=subprocess.PIPE) as process:
        said = process.stdout.read() if process.stdout else b""
        usage = os.wait4(process.pid, 0)[2]
    seconds, report = time.monotonic() - began, json.loads(said)
    require(report["verdict"] == "sound" and report["present"]["files"] == files, f"{report}")
    return {
        "seconds": round(seconds, 2),
        "user seconds": round(usage.ru_utime, 2),
        "system seconds": round(usage.ru_stime, 2),
        # Linux also counts the memory that the child shared with this process before its exec.
        "MB at most": usage.ru_maxrss * 1024 // 10**6,
    }


def bare_listing(folder: Path) -> float:
    """The seconds that the system itself needs to give the size of every file."""
    began = time.monotonic()
    subprocess.run(["find", str(folder), "-type", "f", "-size", "0"], check=True)
    return round(time.monotonic() - began, 2)


def run(count: int, processes: Processes, data: Path, found: dict[str, object]) -> None:
    group = Quorate(processes, data / "group", False)
    group.numbers = (1,)
    group.start()
    for files in (count // 10, count):
        root = f"of-{files}"
        for path in (data / root / it for it in fill(group, root, files)):
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("wb") as file:
                file.truncate(100)
        os.sync()
        cost = measure(group, root, str(data / root), files)
        found[f"{files} files"] = cost | {"seconds of find": bare_listing(data / root)}
    store = Store(processes, data / "minio")
    with ThreadPoolExecutor(4) as pool:
        paths = fill(group, "bucket", OBJECTS)
        list(pool.map(lambda it: store.put(f"files/{it}", b"x"), paths))
    group.variables, relay = store.variables, HttpRelay(f"127.0.0.1:{PORT}")
    cost = measure(group, "bucket", store.location("files", relay.port), OBJECTS)
    found[f"{OBJECTS} objects"] = cost | {"requests": len(relay.requests)}
    require(len(relay.requests) <= OBJECTS // PAGE + 1, f"{relay.requests}")
