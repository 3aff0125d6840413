"""A client of etcd's API without etcdctl: for many calls at a time, and for odd ones."""

import sys
from pathlib import Path
from typing import Any, Self

import grpc

from harness.groups import Identity
from harness.paths import ROOT

OPTIONS = [
    ("grpc.default_authority", "localhost"),  # else a list of addresses, which is no authority
    ("grpc.lb_policy_name", "round_robin"),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.min_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 200),
]

sys.path.append(str(ROOT / "proto"))
kv, kv_services = grpc.protos_and_services("etcd/kv.proto")
rpc, services = grpc.protos_and_services("etcd/rpc.proto")


def after(prefix: bytes) -> bytes:
    """The end of the range that a prefix begins."""
    return prefix[:-1] + bytes([prefix[-1] + 1])


class Client:
    """Talks to whichever member answers, as etcd's own client does."""

    def __init__(self, endpoints: str, identity: Identity | None = None) -> None:
        if identity:
            files = (identity.ca, identity.key, identity.cert)
            tls = grpc.ssl_channel_credentials(*(Path(file).read_bytes() for file in files))
            self.channel = grpc.secure_channel(f"ipv4:{endpoints}", tls, OPTIONS)
        else:
            self.channel = grpc.insecure_channel(f"ipv4:{endpoints}", OPTIONS)
        self.keys: Any = services.KVStub(self.channel)
        self.leases: Any = services.LeaseStub(self.channel)
        self.watches: Any = services.WatchStub(self.channel)

    @classmethod
    def connected(cls, endpoints: str) -> Self:
        """To members that were restarted: gRPC shares its failed connections among clients."""
        client = cls(endpoints)
        client.keys.Range(rpc.RangeRequest(key=b"any"), timeout=30, wait_for_ready=True)
        return client

    def prefix(self, key: bytes) -> dict[bytes, bytes]:
        """All that begins so."""
        request = rpc.RangeRequest(key=key, range_end=after(key))
        found = self.keys.Range(request, timeout=10)
        return {item.key: item.value for item in found.kvs}
