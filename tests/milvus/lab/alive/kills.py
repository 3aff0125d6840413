"""Kills query nodes under a patient client. Milvus has the same settings on every side."""

import argparse
import json
import sys
import time
from dataclasses import asdict
from pathlib import Path
from statistics import median

from pymilvus import connections

from harness.checks import require
from harness.etcd_server import Source
from harness.groups import Group
from harness.processes import Processes
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from lab import story
from lab.alive import SIDES, picture
from lab.alive.fleet import query_node
from lab.alive.judge import Judge
from lab.alive.outage import BEFORE, Call, Outage
from lab.alive.revoking import Revoking
from lab.internal import Inside
from lab.living.scene import nodes
from lab.meter import Meter
from lab.milvus import Separate

# By default a proxy looks up a node's session once in 200 ms. Calls that a kill interrupts retry
# together, so only one of them in each round learns that the session is gone.
CHECK_INTERVAL = "grpc.client.minSessionCheckInterval"
TURN = 5  # kills before the next arrangement has its turn
TIMEOUT = 120  # of a call; a proxy gives up on a node after 53 s
TIMERS = 10  # seconds between Milvus' renewals, and between updates of its targets
LEASE = 30  # seconds; at least 20 of them are left at any kill
GOLDEN_RATIO = 0.618  # its multiples spread evenly, however many are taken
LONGEST_CALL = {"quorate": 5, "both": 3}


class Turn:
    """One Milvus with three query nodes and one replica of a collection."""

    def __init__(self, group: Group, data: Path, tuned: bool, shards: int) -> None:
        group.start()
        self.group, self.inside = group, Inside(group)
        self.milvus = Separate(group.processes, data / "milvus", group)
        self.milvus.settings |= {CHECK_INTERVAL: "0"} if tuned else {}
        self.milvus.start()
        for node in nodes(self.milvus):
            self.inside.registered(node)
        story.connect()
        self.collection = story.filled(shards=shards)
        self.calls = dict[float, Call | None]()  # by their beginning; None while under way

    def count(self, _: int) -> None:
        begin, share = time.monotonic(), None
        self.calls[begin] = None
        try:
            share = story.count(self.collection, TIMEOUT) / story.ROWS
        finally:
            self.calls[begin] = Call(begin, time.monotonic(), share)

    def settle(self) -> None:
        """Waits until no call hangs, and those of the last seconds have found all rows."""
        since = time.monotonic()

        def look() -> bool:
            calls, now = self.calls.copy(), time.monotonic()
            hangs = any(not it and begin < now - 1 for begin, it in calls.items())
            ended = filter(None, calls.values())
            bad = [it.end for it in ended if it.share != 1 or it.end - it.begin > BEFORE - 1]
            return not hangs and now > max([since, *bad]) + BEFORE

        wait_for("all rows", 2 * TIMEOUT, look)

    def victim(self) -> int:
        """Of the nodes that hold segments, the one that leads most shards."""
        held = {node: self.inside.distribution(node) for node in nodes(self.milvus)}
        holders = [node for node in held if held[node].segments]
        return max(holders, key=lambda it: (len(held[it].leader_views), len(held[it].segments)))

    def kill(self, number: int, judge: Judge) -> Outage:
        # Otherwise every kill would meet Milvus' timers where the last recovery left them.
        time.sleep(number * GOLDEN_RATIO % 1 * TIMERS)
        self.settle()
        victim = self.victim()
        judge.blame(f"kill {number + 1}", query_node(self.inside.keys, victim))
        killed = time.monotonic()
        self.milvus.kill(f"querynode-{victim}")
        wait_for("its session to end", 60, lambda: not self.inside.server(victim))
        gone = time.monotonic() - killed
        self.settle()
        seen = [it for it in self.calls.copy().values() if it and it.begin > killed - BEFORE]
        self.milvus.check()
        self.group.check()
        self.milvus.start_query_node(victim)
        self.inside.registered(victim)
        judge.is_repaired = True
        judge.served()
        return Outage([Call(it.begin - killed, it.end - killed, it.share) for it in seen], gone)


def take_turn(
    side: str, options: argparse.Namespace, data: Path, outages: list[Outage]
) -> dict[str, object]:
    kills, rate = min(TURN, options.times - len(outages)), options.rate
    every, most = (1 / rate, rate * TIMEOUT) if rate else (0.05, 1)
    # With two shards, an error of the other one often ends a call that would hang.
    shards = 1 + len(outages) // TURN % 2
    with Processes(data / "logs") as processes:
        if side == "etcd":
            turn = Turn(Source(processes, data / "group", 3), data, options.tuned, shards)
        else:
            turn = Turn(
                Revoking(processes, data / "group", side == "both"), data, options.tuned, shards
            )
        judge = Judge(turn.group, {})
        with judge.watching_unless_timed(), Meter("count", every, most, turn.count) as meter:
            for _ in range(kills):
                outages.append(it := turn.kill(len(outages), judge))
                text = f"rows back after {it.rows_back:.1f} s, longest call {it.longest_call:.1f} s"
                print(f"{SIDES[side]}, kill {len(outages)}: {text}", file=sys.stderr)
        meter.write(data / "calls.jsonl")
        connections.remove_connection("default")
    return judge.found


def summary(outages: list[Outage]) -> dict[str, object]:
    def spread(seconds: list[float]) -> str:
        return f"median {median(seconds):.1f}, {min(seconds):.1f} to {max(seconds):.1f}"

    return {
        "kills": len(outages),
        "seconds until the session was gone": spread([it.session_gone for it in outages]),
        "seconds until all rows were back": spread([it.rows_back for it in outages]),
        "seconds of the longest call": spread([it.longest_call for it in outages]),
        "failed calls": sum(it.failed for it in outages),
        "wrong counts": sum(it.wrong for it in outages),
    }


def misses(sides: dict[str, list[Outage]]) -> list[str]:
    found = list[str]()
    for side in LONGEST_CALL:
        if max(it.session_gone for it in sides[side]) > LEASE / 2:
            found.append(f"{SIDES[side]}: the lease of a dead node was not revoked")
        if not IS_JUDGED:
            continue
        longest, allowed = max(it.longest_call for it in sides[side]), LONGEST_CALL[side]
        if longest > allowed:
            found.append(f"{SIDES[side]}: a call took {longest:.1f} s, more than {allowed} s")
        ours, theirs = ([it.rows_back for it in sides[name]] for name in (side, "etcd"))
        if median(ours) > median(theirs) / 2 or max(ours) > max(theirs) / 2:
            found.append(f"{SIDES[side]}: the rows took more than half of etcd's time")
    if any(it.wrong for it in sides["both"]):
        found.append(f"{SIDES['both']}: a count was wrong")
    return found


def conditions(options: argparse.Namespace) -> list[str]:
    pace = f"{options.rate} times a second" if options.rate else "in a loop"
    settings = f"{CHECK_INTERVAL}: 0" if options.tuned else "default settings"
    return [
        f"A client counts {story.ROWS:,} rows {pace}.",
        f"Milvus 2.3.5 with {settings}; three query nodes, one replica, one machine.",
    ]


def run(options: argparse.Namespace, data: Path, found: dict[str, object]) -> None:
    file = options.picture
    require(not file or file.parent.is_dir(), f"the folder for {file} does not exist")
    found["conditions"] = conditions(options)
    sides = {side: list[Outage]() for side in SIDES}
    for done in range(0, options.times, TURN):
        for side, outages in sides.items():
            judged = take_turn(side, options, data / f"{side}-{done + 1}", outages)
            found[SIDES[side]] = summary(outages) | judged
            (data / f"{side}.json").write_text(json.dumps([asdict(it) for it in outages]))
    if file:
        file.write_text(picture.draw(sides, conditions(options)))
    missed = misses(sides)
    require(not missed, "; ".join(missed))
