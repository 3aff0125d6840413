"""The take-over replays etcd's log to what etcd served, and etcd restores our snapshot of that.

etcd gets drawn requests, many of which it refuses, and is killed. Its database is then replaced by
an earlier copy, so that all those requests are only in the log.
"""

import argparse
import shutil
from collections import Counter
from contextlib import closing
from pathlib import Path
from signal import SIGKILL

from compare.draw import Draw
from lab.moving.servers import PROGRAMS, Single, Source, save, tool
from lab.processes import Failed, Processes, require
from moving.judge import EVERYTHING, leases
from reference import PACKAGED, VERSION
from stores import etcd_version, note
from wire import Connection, Fields, Refused

NOSPACE, CORRUPT = 1, 2
RAISE, DISARM = 1, 2


class Requests:
    def __init__(self, seed: int, done: Counter[str], version: str) -> None:
        # Later releases refuse nested puts under NOSPACE, and the take-over replays them as the
        # earlier ones did: a limit that docs/standalone.md states.
        self.depth_when_full = 2 if version == "3.4" or VERSION == PACKAGED else 0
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

    def session(self, endpoint: str, count: int) -> None:
        with closing(Connection(endpoint)) as etcd:
            for alarm in (NOSPACE, CORRUPT):
                etcd.call("Alarm", action=RAISE, memberID=1, alarm=alarm)
                self.send(etcd, count // 10, self.depth_when_full if alarm == NOSPACE else 2)
                etcd.call("Alarm", action=DISARM, memberID=1, alarm=alarm)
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


def once(processes: Processes, data: Path, version: str, requests: Requests, calls: int) -> None:
    ours = Single(processes, data / "volume")
    etcd = Source(processes, ours.data, version=version)
    database = ours.volume / "member/snap/db"
    etcd.start()
    requests.session(etcd.endpoints, 100)
    etcd.end()
    earlier = database.read_bytes()
    etcd.start()
    requests.session(etcd.endpoints, calls)
    owed = contents(etcd.endpoints)
    etcd.end(SIGKILL)
    database.write_bytes(earlier)

    ours.start()
    expect("Quorate", contents(ours.endpoints), owed)
    with closing(Connection(ours.endpoints)) as frozen:
        frozen.call("Alarm", action=RAISE, memberID=1, alarm=CORRUPT)
    file = save(ours.endpoints, data / "snapshot", etcd.programs)
    ours.stop()
    tool(etcd.programs / ("etcdctl" if version == "3.4" else "etcdutl"), "snapshot", "status", file)
    etcd.restore(file)
    expect("the restored etcd", contents(etcd.endpoints, ahead=1), owed)

    etcd.ctl("put", "without", "an alarm")
    owed = contents(etcd.endpoints)
    etcd.end()
    ours.start()
    expect("Quorate after the restored etcd", contents(ours.endpoints), owed)
    ours.stop()
    shutil.rmtree(data)


def run(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    found["requests"] = done = Counter[str]()
    for seed in options.seeds:
        for version, programs in PROGRAMS.items():
            name = f"etcd {etcd_version(programs)}"
            note(f"{name}, seed {seed}")
            try:
                requests = Requests(seed, done, version)
                once(processes, data / "round", version, requests, options.calls)
            except Failed as error:
                raise Failed(f"{name}, --seeds {seed}: {error}") from error
    require(done["Txn"] and done["Txn refused"], "transactions were all taken, or all refused")
