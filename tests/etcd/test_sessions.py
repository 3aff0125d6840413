"""Kills and pauses members in turn, under the sessions and locks of Milvus 2.6."""

import argparse
import itertools
import random
import signal
import time
from collections import Counter
from contextlib import closing
from functools import partial
from pathlib import Path

from harness.checks import Failed
from harness.groups import Group, Quorate
from harness.processes import Processes
from harness.waiting import wait_for
from sessions import roles
from sessions.client import Client, Lease, is_outage
from stores import leader, on_each
from wire import Connection, Refused, Stream

TTLS = (10, 15, 30)  # of sessions, in one release of 2.6 or another
LOCKS = ("MixCoord", "Woodpecker")
PROVOKED = [
    *(f"{fault} of a {role}" for fault in ("kill", "pause") for role in ("leader", "follower")),
    *(f"{what} {lock}" for what in ("holders of", "waits for") for lock in LOCKS),
    "renewals",
    "renewals that failed over",
    "deleted session keys",
    "answers of a woken member",
]


def kill(group: Group, client: Client, member: int) -> None:
    del client
    group.kill(member)
    leader(group)
    time.sleep(random.uniform(0, 2))  # how long it is away
    group.start_member(member)


def pause(group: Group, client: Client, member: int) -> None:
    """It wakes up to questions about a lease that was granted meanwhile. A former leader that
    answers from what it knows calls that lease gone."""
    with closing(Connection(group.endpoint(member))) as connection:
        connection.revision()
        group.members[member].signal(signal.SIGSTOP)
        leader(group, without=member)
        lease = Lease(client, 15)
        questions = [Stream(connection, it) for it in ("LeaseTimeToLive", "LeaseKeepAlive")]
        for question in questions:
            question.send(ID=lease.id)
            question.half_close()
        # Now and then for longer than a session's TTL, which has run out by its own clock then.
        time.sleep(min(TTLS) + 1 if random.random() < 0.15 else random.uniform(0.3, 2))
        group.members[member].signal(signal.SIGCONT)
        for question in questions:
            try:
                if question.receive().TTL <= 0:
                    lease.gone(f"{question.method} at a woken member")
                client.count("answers of a woken member")
            except Refused as refused:
                if not is_outage(refused):
                    client.fault(str(refused))
        lease.close()


def play(seconds: int, group: Group) -> dict[str, Counter[str]]:
    if isinstance(group, Quorate):
        group.order("milvus", "new")
    client, end = Client(group), time.monotonic() + seconds
    for ttl in TTLS * 3:
        client.repeat(partial(roles.node, client, ttl))
    for role in (roles.watch_sessions, *[roles.mixcoord, roles.woodpecker] * 3):
        client.repeat(partial(role, client))
    turns = itertools.cycle(itertools.product(("leader", "follower"), (pause, kill)))
    while time.monotonic() < end:
        time.sleep(2)  # with all members
        (victim, fault), member = next(turns), leader(group)
        if victim == "follower":
            member = random.choice([it for it in group.members if it != member])
        fault(group, client, member)
        group.caught_up(member)
        client.count(f"{fault.__name__} of a {victim}")
    # A lock that is stuck has no two holders either.
    last = dict(client.holders)
    wait_for("new holders", 60, lambda: all(client.holders.get(it) != last.get(it) for it in LOCKS))
    with client.guard:
        client.done.set()
        return {"seen": client.counts.copy(), "faults": client.faults.copy()}


def test_leases_and_locks_hold_while_members_fail(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    results = on_each(options.only, processes, work, partial(play, options.seconds))
    found |= results
    if ours := results.get("quorate"):
        if ours["faults"]:
            raise Failed("; ".join(ours["faults"]))
        if missing := [name for name in PROVOKED if not ours["seen"][name]]:
            raise Failed(f"too short to provoke: {', '.join(missing)}")
