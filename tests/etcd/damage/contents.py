"""What a store serves, read through etcd's API alone."""

import socket
import time
from typing import NamedTuple

from harness.processes import Process
from moving.judge import EVERYTHING
from wire import Connection, Refused

PASSWORD = "secret"
NO_USER = "user name is empty"


class Pair(NamedTuple):
    value: bytes
    lease: int
    created: int
    modified: int
    version: int


class Contents(NamedTuple):
    revision: int
    keys: dict[bytes, Pair]
    leases: dict[int, int]
    accounts: dict[str, object]


def listens(process: Process, endpoint: str, seconds: float = 60) -> bool:
    """Waits for it. Asking etcdctl would take longer than the start."""
    host, port = endpoint.split(":")
    until = time.monotonic() + seconds
    while process.running() and time.monotonic() < until:
        with socket.socket() as probe:
            if probe.connect_ex((host, int(port))) == 0:
                return True
        time.sleep(0.01)
    return False


def log_in(store: Connection, user: str) -> None:
    store.metadata = []
    store.metadata = [("token", store.call("Authenticate", name=user, password=PASSWORD).token)]


def enter(store: Connection) -> None:
    """Logs in if that is required."""
    try:
        store.revision()
    except Refused as refusal:
        if NO_USER not in refusal.status.text:
            raise
        log_in(store, "root")


def read_keys(store: Connection) -> tuple[int, dict[bytes, Pair]]:
    found = store.call("Range", **EVERYTHING)
    return found.header.revision, {
        it.key: Pair(it.value, it.lease, it.create_revision, it.mod_revision, it.version)
        for it in found.kvs
    }


def read_leases(store: Connection) -> dict[int, int]:
    listed = store.call("LeaseLeases").leases
    return {it.ID: store.call("LeaseTimeToLive", ID=it.ID).grantedTTL for it in listed}


def read_accounts(store: Connection) -> dict[str, object]:
    accounts: dict[str, object] = {"login": bool(store.metadata)}
    for user in store.call("UserList").users:
        accounts[f"user {user}"] = list(store.call("UserGet", name=user).roles)
    for role in set(store.call("RoleList").roles) - {"root"}:
        granted = store.call("RoleGet", role=role).perm
        accounts[f"role {role}"] = sorted((it.key, it.range_end, it.permType) for it in granted)
    return accounts


def read(store: Connection) -> Contents:
    return Contents(*read_keys(store), read_leases(store), read_accounts(store))
