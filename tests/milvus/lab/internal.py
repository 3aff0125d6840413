"""Asks Milvus' processes themselves, behind the proxy: what a coordinator says of them may be
wrong."""

import json
from typing import Any

import grpc

from harness.checks import Failed
from harness.etcd_client import Client
from harness.groups import Group
from harness.waiting import wait_for
from lab.milvus import query_node_port

SESSIONS = "by-dev/meta/session/"
Message = Any

messages = grpc.protos("lab/internal.proto")


def call(address: str, method: str, request: Message, answer: Message, timeout: int) -> Message:
    # Without the options for quick reconnects, which give a busy node only 100 ms to accept.
    with grpc.insecure_channel(address) as channel:
        ask = channel.unary_unary(f"/milvus.proto.query.{method}")
        return answer.FromString(ask(request.SerializeToString(), timeout=timeout))


class Inside:
    def __init__(self, group: Group) -> None:
        self.keys = Client(group.endpoints, group.identity)

    def sessions(self, role: str) -> dict[str, dict[str, Any]]:
        """By the last part of their key."""
        found = self.keys.prefix(f"{SESSIONS}{role}".encode())
        return {key.decode().removeprefix(SESSIONS): json.loads(it) for key, it in found.items()}

    def server(self, node: int) -> int:
        """The id of the newest query node of this number; 0 if it has no session."""
        sessions, port = self.sessions("querynode").values(), query_node_port(node)
        ids = (it["ServerID"] for it in sessions if it["Address"].endswith(f":{port}"))
        return int(max(ids, default=0))

    def registered(self, node: int) -> int:
        """Waits for its id. A node's health check can pass before it has a session."""
        return wait_for(f"the session of query node {node}", 60, lambda: self.server(node))

    def distribution(self, node: int) -> Message:
        """What this query node holds."""
        request = messages.DistributionRequest(base={"target": self.server(node)})
        address = f"127.0.0.1:{query_node_port(node)}"
        found = call(address, "QueryNode/GetDataDistribution", request, messages.Distribution, 10)
        if found.status.code or found.status.error_code:
            raise Failed(f"query node {node} does not say what it holds: {found.status.reason}")
        return found

    def unsubscribe(self, node: int) -> None:
        """Takes one of its channels from this query node, as another coordinator might."""
        it = self.distribution(node).channels[0]
        request = messages.UnsubscribeRequest(
            base={"target": self.server(node)}, collection=it.collection, channel=it.name
        )
        address = f"127.0.0.1:{query_node_port(node)}"
        status = call(address, "QueryNode/UnsubDmChannel", request, messages.Status, 30)
        if status.code or status.error_code:
            raise Failed(f"query node {node} keeps {it.name}: {status.reason}")

    def coordinator(self, method: str, request: Message, answer: Message, timeout: int) -> Message:
        address = self.sessions("querycoord")["querycoord"]["Address"]
        return call(address, f"QueryCoord/{method}", request, answer, timeout)

    def leaders(self, collection: int) -> list[set[int]]:
        """For each shard, the nodes to which proxies are sent."""
        request = messages.LeadersRequest(base={}, collection=collection)
        found = self.coordinator("GetShardLeaders", request, messages.Leaders, 10)
        return [set(shard.nodes) for shard in found.shards]
