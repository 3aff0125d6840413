"""Any call of the protos in anybody's name, by gRPC or through the JSON gateway."""

import http.client
import json
import ssl
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple

import grpc
from google.protobuf import json_format, message_factory, text_format

from harness.paths import ROOT
from wire import OWN_CONNECTION, Message, Refused, Status

Method = Any
WAIT_S = 30
CODES = {code.value[0]: code.name for code in grpc.StatusCode}
ENDED = Status("OK", "the stream ended")
PATHS = """
    Range=kv/range Put=kv/put DeleteRange=kv/deleterange Txn=kv/txn Compact=kv/compaction
    Watch=watch LeaseGrant=lease/grant LeaseRevoke=lease/revoke LeaseKeepAlive=lease/keepalive
    LeaseTimeToLive=lease/timetolive LeaseLeases=lease/leases Lock=lock/lock Unlock=lock/unlock
    Campaign=election/campaign Proclaim=election/proclaim Leader=election/leader
    Observe=election/observe Resign=election/resign MemberList=cluster/member/list
    Status=maintenance/status Alarm=maintenance/alarm Hash=maintenance/hash
    HashKV=maintenance/hashkv Defragment=maintenance/defragment
    MoveLeader=maintenance/transfer-leadership Authenticate=auth/authenticate
    AuthEnable=auth/enable AuthDisable=auth/disable AuthStatus=auth/status UserAdd=auth/user/add
    UserGet=auth/user/get UserList=auth/user/list UserDelete=auth/user/delete
    UserChangePassword=auth/user/changepw UserGrantRole=auth/user/grant
    UserRevokeRole=auth/user/revoke RoleAdd=auth/role/add RoleGet=auth/role/get
    RoleList=auth/role/list RoleDelete=auth/role/delete RoleGrantPermission=auth/role/grant
    RoleRevokePermission=auth/role/revoke
"""
GATEWAY = dict(it.split("=") for it in PATHS.split())


def methods(folder: str) -> list[Method]:
    files = sorted((ROOT / "proto" / folder).glob("*.proto"))
    described = (grpc.protos(f"{folder}/{file.name}").DESCRIPTOR for file in files)
    return [
        it for file in described for one in file.services_by_name.values() for it in one.methods
    ]


ETCD = {method.name: method for method in methods("etcd")}


def shown(message: Message) -> str:
    if isinstance(message, Status):
        return f"{message.code}: {message.text}"
    return f"{{{text_format.MessageToString(message, as_one_line=True)}}}"


class Call(NamedTuple):
    method: Method
    request: Message
    as_json: bool = False

    @property
    def name(self) -> str:
        return str(self.method.name)

    def answer(self) -> Message:
        return message_factory.GetMessageClass(self.method.output_type)()

    def json(self) -> str:
        return json.dumps(json_format.MessageToDict(self.request, preserving_proto_field_name=True))

    def __str__(self) -> str:
        return f"{self.name} {self.json() if self.as_json else shown(self.request)}"


def call(method: Method, /, **fields: object) -> Call:
    """One of etcd's may be given by its name."""
    method = ETCD.get(method, method)
    return Call(method, message_factory.GetMessageClass(method.input_type)(**fields))


class Port:
    def __init__(self, address: str, ca: str | None = None) -> None:
        self.address = address
        self.context = ssl.create_default_context(cafile=ca) if ca else None
        if ca:
            tls = grpc.ssl_channel_credentials(Path(ca).read_bytes())
            self.channel = grpc.secure_channel(address, tls, OWN_CONNECTION)
        else:
            self.channel = grpc.insecure_channel(address, OWN_CONNECTION)

    def ask(self, asked: Call, token: str = "") -> Message:
        """The first answer, or the `Status` of an error."""
        return next(self.answers(asked, token))

    def must(self, asked: Call, token: str = "") -> Message:
        answer = self.ask(asked, token)
        if isinstance(answer, Status):
            raise Refused(f"{self.address}: {asked}", answer)
        return answer

    def answers(self, asked: Call, token: str) -> Iterator[Message]:
        """The last is a `Status`. Dropping the iterator cancels the call."""
        if asked.as_json:
            return self.gateway(asked, {"Authorization": token} if token else {})
        return self.grpc(asked, {"token": token} if token else {})

    def grpc(self, asked: Call, headers: dict[str, str]) -> Iterator[Message]:
        path = f"/{asked.method.containing_service.full_name}/{asked.name}"
        body, decode = asked.request.SerializeToString(), asked.answer().FromString
        options = {"timeout": WAIT_S, "metadata": list(headers.items())}
        try:
            if asked.method.server_streaming:
                stream = self.channel.unary_stream(path)(body, **options)
                try:
                    yield from map(decode, stream)
                finally:
                    stream.cancel()
            else:
                yield decode(self.channel.unary_unary(path)(body, **options))
            yield ENDED
        except grpc.RpcError as error:
            yield Status.of(error)

    def gateway(self, asked: Call, headers: dict[str, str]) -> Iterator[Message]:
        for line in self.http(f"/v3/{GATEWAY[asked.name]}", headers, asked.json()):
            if not line.startswith(b"{"):
                yield Status("HTTP", line.decode().strip())
                return
            said = json.loads(line)
            error = said["error"] if isinstance(said.get("error"), dict) else said
            if "message" in error:
                yield Status(CODES[error.get("code") or error["grpc_code"]], error["message"])
                return
            yield json_format.ParseDict(said.get("result", said), asked.answer(), True)
        yield ENDED

    def http(self, path: str, headers: dict[str, str], body: str | None = None) -> Iterator[bytes]:
        """The lines of the answer, whatever its status."""
        connection = (
            http.client.HTTPSConnection(self.address, timeout=WAIT_S, context=self.context)
            if self.context
            else http.client.HTTPConnection(self.address, timeout=WAIT_S)
        )
        with closing(connection):
            headers = headers | {"Content-Type": "application/json"}
            connection.request("GET" if body is None else "POST", path, body, headers)
            yield from connection.getresponse()


def tenant(name: str, password: str, *ranges: dict[str, bytes]) -> Iterator[Call]:
    """Makes a user with a role of the same name."""
    yield call("UserAdd", name=name, password=password)
    yield call("RoleAdd", name=name)
    yield call("UserGrantRole", user=name, role=name)
    for keys in ranges:
        yield call("RoleGrantPermission", name=name, perm={"permType": "READWRITE", **keys})
