"""One etcd and a group of three that hold the same keys, and a call to both.

etcd is alone because its members can disagree: a transaction that one refuses for the revision of a
range is applied by the others, which leave ranges out.
"""

import random
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from compare import known, newest
from compare.known import Known
from compare.report import Report
from harness.checks import Failed
from harness.groups import MEMBERS, Etcd, Quorate
from harness.processes import Processes
from harness.waiting import wait_for
from reference import NEWEST, VERSION
from stores import ETCD, answers
from wire import Connection, Message, Refused, Status, decode, request

ETCD_PORT = 2479
EVERYTHING = {"key": b"\0", "range_end": b"\0"}
# A member answers these, or fills in their header, from as far as it has come.
LOCAL = ("HashKV", "LeaseLeases", "LeaseTimeToLive", "LeaseKeepAlive", "Alarm")
Tamper = Callable[[Message], Message]


class Diverged(Exception):
    """After the difference that was just recorded, all later ones would only follow from it."""


def ask(connection: Connection, method: str, body: bytes) -> Message:
    """The answer, or the `Status` of an error."""
    try:
        return decode(method, connection.raw(method, body))
    except Refused as refused:
        return refused.status


def anonymous(answer: Message) -> Message:
    """Ids and terms are each group's own; what counts is that they are there."""
    if answer.HasField("header"):
        for name in ("cluster_id", "member_id", "raft_term"):
            setattr(answer.header, name, min(getattr(answer.header, name), 1))
    return answer


def comparable(method: str, answer: Message) -> Message:
    """Sorts what etcd lists in no particular order."""
    if isinstance(answer, Status):
        return answer
    match method:
        case "LeaseLeases":
            answer.leases.sort(key=lambda it: it.ID)
        case "LeaseTimeToLive":
            answer.keys.sort()
        case "Alarm":
            answer.alarms.sort(key=lambda it: (it.alarm, it.memberID))
        case "HashKV":
            # The hash is one of the store's own format, and etcd 3.5 has no further fields.
            answer = type(answer)(header=answer.header, compact_revision=answer.compact_revision)
    return anonymous(answer)


def is_local(method: str, asked: Message) -> bool:
    if method == "Txn":
        return all(step.request_range.serializable for step in (*asked.success, *asked.failure))
    return method in LOCAL or (method == "Range" and asked.serializable)


class Pair:
    def __init__(self, report: Report, group: Quorate) -> None:
        self.report, self.dice = report, random.Random(report.place)
        self.etcd = Connection(f"127.0.0.1:{ETCD_PORT}")
        self.members = [Connection(group.endpoint(member)) for member in MEMBERS]
        self.revision, self.compactions = 1, [-1]
        self.slowest = 0.0  # of all calls: how far apart the two may have begun a lease's time
        self.tamper: Tamper = lambda message: message  # sees all to and from Quorate

    def both(self, method: str, **fields: object) -> tuple[Message, Message]:
        """What etcd says, and what any one member says."""
        self.report.calls += 1
        asked, member = request(method, **fields), self.dice.choice(self.members)
        if is_local(method, asked):
            member.revision()
        begin = time.monotonic()
        ours = self.tamper(ask(member, method, self.tamper(asked).SerializeToString()))
        if not isinstance(ours, Status):  # an error may quote the size of the request
            self.report.known[Known.SORT_WITHOUT_ORDER] += known.spell_out_order(method, asked)
        if method == "LeaseGrant" and not asked.ID and not isinstance(ours, Status):
            asked.ID = ours.ID  # or each would choose another
        theirs = ask(self.etcd, method, asked.SerializeToString())
        if VERSION == NEWEST:
            while name := newest.rephrase(self.etcd, method, asked, theirs, ours):
                self.report.known[name] += 1
                theirs = ask(self.etcd, method, asked.SerializeToString())
            for read in known.answered(method, asked, ours):
                self.report.known[Known.LEASE_OF_KEYS] += newest.drop_leases(*read)
        self.slowest = max(self.slowest, time.monotonic() - begin)
        self.learn(method, asked, theirs)
        if known.refuses_nested_reads(method, asked, theirs) and ours != theirs:
            self.report.known[Known.NESTED_READS] += 1
            theirs = ours  # the fixed case `alarms` checks such an answer
        return comparable(method, theirs), comparable(method, ours)

    def learn(self, method: str, asked: Message, theirs: Message) -> None:
        if isinstance(theirs, Status):
            self.report.provoked[theirs.text.partition(" (")[0]] += 1
            return
        filled = (f"{method}.{it.name}" for it, _ in theirs.ListFields() if it.name != "header")
        self.report.provoked.update([method, *filled])
        for read in known.answered(method, asked, theirs):
            self.report.known[Known.TIES] += known.order_ties(*read)
        self.revision = max(self.revision, theirs.header.revision)
        if method == "Compact":
            self.compactions.append(asked.revision)

    def call(self, method: str, **fields: object) -> Message:
        """Compares the answers, and returns etcd's."""
        theirs, ours = self.both(method, **fields)
        if method == "LeaseTimeToLive":
            left = [getattr(it, "TTL", 0) for it in (theirs, ours)]
            if min(left) > 0 and max(left) - min(left) <= 1 + 2 * self.slowest:
                ours.TTL = theirs.TTL
        if not self.report.same(method, fields, theirs, ours):
            held = [it.call("Range", **EVERYTHING) for it in (self.etcd, self.members[0])]
            if anonymous(held[0]) != anonymous(held[1]):
                raise Diverged
        return theirs

    def taken(
        self, name: Known, refusal: str, expected: Message, method: str, **fields: object
    ) -> None:
        """A call that changes nothing, which etcd refuses and Quorate answers as `expected`."""
        theirs, ours = self.both(method, **fields)
        if isinstance(theirs, Status) and refusal in theirs.text:
            self.report.known[name] += 1
            theirs = expected
        self.report.same(f"{method} ({name})", fields, theirs, ours)

    def audit(self) -> None:
        """Every member holds what etcd holds, and all have one hash."""
        theirs = anonymous(self.etcd.call("Range", **EVERYTHING))
        for member in self.members:
            ours = anonymous(member.call("Range", **EVERYTHING))
            self.report.same("all keys", EVERYTHING, theirs, ours)
        said = [ask(member, "HashKV", b"") for member in self.members]
        if len(hashes := {getattr(it, "hash", None) for it in said}) > 1:
            self.report.differs("the hashes of the members", str(hashes))


@contextmanager
def fresh(processes: Processes, data: Path, report: Report) -> Iterator[Pair]:
    """Empty stores. What ends the block early is recorded in the report."""
    folder = data / "stores"
    # With etcd's default timers, on which the shortest lease depends.
    etcd = Etcd(processes, folder / "etcd")
    etcd.numbers, etcd.port, etcd.programs = (1,), ETCD_PORT, ETCD.parent
    etcd.start_member(1)
    group = Quorate(processes, folder / "quorate", False)
    for member in MEMBERS:
        group.start_member(member)
    group.found()
    pair = Pair(report, group)
    for connection in (pair.etcd, *pair.members):
        wait_for("the stores to answer", 60, partial(answers, connection))
    try:
        yield pair
        pair.audit()
    except Diverged:
        pass
    except Failed as error:
        report.differs(str(error), "could not go on")
    for process in (etcd.members[1], *group.members.values()):
        if not process.running():
            report.differs(f"{process.name} ended", process.tail())
        process.kill()
    for connection in (pair.etcd, *pair.members):
        connection.close()
    shutil.rmtree(folder)
