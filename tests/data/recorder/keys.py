"""The history of keys and users, from level 6 on. Comments name the constants of `state::level`
whose rules a step passes."""

import base64
import json
import subprocess
from pathlib import Path

from group import Group, wait_for

DUMP = Path(__file__).parent.parent / "milvus-2.6/undo-1-before-the-delete.json.zst"
YEAR_S = 365 * 24 * 3600


def transact(group: Group, *operations: str, works: bool = True) -> None:
    group.etcdctl("txn", ("\n" + "\n".join(operations) + "\n\n\n").encode(), works=works)


def grant(group: Group, seconds: int) -> str:
    return f"{group.etcdctl(f'lease grant {seconds}')['ID']:x}"


def field(number: int, value: bytes | int) -> bytes:
    """One field of a protobuf message."""

    def varint(it: int) -> bytes:
        return bytes([it]) if it < 128 else bytes([it & 127 | 128]) + varint(it >> 7)

    if isinstance(value, int):
        return varint(number << 3) + varint(value % (1 << 64))
    return varint(number << 3 | 2) + varint(len(value)) + value


def start_etcd(group: Group, folder: str) -> None:
    """An etcd with one key."""
    clients, peers = f"http://{group.address(8)}", f"http://{group.address(18)}"
    line = f"etcd --data-dir {folder} --listen-client-urls {clients} --listen-peer-urls {peers}"
    group.spawn("etcd", *line.split(), "--advertise-client-urls", clients)
    put = ["etcdctl", "--endpoints", clients, "put", "imported", "from etcd"]
    wait_for("etcd", lambda: subprocess.run(put, capture_output=True).returncode == 0)


def import_etcd(group: Group) -> None:
    """LEFT_SETTING: an import meets the key that a refused Milvus has left."""
    start_etcd(group, "etcd")
    group.etcdctl("put by-dev/config/mqtype woodpecker")
    line = f"etcd import --from {group.address(8)} --milvus-stopped"
    group.ask(line, works=group.level >= 8)
    if group.level < 8:
        group.etcdctl("del by-dev/config/mqtype")
        group.ask(line)
    group.kill("etcd")


def crowd(group: Group) -> None:
    """MEMORY: from level 9 on, a member with 64 MiB has room for 6.4 MiB of keys."""
    for number in range(7):
        group.etcdctl(f"put crowd/{number}", str(number).encode() * 1_000_000)


def plain(group: Group) -> None:
    level, is_whole = group.level, group.level >= 7
    at = f"plain/{level}"
    # WHOLE_ETCD: a put beside a read at a negative revision, and beside many nested reads.
    put = field(2, field(2, field(1, f"{at}/beside".encode())))
    read = field(1, b"a")
    group.call("Txn", put + field(2, field(1, read + field(4, -5))), works=False)
    group.call("Txn", put + field(2, field(4, field(2, field(1, read)) * 60)) * 20, works=is_whole)
    # WHOLE_ETCD: the first compaction may be at revision 0.
    if not any(it["keys"] for it in group.moments):
        group.etcdctl("compact 0", works=is_whole)
    for value in ("one", "two", "three"):
        revision = group.etcdctl(f"put {at}/changed {value}")["header"]["revision"]
    group.etcdctl(f"put {at}/deleted soon")
    group.etcdctl(f"put {at}/leased kept --lease {grant(group, YEAR_S)}")
    group.etcdctl(f"put {at}/expired soon --lease {grant(group, 3)}")
    wait_for("the expiry", lambda: "kvs" not in group.etcdctl(f"get {at}/expired"))
    group.moment("keys are written")
    group.etcdctl(f"del {at}/deleted")
    group.etcdctl(f"compact {revision - 1}")
    group.etcdctl(f"compact {revision - 1}", works=False)
    # WHOLE_ETCD: a put beside a delete without an end, of the value that this has deleted.
    group.etcdctl(f"put ~{level} last")
    transact(group, f"del --from-key ~{level}", f"put --ignore-value ~{level}", works=is_whole)
    if is_whole:
        limits(group, at)


def limits(group: Group, at: str) -> None:
    """WHOLE_ETCD: a large write, a trimmed history, and a quota that counts net growth."""
    group.ask("settings set etcd_request_max_bytes=3145728 etcd_history_max_bytes=1048576")
    group.call("Put", field(1, f"{at}/large".encode()) + field(2, b"a" * 2_100_000))
    group.ask("settings set etcd_quota_bytes=1048576")
    group.etcdctl(f"put {at}/large smaller")
    group.etcdctl(f"put {at}/large", b"b" * 1_100_000, works=False)
    group.etcdctl(f"put {at}/large small")
    group.ask("settings set etcd_quota_bytes=2147483648 etcd_history_max_bytes=268435456")
    group.etcdctl("alarm disarm")


def users(group: Group) -> None:
    level = group.level
    (group.home / "password").write_text("pass word")
    group.ask(f"user add anna-{level} --role operate --password-file password")
    if level >= 8:  # METRICS_ROLE, ETCD_AUTH
        group.ask(f"user add scraper-{level} --role metrics --certificate")
        group.etcdctl(f"role add reader-{level}")
        group.etcdctl(f"role grant-permission reader-{level} --prefix read plain/")
        group.etcdctl(f"user add bert-{level}:secret")
        group.etcdctl(f"user grant-role bert-{level} reader-{level}")
    if level >= 10:  # ROUTE_ROLE
        group.ask(f"user add router-{level} --role route --certificate")


def real_keys(root: str) -> dict[str, bytes]:
    """What a real Milvus wrote, without its sessions, under this root path."""
    dump = subprocess.run(["zstd", "-dc", DUMP], capture_output=True, check=True).stdout
    found = {}
    for it in json.loads(dump)["kvs"]:
        key = base64.b64decode(it["key"]).decode().removeprefix("by-dev/")
        if "lease" not in it:
            found[f"{root}/{key}"] = base64.b64decode(it.get("value", ""))
    return found


def put_all(group: Group, keys: dict[str, bytes]) -> None:
    quoted = {key: "".join(f"\\x{byte:02x}" for byte in value) for key, value in keys.items()}
    transact(group, *(f'put "{key}" "{value}"' for key, value in quoted.items()))


def milvus(group: Group) -> None:
    level, root = group.level, f"milvus-{group.level}"
    meta, keys = f"{root}/meta", real_keys(root)
    if level >= 10:  # ROOT_CONSENT
        group.ask(f"milvus new --root {root}")
    elif level >= 7:  # WHOLE_ETCD: consent, and the diary.
        group.ask("milvus new --another")
    group.etcdctl(f"put {meta}/session/id 1")
    put_all(group, keys)
    lease = grant(group, YEAR_S)
    session = json.dumps({"ServerID": 1, "ServerName": "proxy", "Address": group.address(7)})
    group.etcdctl(f"put {meta}/session/proxy-1 --lease {lease}", session.encode())

    # DROPPED_ROWS, UNDO: a partition is dropped, then its collection is truncated and dropped.
    collection = f"{meta}/root-coord/database/collection-info/1/7"
    partition = f"{meta}/root-coord/partitions/7/8"
    named, old = b"\x12\x07\x0a\x05notes", b"\x12\x03old"
    put_all(group, {collection: named, partition: old})
    put_all(group, {partition: old + b"\x28\x02"})
    put_all(group, {collection: named + b"\x8a\x01\x02\x08\x09"})
    put_all(group, {collection: named + b"\x68\x02"})

    # MILVUS_LOSSES: the diary goes on without the counter. UNDO: so does the Milvus.
    group.etcdctl(f"del {meta}/session/id")
    group.etcdctl(f"lease revoke {lease}")
    if level >= 7:
        group.ask("milvus new")
        group.ask("milvus new --another")
    group.etcdctl(f"put {meta}/session/id 2")
    group.moment("Milvus has stopped")
    losses(group, root, keys)


def losses(group: Group, root: str, keys: dict[str, bytes]) -> None:
    whole, meta = group.revision(), f"{root}/meta"
    _, growing, flushed = (key for key in keys if "/datacoord-meta/s/" in key)
    files = [key for key in keys if "/binlog/" in key and flushed.rsplit("/")[-1] in key]
    collection = flushed.split("/")[-3]
    # MILVUS_PARTS: a part of the schema, and a list of files that Milvus has replaced.
    group.etcdctl(f"del {next(key for key in keys if f'/fields/{collection}/' in key)}")
    put_all(group, {key: keys[key] for key in (flushed, files[0])})
    group.etcdctl(f"del {files[1]}")
    group.etcdctl(f"del {growing}")  # MILVUS_LOSSES
    group.etcdctl(f"del {flushed}")  # UNDO
    group.moment("keys of Milvus are lost")
    if group.level >= 8:
        undo = f"undo --to {whole} --prefix {root}/ --yes" + " --force" * (group.level >= 9)
        group.ask(undo)
        group.ask("milvus allow-cleanup")
        # MILVUS_UNDO: a root that was deleted whole, a newer key that is lost, a lower counter.
        group.etcdctl(f"del --prefix {meta}/")
        group.ask(undo)
        put_all(group, {f"{flushed}0": keys[flushed]})
        group.etcdctl(f"del {flushed}0")
        group.etcdctl(f"put {meta}/session/id 1")
        group.etcdctl(f"put {meta}/newer key")
        group.ask(f"{undo} --overwrite")
        group.etcdctl(f"del {flushed}")
    group.etcdctl(f"del {root}/woodpecker/logs/by-dev-rootcoord-dml_0")  # MILVUS_LOSSES
    if group.level >= 8:
        group.ask("milvus accept-loss")
        group.ask("milvus allow-cleanup")
