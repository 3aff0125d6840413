"""Ends and stops processes while all rows are counted. A client sees every row or an error."""

import json
import random
import signal
import time
from collections import Counter
from pathlib import Path

from pymilvus import Collection

from harness.checks import Failed
from harness.etcd_client import Client, rpc
from harness.groups import Group
from harness.speed import IS_JUDGED
from harness.tls import Secured
from harness.waiting import wait_for
from lab import story
from lab.alive.fleet import Session, query_node, sessions
from lab.alive.judge import Judge
from lab.meter import Meter, Wrong
from lab.milvus import FIRST_QUERY_NODE, Separate

# Seconds until all rows are there again, and the longest time without a right answer.
NODE_KILLED, NODE_STOPPED, ALL_STOPPED, LEADER_KILLED = 3.0, 20.0, 60.0, 1.0
# With so many seconds more, waiting for the lease of a killed node still fails.
BUSY_MACHINE = 15.0


class Faults:
    """A loaded collection, and what happens to it; `found` has the figures."""

    def __init__(
        self, group: Group, milvus: Separate, data: Path, found: dict[str, object]
    ) -> None:
        self.group, self.milvus, self.data, self.found = group, milvus, data, found
        self.client = Client(group.endpoints, group.identity)
        self.broken, self.judge = list[str](), Judge(group, found)
        self.written = dict[bytes, bytes]()
        story.connect()
        self.collection: Collection = story.filled()

    def counted(self, timeout: int) -> None:
        found = story.count(self.collection, timeout)
        if found != story.ROWS:
            raise Wrong(f"{found} rows, not {story.ROWS}")

    def searched(self, timeout: int) -> None:
        row = random.randrange(story.ROWS)
        found = story.nearest(self.collection, row, timeout)
        if found[:1] != [row] or len(found) != 5:
            raise Wrong(f"nearest to row {row} are {found}")

    def put(self, timeout: int) -> None:
        key, value = b"lab/" + random.randbytes(8).hex().encode(), str(time.time()).encode()
        self.client.keys.Put(rpc.PutRequest(key=key, value=value), timeout=timeout)
        self.written[key] = value

    def limited(self, what: str, seconds: list[float], allowed: float) -> None:
        """Notes how long it took each time, and whether that was too long."""
        self.found[f"seconds {what}"] = seconds
        allowed += 0 if IS_JUDGED else BUSY_MACHINE
        if max(seconds) > allowed:
            self.broken.append(f"{max(seconds)} s {what}; allowed are {allowed:.0f}")

    def busiest(self) -> int:
        """The query node that leads most shards, by its number."""
        leaders = Counter[int]()
        for replica in self.collection.get_replicas().groups:
            leaders.update(shard.shard_leader for shard in replica.shards)
        session = f"by-dev/meta/session/querynode-{leaders.most_common(1)[0][0]}"
        (value,) = self.client.prefix(session.encode()).values()
        port = int(json.loads(value)["Address"].rpartition(":")[2])
        return (port - FIRST_QUERY_NODE) // 100 + 1

    def victim(self, fault: str) -> int:
        node = self.busiest()
        self.judge.blame(f"{fault} of a query node", query_node(self.client, node))
        return node

    def node(self, times: int, meters: list[Meter]) -> None:
        """kill -9 of the query node that leads most shards, which is then started again."""
        whole = list[float]()
        for _ in range(times):
            victim, begin = self.victim("kill"), time.monotonic()
            self.milvus.kill(f"querynode-{victim}")
            settle(meters, begin)
            whole.append(max(meter.whole_after(begin) for meter in meters))
            self.milvus.start_query_node(victim)
            self.milvus.healthy(f"querynode-{victim}", 19100 + victim)
            settle(meters, time.monotonic())
        self.limited("until all rows were there after a killed query node", whole, NODE_KILLED)

    def stop(self, times: int, meters: list[Meter]) -> None:
        """SIGSTOP: the node is there, and does not answer."""
        whole = list[float]()
        for _ in range(times):
            name, begin = f"querynode-{self.victim('stop')}", time.monotonic()
            self.milvus.signal(name, signal.SIGSTOP)
            settle(meters, begin)
            whole.append(max(meter.whole_after(begin) for meter in meters))
            self.milvus.signal(name, signal.SIGCONT)
            settle(meters, time.monotonic())
        self.limited("until all rows were there after a stopped query node", whole, NODE_STOPPED)

    def renewal(self, times: int, meters: list[Meter]) -> None:
        """The members get a new key and certificate. Not one call may fail."""
        if not isinstance(self.group, Secured):
            raise Failed("`renewal` needs --tls")
        begin = time.monotonic()
        for _ in range(times):
            self.group.renew()
            settle(meters, time.monotonic())
        for meter in meters:
            if errors := [it.error for it in list(meter.answers) if it.error and it.begin > begin]:
                self.broken.append(f"{meter.name} failed during a renewal: {errors[0]}")

    def leader(self, times: int, meters: list[Meter]) -> None:
        """kill -9 of the member that leads, while keys are written all the time."""
        with Meter("put", 0.01, 200, self.put) as put:
            meters.append(put)
            settle(meters, time.monotonic())
            gaps: dict[str, list[float]] = {meter.name: [] for meter in meters}
            for _ in range(times):
                self.judge.blame("kill of the leader")
                begin = time.monotonic()
                killed = self.group.kill_leader()
                settle(meters, begin)
                for meter in meters:
                    gaps[meter.name].append(meter.gap(begin))
                self.group.start_member(killed)
                self.group.caught_up(killed)
        for name, seconds in gaps.items():
            self.limited(f"without a {name} after a killed leader", seconds, LEADER_KILLED)
        there = self.client.prefix(b"lab/")
        lost = [key for key, value in self.written.items() if there.get(key) != value]
        if lost:
            raise Failed(f"{len(lost)} acknowledged keys are lost, such as {lost[0]!r}")

    def coordinators(self, times: int, meters: list[Meter]) -> None:
        """kill -9 of all three members at once; Milvus goes on running."""
        self.restart("the coordinators", times, meters, [self.group])

    def database(self, times: int, meters: list[Meter]) -> None:
        """Every process of Milvus ends and starts again; the members go on running."""
        self.restart("Milvus", times, meters, [self.milvus])

    def all(self, times: int, meters: list[Meter]) -> None:
        """Every process ends, and starts again with what is on its disk."""
        self.restart("everything", times, meters, [self.group, self.milvus])

    def restart(
        self, what: str, times: int, meters: list[Meter], parts: list[Group | Separate]
    ) -> None:
        """These parts end in the opposite order of their start."""
        whole = list[float]()
        for _ in range(times):
            dead = sessions(self.client) if self.milvus in parts else []
            self.judge.blame(f"restart of {what}", dead)
            begin = time.monotonic()
            for part in reversed(parts):
                part.stop()
            for part in parts:
                part.start()
            self.await_end(dead)
            settle(meters, time.monotonic())
            whole.append(max(meter.whole_after(begin) for meter in meters))
        self.limited(f"until all rows were there after a stop of {what}", whole, ALL_STOPPED)

    def await_end(self, dead: list[Session]) -> None:
        leases = {it.lease for it in dead if it.role != "querycoord"}  # that may be Quorate

        def are_gone() -> bool:
            return leases.isdisjoint(it.lease for it in sessions(self.client))

        wait_for("the old sessions to end", 120, are_gone)
        self.judge.is_repaired = True

    def note(self, fault: str, meters: list[Meter]) -> None:
        for meter in meters:
            meter.write(self.data / f"{fault}-{meter.name}.jsonl")
            self.found[f"{fault}: {meter.name}"] = meter.summary()
            if meter.wrong:
                text = f"{len(meter.wrong)} wrong answers of {meter.name}: {meter.wrong[0]}"
                self.broken.append(text)

    def run(self, names: list[str], times: int) -> None:
        """These faults, one after the other."""
        for name in names:
            self.judge.served()
            calls = {"count": self.counted, "search": self.searched}
            meters = [Meter(what, 0.1, 8, call) for what, call in calls.items()]
            try:
                with meters[0], meters[1]:
                    settle(meters, time.monotonic())
                    getattr(self, name)(times, meters)
            finally:
                self.note(name, meters)
        if self.broken:
            raise Failed("; ".join(self.broken))


def settle(meters: list[Meter], since: float) -> None:
    for meter in meters:
        meter.settle(since, 120)
