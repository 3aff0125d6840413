"""The calls of one seed: which kind comes next, and what must be settled before it."""

from collections.abc import Callable

from compare.draw import Draw, rewrites
from compare.pair import Pair
from compare.watches import Watches
from reference import PACKAGED, VERSION
from wire import Status

Weights = dict[Callable[[], object], float]
ROUND = 400  # calls between two alarms, and the life of a stream


class Walk:
    def __init__(self, pair: Pair, seed: int) -> None:
        self.pair, self.draw = pair, Draw(pair, seed)
        self.streams = list[Watches]()
        self.rewritten = set[int]()  # revisions that may have changed one key twice
        self.alarm = ""
        draw, call = self.draw, pair.call
        self.unary: Weights = {
            lambda: call("Range", **draw.read()): 22,
            lambda: call("Put", **draw.put()): 24,
            lambda: call("DeleteRange", **draw.delete()): 5,
            lambda: call("LeaseKeepAlive", ID=draw.lease()): 2,
            lambda: call("LeaseTimeToLive", ID=draw.lease(), keys=draw.chance(70)): 3,
            lambda: call("LeaseLeases"): 1,
            self.txn: 28,
            self.grant: 3,
            self.revoke: 2,
            self.hash: 1.5,
            self.compact: 1,
        }

    def run(self, calls: int) -> None:
        report, alarms = self.pair.report, ["NOSPACE", "CORRUPT"]
        while report.calls < calls:
            self.watched(min(ROUND, calls - report.calls))
            self.alarmed(alarms[0])
            alarms.reverse()

    def play(self, weights: Weights, calls: int) -> None:
        end = self.pair.report.calls + calls
        while self.pair.report.calls < end:
            self.draw.dice.choices(list(weights), list(weights.values()))[0]()

    def watched(self, calls: int) -> None:
        self.streams = [Watches(self.pair), Watches(self.pair)]
        self.play(self.unary | {self.watch: 4, self.cancel: 1.5}, calls)
        while self.streams:
            stream = self.streams.pop()
            stream.settle()
            stream.close()

    def alarmed(self, alarm: str) -> None:
        """One type at a time: of two, etcd obeys whichever was raised or cleared last."""
        self.alarm, call = alarm, self.pair.call
        members = [self.draw.one_of(0, 1, 2, 77) for _ in range(2)]
        for action in ("ACTIVATE", "DEACTIVATE"):
            for member in members:
                call("Alarm", action=action, memberID=member, alarm=alarm)
                call("Alarm", action="GET", alarm=self.draw.dice.randrange(3))
                self.play(self.unary, 6)
        self.alarm = ""

    def txn(self) -> None:
        # The NOSPACE alarm of etcd 3.5.16 does not look into nested transactions.
        is_flat = self.alarm and VERSION == PACKAGED
        fields = self.draw.txn(depth=0 if is_flat else 3)
        self.pair.call("Txn", **fields)
        if rewrites(fields):
            self.rewritten.add(self.pair.revision)

    def grant(self) -> None:
        fields = self.draw.grant()
        granted = self.pair.call("LeaseGrant", **fields)
        if isinstance(granted, Status):
            return
        if fields["ID"]:
            self.draw.leases.append(granted.ID)
        else:
            # In later compares, an id that the store chose would make the seed unrepeatable.
            self.pair.call("LeaseRevoke", ID=granted.ID)

    def revoke(self) -> None:
        lease = self.draw.lease()
        if not isinstance(self.pair.call("LeaseRevoke", ID=lease), Status):
            self.draw.leases.remove(lease)

    def hash(self) -> None:
        # For the revision of a compaction etcd has an old answer, once that has finished.
        revision = self.draw.one_of(0, self.draw.revision(), self.draw.revision())
        if revision not in self.pair.compactions[1:]:
            self.pair.call("HashKV", revision=revision)

    def compact(self) -> None:
        for stream in self.streams:
            stream.settle()  # or it is a race whether a watch is overtaken
        revision, physical = self.draw.revision(), self.draw.chance(30)
        # Of two changes to one key at the compacted revision etcd loses one, and may crash.
        if revision not in self.rewritten:
            self.pair.call("Compact", revision=revision, physical=physical)

    def watch(self) -> None:
        fields = self.draw.watch()
        self.draw.one_of(*self.streams).create(fields)

    def cancel(self) -> None:
        stream = self.draw.one_of(*self.streams)
        stream.cancel(self.draw.one_of(*stream.open, self.draw.dice.randint(-1, 9)))
