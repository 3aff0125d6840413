"""A stream of watches at etcd and one at a member, which are asked the same.

Silence is never judged by a clock: something that must be answered is sent after it.
"""

import time
from collections import defaultdict
from collections.abc import Callable

from compare.pair import Diverged, Pair, Tamper, anonymous
from harness.checks import Failed
from wire import Connection, Fields, Message, Stream

EMPTY_RANGE = {"key": b"z", "range_end": b"a"}  # always refused, and in its turn
TICK = b"tick"
FRAGMENT_BYTES = 2 << 20


class Side:
    """Sorts what one stream says. How revisions are batched depends on timing, so events are
    kept as one list for each watch, and each batch is checked by itself."""

    def __init__(self, name: str, connection: Connection, tamper: Tamper) -> None:
        self.name, self.stream, self.tamper = name, Stream(connection, "Watch"), tamper
        self.replies, self.progress = list[Message](), list[Message]()
        self.events = defaultdict[int, list[Message]](list)
        self.complete = dict[int, int]()  # for each watch, the revision up to which all was told
        self.splittable, self.fragments = set[int](), 0

    def take(self, answer: Message) -> None:
        answer = anonymous(self.tamper(answer))
        if answer.events:
            self.check_batch(answer)
            self.events[answer.watch_id] += answer.events
        if answer.created or answer.canceled:
            self.replies.append(answer)
            self.complete.pop(answer.watch_id, None)
        elif not answer.events and answer.watch_id == -1:
            self.progress.append(answer)

    def check_batch(self, answer: Message) -> None:
        first, last = answer.events[0].kv.mod_revision, answer.events[-1].kv.mod_revision
        if first <= self.complete.get(answer.watch_id, 0):
            raise Failed(f"{self.name} splits or repeats a revision")
        if answer.header.revision < last:
            raise Failed(f"{self.name} sends events that are newer than their header")
        if answer.watch_id not in self.splittable:
            if answer.fragment:
                raise Failed(f"{self.name} sends fragments unasked")
        elif len(answer.events) > 1 and answer.ByteSize() > FRAGMENT_BYTES:
            raise Failed(f"{self.name} does not split a large answer")
        self.fragments += answer.fragment
        self.complete[answer.watch_id] = last - answer.fragment

    def until(self, reached: Callable[[Side], object]) -> None:
        while not reached(self):
            self.take(self.stream.receive())

    def create(self, fields: Fields) -> Message:
        self.stream.send(create_request=fields)
        self.until(lambda side: side.replies and side.replies[-1].created)
        created = self.replies.pop()
        self.splittable.discard(created.watch_id)
        if fields.get("fragment"):
            self.splittable.add(created.watch_id)
        return created

    def catch_up(self, revision: int) -> None:
        """etcd drops a request for progress while a watch is behind, so clients repeat it."""
        deadline = time.monotonic() + self.stream.connection.timeout
        self.stream.send(progress_request={})
        while not (self.progress and self.progress[-1].header.revision >= revision):
            if time.monotonic() > deadline:
                raise Failed(f"{self.name} reports no progress")
            if (answer := self.stream.poll(0.02)) is None:
                self.stream.send(progress_request={})
            else:
                self.take(answer)


class Watches:
    def __init__(self, pair: Pair) -> None:
        self.pair, self.member = pair, pair.dice.choice(pair.members)
        self.theirs = Side("etcd", pair.etcd, lambda answer: answer)
        self.ours = Side("Quorate", self.member, lambda answer: pair.tamper(answer))
        self.sides = (self.theirs, self.ours)
        self.open = dict[int, Fields]()
        self.created_at = dict[int, int]()

    def create(self, fields: Fields) -> None:
        report, start = self.pair.report, fields.get("start_revision", 0)
        report.calls += 1
        self.member.revision()
        theirs, ours = (side.create(fields) for side in self.sides)
        if not report.same("watch created", fields, theirs, ours):
            raise Diverged
        if theirs.canceled:
            report.provoked[theirs.cancel_reason] += 1
            report.provoked["watch.negative"] += start < 0
        elif 0 < start < self.pair.compactions[-1]:
            report.provoked["watch.compacted"] += 1
            self.until(lambda side: side.replies)
            self.compare_replies("watch compacted", fields)
            # Until then etcd reports no progress on this stream.
            self.send(cancel_request={"watch_id": theirs.watch_id})
        else:
            self.open[theirs.watch_id] = fields
            self.created_at[theirs.watch_id] = self.pair.revision

    def send(self, **fields: object) -> None:
        """A request that may go unanswered."""
        self.pair.report.calls += 1
        self.member.revision()
        for side in self.sides:
            side.stream.send(**fields)
            side.create(EMPTY_RANGE)
        self.compare_replies("watch replies", fields)

    def cancel(self, watch_id: int) -> None:
        if watch_id in self.open:
            self.settle()  # a cancel may overtake events
            del self.open[watch_id]
            self.pair.report.provoked["watch.canceled"] += 1
        self.send(cancel_request={"watch_id": watch_id})

    def until(self, reached: Callable[[Side], object]) -> None:
        for side in self.sides:
            side.until(reached)

    def settle(self) -> None:
        """Compares all events up to now. Progress that is told before one of them shows here as
        a missing event."""
        if self.open:
            # A new revision tells this progress from earlier ones, and no watch may begin later.
            latest = max(fields.get("start_revision", 0) for fields in self.open.values())
            for _ in range(max(1, latest - self.pair.revision)):
                self.pair.call("Put", key=TICK)
            self.member.revision()
            for side in self.sides:
                side.catch_up(self.pair.revision)
            self.pair.report.same("progress", self.open, *(it.progress[-1] for it in self.sides))
        self.compare_events()

    def compare_replies(self, what: str, asked: object) -> None:
        self.pair.report.same(what, asked, self.theirs.replies, self.ours.replies)
        for side in self.sides:
            side.replies.clear()

    def compare_events(self) -> None:
        report = self.pair.report
        self.compare_replies("watch replies, unasked", self.open)
        for watch_id in sorted({*self.theirs.events, *self.ours.events}):
            theirs, ours = (side.events.pop(watch_id, []) for side in self.sides)
            asked = (self.open.get(watch_id), f"compacted at {self.pair.compactions[-1]}")
            report.same("events", asked, theirs, ours)
            for event in theirs:
                report.provoked["event.DELETE" if event.type else "event.PUT"] += 1
                report.provoked["event.prev_kv"] += event.HasField("prev_kv")
                report.provoked["event.past"] += event.kv.mod_revision <= self.created_at[watch_id]

    def close(self) -> None:
        for side in self.sides:
            side.stream.close()
