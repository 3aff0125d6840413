"""The take-over replays etcd's log to what etcd served, and etcd restores our snapshot of that.

etcd gets drawn requests, many of which it refuses, and is killed. Its database is then replaced by
an earlier copy, so that all those requests are only in the log. The restored etcd gets more of
them, and its database must pass the check against a log that lacks its past.
"""

import argparse
import shutil
from collections import Counter
from contextlib import closing, suppress
from pathlib import Path
from signal import SIGKILL

import pytest

from compare.draw import Draw
from damage.contents import PASSWORD, log_in
from damage.readers import dry_run
from harness.checks import Failed, require
from harness.etcd_server import PROGRAMS, Source, save
from harness.processes import Processes, tool
from harness.standalone import Single
from moving.judge import EVERYTHING, leases
from stores import etcd_version, note
from wire import Connection, Fields, Refused, nested, put

NOSPACE, CORRUPT = 1, 2
RAISE, DISARM = 1, 2
READ, WRITE = 0, 1


class Requests:
    def __init__(self, seed: int, done: Counter[str]) -> None:
        self.revision, self.compactions = 1, [0]
        self.draw, self.done = Draw(self, seed), done

    def drawn(self, depth: int) -> tuple[str, Fields]:
        draw = self.draw
        choices: list[tuple[str, Fields]] = [
            ("Put", draw.put()),
            ("Txn", draw.txn(depth)),
            ("DeleteRange", draw.delete()),
            ("LeaseGrant", draw.grant()),
            ("LeaseRevoke", {"ID": draw.lease()}),
            ("Compact", {"revision": self.revision - draw.dice.randrange(-2, 40)}),
        ]
        return draw.dice.choices(choices, [30, 55, 4, 6, 3, 2])[0]

    def send(self, etcd: Connection, count: int, depth: int = 2) -> None:
        for _ in range(count):
            method, fields = self.drawn(depth)
            try:
                answer = etcd.call(method, **fields)
            except Refused:
                self.done[f"{method} refused"] += 1
                continue
            self.done[method] += 1
            self.revision = answer.header.revision
            if method == "LeaseGrant":
                self.draw.leases.append(answer.ID)
            elif method == "Compact":
                self.compactions.append(fields["revision"])

    def as_tenant(self, etcd: Connection, count: int) -> None:
        etcd.call("AuthEnable")
        log_in(etcd, "tenant")
        self.send(etcd, count)
        log_in(etcd, "root")
        etcd.call("AuthDisable")
        etcd.metadata = []

    def session(self, endpoint: str, count: int, is_disputed: bool) -> None:
        """Releases disagree on nested puts under NOSPACE and on some permissions, so only a
        database that has those requests can tell their outcome."""
        with closing(Connection(endpoint)) as etcd:
            for alarm in (NOSPACE, CORRUPT):
                etcd.call("Alarm", action=RAISE, memberID=1, alarm=alarm)
                self.send(etcd, count // 10, 2 if is_disputed or alarm == CORRUPT else 0)
                etcd.call("Alarm", action=DISARM, memberID=1, alarm=alarm)
                if is_disputed and alarm == NOSPACE:
                    self.as_tenant(etcd, count // 5)
                self.send(etcd, count * 4 // 10)
            # Only with a change of keys does etcd 3.4 note how far its database is.
            etcd.call("Put", key=b"end")


def contents(endpoint: str, ahead: int = 0) -> dict[str, object]:
    with closing(Connection(endpoint)) as store:
        keys = list(store.call("Range", **EVERYTHING).kvs)
        return {"keys": keys, "leases": leases(store), "revision": store.revision() - ahead}


def expect(who: str, found: dict[str, object], owed: dict[str, object]) -> None:
    different = [name for name in owed if found[name] != owed[name]]
    require(not different, f"{who} differs in {different}")


def add_users(endpoint: str) -> None:
    with closing(Connection(endpoint)) as etcd:
        for name in ("root", "tenant"):
            etcd.call("UserAdd", name=name, password=PASSWORD)
            etcd.call("RoleAdd", name=name)
            etcd.call("UserGrantRole", user=name, role=name)
        for kind, key, end in [(READ, b"\0", b"b/1"), (WRITE, b"a", b"\0")]:
            granted = {"permType": kind, "key": key, "range_end": end}
            etcd.call("RoleGrantPermission", name="tenant", perm=granted)


def take_over(ours: Single) -> None:
    report = dry_run(ours)
    require(not report["repairs"] and not report["losses"], f"damage is made up: {report}")
    ours.start()


def without_evidence(processes: Processes, data: Path, version: str) -> None:
    ours = Single(processes, data)
    etcd = Source(processes, ours.data, version=version)
    etcd.start()
    with closing(Connection(etcd.endpoints)) as full:
        full.call("Put", key=b"first")
        full.call("Alarm", action=RAISE, memberID=1, alarm=NOSPACE)
        with suppress(Refused):
            full.call("Txn", success=[nested(put(b"nested"))])
    etcd.end()
    (ours.volume / "member/snap/db").unlink()
    ours.refuses("some releases", "--salvage")
    shutil.rmtree(data)


def once(processes: Processes, data: Path, version: str, requests: Requests, calls: int) -> None:
    ours = Single(processes, data / "volume")
    etcd = Source(processes, ours.data, version=version)
    database = ours.volume / "member/snap/db"
    etcd.flags.append("--bcrypt-cost=4")
    etcd.start()
    add_users(etcd.endpoints)
    requests.session(etcd.endpoints, 100, is_disputed=True)
    etcd.end()
    earlier = database.read_bytes()
    etcd.start()
    requests.session(etcd.endpoints, calls, is_disputed=False)
    owed = contents(etcd.endpoints)
    etcd.end(SIGKILL)
    database.write_bytes(earlier)

    take_over(ours)
    expect("Quorate", contents(ours.endpoints), owed)
    with closing(Connection(ours.endpoints)) as frozen:
        frozen.call("Alarm", action=RAISE, memberID=1, alarm=CORRUPT)
    file = save(ours.endpoints, data / "snapshot", etcd.programs)
    ours.stop()
    tool(etcd.programs / ("etcdctl" if version == "3.4" else "etcdutl"), "snapshot", "status", file)
    etcd.restore(file)
    expect("the restored etcd", contents(etcd.endpoints, ahead=1), owed)

    etcd.ctl("put", "without", "an alarm")
    requests.session(etcd.endpoints, calls // 2, is_disputed=True)
    owed = contents(etcd.endpoints)
    etcd.end()
    take_over(ours)
    expect("Quorate after the restored etcd", contents(ours.endpoints), owed)
    ours.stop()
    shutil.rmtree(data)


@pytest.mark.defaults(seeds=range(1, 11), calls=1000)
def test_the_log_of_etcd_is_replayed_exactly(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found["requests"] = done = Counter[str]()
    for version in PROGRAMS:
        without_evidence(processes, work / "round", version)
    for seed in options.seeds:
        for version, programs in PROGRAMS.items():
            name = f"etcd {etcd_version(programs)}"
            note(f"{name}, seed {seed}")
            try:
                requests = Requests(seed, done)
                once(processes, work / "round", version, requests, options.calls)
            except Failed as error:
                raise Failed(f"{name}, --seeds {seed}: {error}") from error
    require(done["Txn"] and done["Txn refused"], "transactions were all taken, or all refused")
