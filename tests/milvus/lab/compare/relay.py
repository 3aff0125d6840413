"""Counts the calls that reach a coordinator of Milvus from anybody but Milvus, on the wire."""

import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc

from harness.etcd_client import OPTIONS, rpc
from lab.internal import SESSIONS, Inside


class Relay:
    """Takes the coordinator's place in its session, and passes every call on. Milvus' metrics
    would not do: they count only some methods, and not by caller."""

    def __init__(self, inside: Inside, role: str) -> None:
        session = inside.sessions(role)[role]
        self.calls = list[str]()
        self.channel = grpc.insecure_channel(session["Address"], OPTIONS)
        self.server = grpc.server(ThreadPoolExecutor(32), handlers=[self])
        session["Address"] = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()
        key, value = f"{SESSIONS}{role}".encode(), json.dumps(session).encode()
        inside.keys.keys.Put(rpc.PutRequest(key=key, value=value, ignore_lease=True), timeout=10)

    def service(self, details: Any) -> object:  # noqa: ANN401
        if "grpc-go" not in dict(details.invocation_metadata).get("user-agent", ""):
            self.calls.append(details.method.rpartition("/")[2])

        def pass_on(request: bytes, context: Any) -> object:  # noqa: ANN401
            try:
                return self.channel.unary_unary(details.method)(request, timeout=60)
            except grpc.RpcError as error:
                return context.abort(error.code(), error.details())

        return grpc.unary_unary_rpc_method_handler(pass_on)
