"""The faults. Each gets a new group and its leader, and returns seconds."""

import random
import time
from contextlib import closing, suppress

from harness.checks import require
from harness.hosted_groups import HostedEtcd, HostedQuorate
from harness.links import between
from harness.waiting import wait_for
from stores import status, term
from wire import Connection, Refused
from writer import Writer

Store = HostedEtcd | HostedQuorate
REST_S = 2
VALUES, VALUE_BYTES, KBIT = 100, 200_000, 8000


def others(group: Store, leader: int) -> list[int]:
    return [member for member in group.members if member != leader]


def put_at(group: Store, member: int) -> float:
    with closing(Connection(group.endpoint(member), 10)) as connection:
        begin = time.monotonic()
        connection.call("Put", key=b"probe")
        return time.monotonic() - begin


def failover(group: Store, leader: int, within_s: float) -> float:
    """From now until a follower acknowledges a put."""
    begin, followers = time.monotonic(), others(group, leader)
    with closing(Writer(group, followers, "Put", key=b"probe")) as writer:
        end = wait_for("a write", within_s, lambda: writer.first_after(begin))

    def one_leads() -> bool:
        return any(it.leader == it.header.member_id for it in (status(group, n) for n in followers))

    # Or the fault did not bite.
    wait_for("a former follower to lead", 10, one_leads)
    return end - begin


def delay(round_trip_s: float, group: Store, leader: int) -> float:
    """The slowest of one put at each member. Steady writes would stand in for heartbeats."""
    before, times = term(group), []
    with group.network.shaped(between(group.numbers, group.numbers), round_trip_s / 2):
        for member in (leader, *others(group, leader)):
            time.sleep(REST_S)
            times.append(put_at(group, member))
        require((after := term(group)) == before, f"the term rose from {before} to {after}")
    require(min(times) >= round_trip_s, "a put took less than a round trip")
    return max(times)


def minority(group: Store, leader: int) -> float:
    """Three followers reach each other, and the leader reaches one of them."""
    followers = others(group, leader)
    random.shuffle(followers)
    for member in followers[3:]:
        group.kill(member)
    with group.network.cut(between([leader], followers[:2])):
        return failover(group, leader, 20)


def hung_disk(group: Store, leader: int) -> float:
    before = status(group, leader).raftTerm
    with group.network.cut(between([leader], [random.choice(others(group, leader))])):
        time.sleep(REST_S)  # the longest election timeout of either store
        put_at(group, leader)
        require(status(group, leader).raftTerm == before, "one cut link caused an election")
        group.disks[leader].working.clear()
        return failover(group, leader, 20)


def thin_link(by_snapshot: bool, group: Store, leader: int) -> float:
    """From the start of a follower until it has applied all that it missed."""
    follower = others(group, leader)[0]
    group.kill(follower)
    with closing(Connection(group.endpoint(leader))) as connection:
        for number in range(VALUES):
            connection.call("Put", key=b"%d" % number, value=random.randbytes(VALUE_BYTES))
        revision = connection.revision()
    if by_snapshot and isinstance(group, HostedQuorate):
        group.outgrow_log(leader)
    links = [(member, follower) for member in group.members]
    connection = Connection(group.endpoint(follower), 1)

    def has_caught_up() -> bool:
        group.check()
        try:
            answer = connection.call("Range", key=b"probe", serializable=True)
        except Refused:
            return False
        return bool(answer.header.revision >= revision)

    with group.network.shaped(links, kbit=KBIT), closing(connection):
        begin = time.monotonic()
        group.start_member(follower)
        wait_for("the follower to catch up", 90, has_caught_up)
        seconds = time.monotonic() - begin
    require(seconds >= VALUES * VALUE_BYTES * 8 / (KBIT * 1000), "faster than the link allows")
    if by_snapshot:
        wait_for("a snapshot to be counted", 5, lambda: group.snapshots_installed(follower))
    else:
        require(not group.snapshots_installed(follower), "it got a snapshot instead of the log")
    return seconds


def slow_disks(group: Store, leader: int) -> float:
    for member in others(group, leader):
        group.disks[member].sync_s = 1
    group.kill(leader)
    seconds = failover(group, leader, 40)
    require(seconds >= 2, "a vote and a put took less than two syncs")
    return seconds


def steady_slow_disks(group: Store, leader: int) -> float:
    """The slowest put. Whatever the leader does about waiting entries must not cost it syncs."""
    for member in group.members:
        group.disks[member].sync_s = 1.7
    return max(put_at(group, leader) for _ in range(6))


def small_packets(group: Store, leader: int) -> float:
    """No member would do better than the leader. From the end of the fault until a put."""
    before = term(group)
    with group.network.shaped(between(group.numbers, group.numbers), mtu=1200):
        with closing(Connection(group.endpoint(leader), 10)) as connection, suppress(Refused):
            connection.call("Put", key=b"large", value=random.randbytes(3000))
            require(False, "a large packet got through")
        require((after := term(group)) == before, f"the term rose from {before} to {after}")
    begin = time.monotonic()
    with closing(Writer(group, [leader], "Put", key=b"probe")) as writer:
        return wait_for("a write", 20, lambda: writer.first_after(begin)) - begin
