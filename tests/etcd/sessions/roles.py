"""The calls of Milvus 2.6: a node's session, MixCoord's keys and Woodpecker's writer lock."""

import random
from collections.abc import Iterator
from contextlib import closing

from harness.checks import Failed
from sessions.client import Client, Lease, is_outage
from wire import Fields, Message, Refused, Stream, get, prefix, put

SESSIONS = b"by-dev/meta/session/"
COORDINATORS = [SESSIONS + it for it in (b"mixcoord", b"querycoord", b"datacoord", b"rootcoord")]
VERSION = SESSIONS + b"version"
LOCK = b"woodpecker/logs/0/lock/"


def version_is(key: bytes, version: int) -> Fields:
    return {"key": key, "target": "VERSION", "version": version}


def created_at(key: bytes, revision: int) -> Fields:
    return {"key": key, "target": "CREATE", "create_revision": revision}


def events(client: Client, watch: Fields, after: int) -> Iterator[Message]:
    """Resumes at any member when its own fails or is silent."""
    while not client.done.wait(0.02):
        with closing(Stream(random.choice(client.members), "Watch")) as stream:
            stream.send(create_request=watch | {"start_revision": after + 1})
            try:
                while not (answer := stream.receive()).canceled:
                    yield from answer.events
                    after = max([after, *(event.kv.mod_revision for event in answer.events)])
                raise Failed(f"a watch was cancelled: {answer.cancel_reason or 'compacted'}")
            except Refused as refused:
                if not is_outage(refused):
                    raise
    raise Failed("the run is over")


def await_delete(client: Client, found: Message) -> None:
    next(it for it in events(client, {"key": found.kvs[0].key}, found.header.revision) if it.type)


def watch_sessions(client: Client) -> None:
    revision = client.call("Range", **prefix(SESSIONS)).header.revision
    for event in events(client, prefix(SESSIONS) | {"prev_kv": True}, revision):
        if event.type:
            client.leases[event.prev_kv.lease].gone("the watch of sessions")
            client.count("deleted session keys")


def node(client: Client, ttl: int) -> None:
    """Its session lasts for the whole run."""
    with closing(Lease(client, ttl)) as lease:
        key = SESSIONS + b"querynode-%x" % lease.id
        client.call("Txn", compare=[version_is(key, 0)], success=[put(key, lease=lease.id)])
        while not lease.ended.wait(2):
            if not client.call("Range", key=key).kvs:
                lease.gone("a read of its key")


def serve(client: Client, lock: str, lease: Lease, held: Message) -> bool:
    """Writes for as long as its key is there. False if the holder then crashes: it stops renewing,
    and nobody may follow before its lease has run out."""
    client.hold(lock, lease)
    writes = [put(b"%s/%d" % (lock.encode(), it)) for it in range(random.choice([1, 1, 1, 120]))]
    client.done.wait(random.uniform(0.1, 1))
    guard = created_at(held.key, held.create_revision)
    if not client.call("Txn", compare=[guard], success=writes).succeeded:
        lease.gone(f"a write under {lock}")
    if client.counts[f"holders of {lock}"] % 40 != 10:
        return True
    client.count("holders that crashed")
    lease.ended.set()
    return False


def mixcoord(client: Client) -> None:
    with closing(Lease(client, 15)) as lease:
        while True:
            version = sum(it.version for it in client.call("Range", key=VERSION).kvs)
            compares = [*(version_is(key, 0) for key in COORDINATORS), version_is(VERSION, version)]
            puts = [*(put(key, lease=lease.id) for key in COORDINATORS), put(VERSION, b"2.6.20")]
            won = client.call("Txn", compare=compares, success=puts).succeeded
            active = client.call("Range", key=COORDINATORS[0])
            if active.kvs and active.kvs[0].lease == lease.id:
                break
            if won:
                raise Failed("MixCoord took its key, and does not have it")
            if active.kvs:
                client.count("waits for MixCoord")
                await_delete(client, active)
        serve(client, "MixCoord", lease, active.kvs[0])


def woodpecker(client: Client) -> None:
    """The lock of etcd's client library: the oldest key holds it, each waits for the one before."""
    by_age: Fields = prefix(LOCK) | {"sort_target": "CREATE", "limit": 1}
    with closing(Lease(client, 15)) as lease:
        key, oldest = LOCK + b"%x" % lease.id, get(**by_age, sort_order="ASCEND")
        branches = {"success": [put(key, lease=lease.id), oldest], "failure": [get(key), oldest]}
        answer = client.call("Txn", compare=[created_at(key, 0)], **branches)
        own, owner = (it.response_range.kvs for it in answer.responses)
        created = answer.header.revision if answer.succeeded else own[0].create_revision
        if owner[0].create_revision != created:
            before = by_age | {"sort_order": "DESCEND", "max_create_revision": created - 1}
            while (ahead := client.call("Range", **before)).kvs:
                client.count("waits for Woodpecker")
                await_delete(client, ahead)
            owner = client.call("Range", key=key).kvs
        if not owner:
            lease.gone("a read of its key")
        elif serve(client, "Woodpecker", lease, owner[0]):
            lease.release()
            client.call("DeleteRange", key=key)
