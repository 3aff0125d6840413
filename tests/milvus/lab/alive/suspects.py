"""Living processes of every role show signs of death, and must keep their leases."""

import signal
import time
from contextlib import ExitStack
from functools import partial

from harness.checks import Failed, require
from harness.etcd_client import rpc
from harness.other_host import Host
from harness.waiting import wait_for
from lab.alive.cluster import Cluster
from lab.alive.fleet import ONE_OF_EACH, TTL, Session, ports
from lab.alive.judge import Judge
from lab.alive.revoking import RevokingAll
from lab.internal import SESSIONS

VERDICT = 3  # seconds that a wrong verdict is given to fall; the control shows that they suffice
# Most twins register only while the active coordinators answer, so those have their own turn.
WHO = {
    "all": [*ONE_OF_EACH, "coordinators-2"],
    "coordinators": ONE_OF_EACH[:1],
    "others": [*ONE_OF_EACH[1:], "coordinators-2"],
}
# Who undergoes which faults. They begin in this order, and last until the end of the case.
CASES = [
    "all: firewall balancer",
    "all: firewall stop resets balancer",
    "others: stop balancer namesakes",
    "coordinators: stop restart namesakes",
    "coordinators: firewall election renewals stop balancer namesakes",
    "all: stop",
    "all: firewall resets",
    "all: balancer",
    "all: election handover restart",
    "all: firewall stop balancer",
    "all: firewall stop election",
    "all: firewall stop restart",
    "coordinators: twins balancer",
    "coordinators: namesakes firewall balancer",
    "coordinators: stop balancer twins",
    "coordinators: stop balancer namesakes",
    "coordinators: stop twins restart",
    "coordinators: stop namesakes restart",
    "coordinators: stop balancer restart namesakes",
    "others: twins balancer",
    "others: namesakes firewall balancer",
    "others: stop balancer twins",
    "others: stop restart namesakes",
]


class Suspects:
    """For a cluster in which no process has died yet."""

    def __init__(self, cluster: Cluster, group: RevokingAll) -> None:
        self.group, self.wall, self.ways = group, cluster.wall, cluster.ways.values()
        self.fleet = fleet = cluster.fleet
        self.living = dict(cluster.known)
        servers = [*group.endpoints.split(","), fleet.milvus.settings["KAFKA_BROKERLIST"]]
        shared = {int(it.rpartition(":")[2]) for it in servers}
        coordinators = set(ports("coordinators-1").values())
        self.hosts = {"coordinators": Host(shared), "others": Host(shared | coordinators)}
        self.who, self.undo, self.doubled = "all", ExitStack(), set[str]()

    def sessions(self) -> list[Session]:
        return [it for name in WHO[self.who] for it in self.living[name]]

    def stop(self) -> None:
        for name in WHO[self.who]:
            self.fleet.milvus.signal(name, signal.SIGSTOP)
            self.undo.callback(self.fleet.milvus.signal, name, signal.SIGCONT)

    def firewall(self) -> None:
        self.undo.enter_context(self.wall.refusing(list({it.port for it in self.sessions()})))

    def resets(self) -> None:
        """As a firewall does that also rejects the packets of open connections."""
        self.wall.cut(*(it.port for it in self.sessions()))

    def balancer(self) -> None:
        for way in self.ways:
            way.cut()
        time.sleep(VERDICT)
        for way in self.ways:
            way.targets = self.group.endpoints

    def election(self) -> None:
        member = self.group.kill_leader()
        self.group.start_member(member)
        self.group.caught_up(member)

    def handover(self) -> None:
        member = wait_for("a leader", 10, self.group.leader)
        self.group.terminate(member)
        self.group.start_member(member)
        self.group.caught_up(member)

    def restart(self) -> None:
        self.group.stop()
        self.group.start()

    def twins(self, host: str = "elsewhere") -> None:
        """On another host, processes of the same roles announce the same addresses."""
        twins = {f"{name}-twin": self.living[name] for name in WHO[self.who]}
        for twin in twins:
            self.fleet.launch(twin, *self.hosts[self.who].wrapper(host))
        for twin, originals in twins.items():
            self.living[twin] = wait_for(twin, TTL, partial(self.fleet.sessions, twin))
            wanted = {(it.role, host, it.address) for it in originals}
            announced = {(it.role, it.host, it.address) for it in self.living[twin]}
            require(announced <= wanted, f"{twin} announces {announced}, not {wanted}")

    def namesakes(self) -> None:
        """Twins that have the same host name too."""
        self.twins(self.sessions()[0].host)

    def end_twins(self) -> None:
        """Their leases are revoked by hand only to save time."""
        for twin in self.living.keys() - self.fleet.names:
            self.fleet.milvus.kill(twin)
            del self.living[twin]
            for it in self.fleet.sessions(twin):
                self.doubled.add(it.role)
                self.fleet.revoke(it.lease)

    def left(self) -> dict[Session, int]:
        """The seconds of each lease. Fails if one is gone."""
        found = {it: self.fleet.left(it.lease) for own in self.living.values() for it in own}
        if lost := [it.key for it, seconds in found.items() if seconds < 0]:
            why = self.group.order("milvus", "processes", "--ended")
            raise Failed(f"{lost} live, and have lost their leases:\n{why}")
        return found

    def renewals(self) -> None:
        last = self.left()
        waiting = set(last)
        until = time.monotonic() + TTL
        while waiting:
            require(time.monotonic() < until, f"not renewed: {waiting}")
            time.sleep(0.5)
            before, last = last, self.left()
            waiting -= {it for it in last if last[it] > before[it]}

    def tempt(self) -> None:
        """Takes a server id, as a process does that starts. While nobody could take over, every
        lease is kept, whatever the signs."""
        keys, key = self.fleet.client.keys, f"{SESSIONS}id".encode()
        counter = keys.Range(rpc.RangeRequest(key=key), timeout=30, wait_for_ready=True).kvs[0]
        keys.Put(rpc.PutRequest(key=key, value=b"%d" % (int(counter.value) + 1)), timeout=30)

    def undergo(self, case: str, judge: Judge) -> None:
        self.who, _, faults = case.partition(": ")
        self.group.await_connections({it.port for it in self.sessions()})
        judge.blame(case, self.sessions())
        self.tempt()
        with self.undo:
            for fault in faults.split():
                getattr(self, fault)()
            time.sleep(VERDICT)
            self.left()
            self.end_twins()
        judge.is_repaired = True
        self.renewals()
        self.fleet.milvus.check()
        self.group.check()
        judge.served()

    def control(self, name: str) -> float:
        """Kills it. Returns how many seconds its leases lasted."""
        self.tempt()
        leases, begin = {it.lease for it in self.fleet.sessions(name)}, time.monotonic()
        self.fleet.milvus.kill(name)
        wait_for(f"{name} to lose its leases", VERDICT, lambda: not leases & self.fleet.leases())
        return round(time.monotonic() - begin, 2)
