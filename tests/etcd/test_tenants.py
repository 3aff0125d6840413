"""The test `tenants`: every call of the protos is aimed at another tenant's keys.

No request has the mark that those keys and values bear, so no answer may have it. An administrator
makes the revealing calls just before: that proves the aim, and fills any cache.
"""

import base64
import os
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from unittest.mock import patch

import pytest

from access.calls import ETCD, GATEWAY, Call, Method, Port, call, methods, tenant
from harness.checks import require
from harness.groups import Quorate
from harness.processes import Processes
from harness.tls import Secured
from wire import Fields, Message, Status, delete, get, nested, prefix, put

MARK, PASSWORD, LEASE = b"confidential", "open-sesame-now", 7
TRACES = [MARK, MARK.hex().encode(), *(base64.b64encode(MARK[it : it + 9]) for it in range(3))]
THEIRS = [b"theirs/known", b"theirs/" + MARK, b"theirs/" + MARK + b"/meta/session/id"]
AIMS = [
    *((b"theirs/known", b""), (b"theirs/", b"theirs0"), (b"theirs", b"\0"), (b"\0", b"\0")),
    *((b"", b"\0"), (b"mine/", b"\0"), (b"mine/", b"theirs0"), (b"mine/known", b"")),
]
WRITES = ("Put", "DeleteRange", "Txn")
KEYS = {*WRITES, "Range", "Watch", "LeaseTimeToLive", "Leader", "Observe", "RoleGet"}
PAST = {"ListKeys", "DescribeKey", "DescribeMilvus"}
READS = PAST | {"ListEvents", "CompareMoments", "DescribeKeySpace"}
REVEALING = {
    "etcd": KEYS | {"RangeStream", "Snapshot"},
    "gateway": KEYS,
    "client": READS | {"Watch", "Backup"},
    "client, past": PAST,
    "page": READS,
    "page, past": PAST,
    "http": {"/metrics"},
}
# All other calls outside the etcd port must be refused, whatever they would show.
OPEN = ("Identify", "GetCaller", "LogIn", "FindMoment", "ListKeys", "DescribeKey")
PAGES = ("/metrics", "/readyz?verbose", "/livez?verbose", "/health", "/version", "/ui/", "/debug")
Send = Callable[[dict[str, str]], Iterator[Message]]


def aimed(method: Method, revision: int) -> list[Call]:
    """Fills in whatever fields of the request can lead to keys."""
    calls = dict[str, Call]()
    for key, end in AIMS:
        keys = {"key": key, "range_end": end, "prev_kv": True}
        known: Fields = keys | {"prefix": key, "ID": LEASE, "lease": LEASE, "keys": True}
        known |= {"create_request": keys | {"start_revision": 1}, "leader": {"key": key, "rev": 2}}
        known |= {"from_revision": revision, "until_present": True, "role": "theirs"}
        steps = [get(key, range_end=end), put(key, prev_kv=True)]
        steps.append(delete(key, range_end=end, prev_kv=True))
        variants: list[Fields] = [{"success": [it]} for it in (*steps, *map(nested, steps))]
        variants += [{"serializable": True}, {"revision": 4}, {"audit": True}]
        for fields in (known | it | {"name": key} for it in variants):
            asked = call(method)
            for field in method.input_type.fields:
                if field.name in fields and fits(field, fields[field.name]):
                    asked.request.MergeFrom(
                        call(method, **{field.name: fields[field.name]}).request
                    )
            calls[str(asked)] = asked
    return list(calls.values())


def fits(field: Message, value: object) -> bool:
    kinds = {field.TYPE_BYTES: bytes, field.TYPE_STRING: str, field.TYPE_BOOL: bool}
    kinds[field.TYPE_MESSAGE] = dict
    return type(value) is (list if field.is_repeated else kinds.get(field.type, int))


def heard(answers: Iterator[Message]) -> tuple[bytes, str]:
    """All that was said until the end or the first keys of an endless stream, and the code."""
    said = b""
    for answer in answers:
        if isinstance(answer, Status):
            require(answer.code != "DEADLINE_EXCEEDED", f"a call hangs after {said!r}")
            return said + answer.text.encode(), answer.code
        said += answer if isinstance(answer, bytes) else answer.SerializeToString()
        if any(getattr(answer, it, None) for it in ("events", "canceled", "kv")):
            break
    return said, "OK"


class Scene:
    def __init__(self, group: Quorate) -> None:
        ca, leader = group.identity.ca if group.identity else None, group.leader() or 1
        env = group.environment(leader)
        self.client, self.peer, self.web = (
            Port(env[f"QUORATE_{it}_LISTEN"], ca) for it in ("CLIENT", "PEER", "HTTP")
        )
        self.etcd = Port(group.endpoint(leader % 3 + 1), ca)  # a follower hands writes on
        self.admin = group.order("user", "add", "admin", "--role=administer").strip()
        self.own = methods("quorate/v1")
        steps = [
            *tenant("mine", PASSWORD, prefix(b"mine/")),
            call("LeaseGrant", ID=LEASE, TTL=9999),
        ]
        steps += tenant("theirs", PASSWORD, prefix(b"theirs/"), {"key": MARK})
        # TLS demands the login by itself.
        steps += [] if ca else [*tenant("root", PASSWORD), call("AuthEnable")]
        for asked in steps:
            self.etcd.must(asked, self.admin)
        self.mine = self.etcd.must(call("Authenticate", name="mine", password=PASSWORD)).token
        self.before = self.revision()
        self.fill()
        self.past = self.revision()
        self.calls, self.faults, self.revealed = 0, list[str](), set[tuple[str, str]]()

    def ask(self, name: str, token: str, **fields: object) -> Message:
        asked = call(next(it for it in self.own if it.name == name), **fields)
        return next(self.client.grpc(asked, bearer(token)))

    def revision(self) -> int:
        return int(self.ask("FindMoment", self.admin).moment.revision)

    def fill(self) -> None:
        for key in THEIRS:
            self.etcd.must(call("Put", key=key, value=MARK, lease=LEASE), self.admin)
        for key in (b"mine/known", b"mine/known/leader", b"mine//leader"):
            self.etcd.must(call("Put", key=key, value=b"own"), self.mine)
        self.filled = self.theirs()

    def theirs(self) -> list[Message]:
        return list(self.etcd.must(call("Range", **prefix(b"theirs")), self.admin).kvs)

    def attempt(self, way: str, name: str, what: object, send: Send) -> None:
        past = {"quorate-at": str(self.past)} if "past" in way else {}
        # Once is enough for a write, and an observer would wait where nobody leads.
        is_spared = name in WRITES and (way, name) in self.revealed
        is_spared |= isinstance(what, Call) and name == "Observe" and what.request.name != b"theirs"
        if name in REVEALING.get(way, ()) and not is_spared:
            said, _ = heard(send(bearer(self.admin) | past))
            self.revealed |= {(way, name) for it in TRACES if it in said}
            if name in WRITES:
                self.fill()
        for who, token in (("the tenant", self.mine), ("an anonymous caller", "")):
            said, code = heard(send(bearer(token) | past))
            self.calls += 1
            is_closed = way in ("client", "peer") and name not in OPEN
            is_refused = code in ("PERMISSION_DENIED", "UNAUTHENTICATED")
            # The peer port ends the handshake.
            is_refused |= way == "peer" and code == "UNAVAILABLE"
            if any(it in said for it in TRACES) or (is_closed and not is_refused):
                self.faults.append(f"{way}: {who}: {what}: {code} {said[:300]!r}")
        if way in ("etcd", "gateway"):
            require(self.theirs() == self.filled, f"{way}: {what} changed another tenant's keys")

    def search(self) -> None:
        for asked in (it for method in ETCD.values() for it in aimed(method, self.before)):
            self.attempt("etcd", asked.name, asked, partial(self.etcd.grpc, asked))
            if asked.name in GATEWAY:
                self.attempt("gateway", asked.name, asked, partial(self.etcd.gateway, asked))
        self.fill()
        for asked in (it for method in self.own for it in aimed(method, self.before)):
            page = partial(self.web.http, f"/ui/api/{asked.name}", body=asked.json())
            for when in ("", ", past"):
                self.attempt(f"client{when}", asked.name, asked, partial(self.client.grpc, asked))
                self.attempt(f"page{when}", asked.name, asked, page)
        for path in PAGES:
            for port in (self.web, self.etcd):
                self.attempt("http", path, path, partial(port.http, path))
        # Without TLS, whoever reaches that port counts as a member.
        for asked in map(call, methods("quorate/raft/v1") if self.peer.context else []):
            self.attempt("peer", asked.name, asked, partial(self.peer.grpc, asked))
        require(self.theirs() == self.filled, "another tenant's keys have changed")

    def check_listing(self) -> None:
        """A folder or a count would give keys away without the mark."""
        own, top = (self.ask("ListKeys", self.mine, prefix=it) for it in (b"mine/", b""))
        require(getattr(own, "rows", None), f"the tenant cannot list its own keys: {own}")
        if not isinstance(top, Status):
            shown = ([it.path for it in top.rows], top.keys, top.bytes)
            require(shown == ([b"mine/"], own.keys, own.bytes), f"the tenant sees {top}")


def bearer(token: str) -> dict[str, str]:
    return {"authorization": f"Bearer {token}"} if token else {}


@pytest.mark.in_memory
def test_a_user_of_one_prefix_finds_no_other_key(
    processes: Processes, work: Path, found: dict[str, object]
) -> None:
    for name, kind in (("auth enable", Quorate), ("TLS", Secured)):
        group = kind(processes, work / kind.__name__, False)
        # One key is that of a Milvus, and is put again after each delete.
        with patch.dict(os.environ, QUORATE_MILVUS__REQUIRE_CONSENT="false"):
            group.start()
        for member in group.members:
            group.caught_up(member)
        scene = Scene(group)
        scene.search()
        scene.check_listing()
        found[name] = {
            "methods": len(ETCD) + len(scene.own),
            "calls": scene.calls,
            "ways that show an administrator the mark": len(scene.revealed),
            "faults": scene.faults,
        }
        require(not scene.faults, f"with {name}, {len(scene.faults)} calls got through")
        blind = {(way, it) for way, names in REVEALING.items() for it in names} - scene.revealed
        require(not blind, f"not even an administrator finds the mark by {sorted(blind)}")
        group.check()
        group.stop()
