"""Living query nodes show signs of death behind a firewall, and must keep their leases."""

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.checks import require
from harness.etcd_client import Client, rpc
from harness.firewall import Firewall
from harness.waiting import wait_for
from lab.alive.revoking import Revoking
from lab.internal import SESSIONS, Inside
from lab.living.scene import nodes
from lab.milvus import Separate, query_node_port

TTL, LEADERLESS, LOCKED_OUT, VERDICT = 30, 10, 3, 3  # seconds
LEADER, FOLLOWERS = 1, (2, 3)
STOPPED, KILLED = 4, 5
# The members that each query node knows. One that knows a single member cannot renew elsewhere.
MEMBERS = {1: [1], 2: [2], 3: [2, 3], STOPPED: [1, 2, 3], KILLED: [1, 2, 3]}


class Survivors:
    def __init__(self, group: Revoking, data: Path, found: dict[str, object]) -> None:
        self.group, self.found = group, found
        self.firewall = Firewall([query_node_port(node) for node in MEMBERS])
        group.start()
        self.milvus = milvus = Separate(group.processes, data / "milvus", group)
        milvus.start(query_nodes=0)
        for node, members in MEMBERS.items():
            milvus.start_query_node(node, ETCD_ENDPOINTS=",".join(map(group.endpoint, members)))
        inside, self.leases = Inside(group), dict[int, int]()
        for node in MEMBERS:
            asked = rpc.RangeRequest(key=f"{SESSIONS}querynode-{inside.registered(node)}".encode())
            self.leases[node] = inside.keys.keys.Range(asked, timeout=10).kvs[0].lease
        self.client = Client(group.endpoint(LEADER))
        self.survived = list[str]()
        found["survived"] = self.survived

    def left(self, node: int) -> int:
        """Seconds of its lease; negative once that is gone."""
        asked = rpc.LeaseTimeToLiveRequest(ID=self.leases[node])
        return int(self.client.leases.LeaseTimeToLive(asked, timeout=10, wait_for_ready=True).TTL)

    def await_renewals(self, which: list[int], after: str) -> None:
        last, waiting = dict.fromkeys(which, TTL), set(which)

        def look() -> bool:
            for node in which:
                left = self.left(node)
                require(left >= 0, f"query node {node} lost its lease after {after}")
                if left > last[node]:
                    waiting.discard(node)
                last[node] = left
            return not waiting

        wait_for(f"renewals after {after}", TTL, look)

    def survive(self, fault: str) -> None:
        self.await_renewals(nodes(self.milvus), fault)
        self.milvus.check()
        self.group.check()
        self.survived.append(fault)

    @contextmanager
    def walled(self) -> Iterator[None]:
        """A leader believes a refusal only from an address that it has reached itself."""
        living = nodes(self.milvus)

        def lead(member: int) -> None:
            before = self.firewall.visits()

            def reached() -> bool:
                now = self.firewall.visits()
                return all(now[node - 1] > before[node - 1] for node in living)

            self.group.hand_over(member)
            wait_for("the leader to connect to every query node", 10, reached)

        if wait_for("a leader", 10, self.group.leader) == LEADER:
            lead(FOLLOWERS[0])
        lead(LEADER)
        with self.firewall.refusing([query_node_port(node) for node in living]):
            yield

    def lease_after(self, node: int, number: signal.Signals) -> float:
        """How many seconds it outlasts this signal."""
        begin = time.monotonic()
        self.milvus.signal(f"querynode-{node}", number)
        wait_for(f"the lease to end after {number.name}", 2 * TTL, lambda: self.left(node) < 0)
        lasted = round(time.monotonic() - begin, 1)
        self.found[f"seconds that a lease of {TTL} lasted after {number.name}"] = lasted
        self.milvus.kill(f"querynode-{node}")
        return lasted

    def cut(self) -> None:
        """The nodes are kept out for a while, so that a wrong verdict has time to fall."""
        ports = [int(self.group.endpoint(it).partition(":")[2]) for it in self.group.numbers]
        self.client.channel.close()
        with self.firewall.refusing(ports):
            for port in ports:
                self.firewall.cut(port)
            time.sleep(LOCKED_OUT)
        self.client = Client(self.group.endpoint(LEADER))
        self.survive("connections that were cut at the members")

    def restart(self, members: tuple[int, ...], stop: Callable[[int], None], fault: str) -> None:
        for member in members:
            stop(member)
            self.group.start_member(member)
            self.group.caught_up(member)
        self.survive(fault)

    def leaderless(self) -> None:
        for member in FOLLOWERS:
            self.group.members[member].signal(signal.SIGSTOP)
        require(not self.group.writable(self.group.endpoint(LEADER)), "one member is a quorum")
        time.sleep(LEADERLESS)
        for member in FOLLOWERS:
            self.group.members[member].signal(signal.SIGCONT)
        self.group.caught_up(LEADER)
        self.survive(f"{LEADERLESS} s without a leader")

    def run(self) -> None:
        with self.walled():
            self.await_renewals([STOPPED], "the firewall went up")
            lasted = self.lease_after(STOPPED, signal.SIGSTOP)
            require(lasted > TTL - 0.5, f"a stopped node lost its lease after {lasted} s")
            self.cut()
            self.restart(FOLLOWERS, self.group.terminate, "SIGTERM of each follower")
            self.restart(FOLLOWERS, self.group.kill, "SIGKILL of each follower")
            # The control: only a leader that knew the nodes all along can pass this verdict.
            lasted = self.lease_after(KILLED, signal.SIGKILL)
            require(lasted < VERDICT, f"a killed node kept its lease for {lasted} s")
            self.leaderless()
        with self.walled():
            self.restart((LEADER,), self.group.terminate, "SIGTERM of the leader")
        with self.walled():
            self.restart((LEADER,), self.group.kill, "SIGKILL of the leader")
