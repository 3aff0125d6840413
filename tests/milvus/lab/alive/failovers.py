"""Times how long a killed process stops a client. Milvus has the same settings on both stores."""

import math
import os
import sys
import time
from contextlib import ExitStack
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
from lab.alive import SIDES
from lab.alive.fleet import ONE_OF_EACH, TTL, Fleet, sessions
from lab.alive.judge import Judge
from lab.alive.revoking import RevokingAll
from lab.meter import Meter

Figures = dict[str, float]
LEFT = 24  # whole seconds of the lease at a kill: on average it has 25
# Seconds between the additional calls from the kill on, which is the resolution of the times.
# Flushes that follow each other more closely keep each other from finishing.
PACE = {"read": 0.25, "write": 0.25, "flush": 2}
# A second process takes over from these. The others are restarted.
DOUBLED = ["coordinators", "proxy", "datanode"]
CASES = [*DOUBLED, "standalone", "cluster"]


def stopped_for(case: str, kills: list[Figures]) -> Figures:
    """A dead data node stops only flushes. Elsewhere their own four seconds would hide the rest."""
    calls = ["flush"] if case == "datanode" else ["read", "write"]
    return {call: median(it[call] for it in kills) for call in calls}


def victims(case: str, fleet: Fleet) -> list[str]:
    if case == "coordinators":
        return [fleet.active_coordinators()]
    if case == "datanode":
        return [fleet.channel_owner()]
    return ["proxy-2"] if case == "proxy" else fleet.names


def kill(case: str, fleet: Fleet, judge: Judge) -> Figures:
    names, figures = victims(case, fleet), {"load average": round(os.getloadavg()[0], 1)}
    dead = [it for name in names for it in fleet.sessions(name)]
    meters = [Meter(it.name, PACE[it.name], 24, it.call) for it in judge.ledger.meters]
    wait_for("half time between two renewals", TTL, lambda: fleet.left(dead[0].lease) == LEFT)
    judge.blame(f"kill of {case}", dead)
    begin = time.monotonic()
    for name in names:
        fleet.milvus.running[name].popen.kill()
    for name in names:
        fleet.milvus.kill(name)

    def is_over() -> bool:
        fleet.revive()
        # A restarted Milvus may delete an old session itself, which leaves a lease without keys.
        held = {it.lease for it in sessions(fleet.client)}
        if "leases gone" not in figures and not held & {it.lease for it in dead}:
            figures["leases gone"] = round(time.monotonic() - begin, 2)
        if "leases gone" in figures and case not in DOUBLED and not judge.is_repaired:
            judge.is_repaired = all(map(fleet.is_registered, names))
        return "leases gone" in figures and all(it.right_after(begin) for it in meters)

    with ExitStack() as stack:
        for meter in meters:
            stack.enter_context(meter)
        if case not in DOUBLED:
            for name in names:
                fleet.launch(name)
        wait_for(f"Milvus to serve after the kill of {case}", 6 * TTL, is_over)
        for meter in meters:
            meter.ended.set()
    judge.served()
    for meter, steady in zip(meters, judge.ledger.meters, strict=True):
        meter.answers += steady.answers
        figures[meter.name] = meter.right_after(begin) or math.inf
        meter.write(fleet.group.processes.logs / f"{meter.name}-from-{begin:.2f}.jsonl")
    return figures


def measure(case: str, group: Group, times: int, found: dict[str, object]) -> list[Figures]:
    names = {"standalone": ["standalone-1"], "cluster": ONE_OF_EACH}
    group.start()
    fleet = Fleet(group, group.data.parent, names.get(case, [*ONE_OF_EACH, f"{case}-2"]))
    fleet.start()
    story.connect()
    judge, kills = Judge(group, found), list[Figures]()
    found["exited by themselves and were restarted"] = fleet.exits
    with judge.watching():
        for _ in range(times):
            for name in set(fleet.names) - set(fleet.milvus.running):
                fleet.launch(name)
                fleet.registered(name)
                judge.served()
            kills.append(kill(case, fleet, judge))
            print(f"{group.data.parent.name}: {kills[-1]}", file=sys.stderr)
            found |= {name: ", ".join(str(it[name]) for it in kills) for name in kills[0]}
    group.check()
    return kills


def compare(case: str, times: int, data: Path, found: dict[str, object]) -> None:
    """Quorate gets so many kills, and etcd one."""
    took = dict[str, Figures]()
    for side in ("etcd", "quorate"):
        folder, is_ours = data / side, side == "quorate"
        found[SIDES[side]] = summary = dict[str, object]()
        connections.remove_connection("default")
        with Processes(folder / "logs") as processes:
            place = (processes, folder / "group")
            group = RevokingAll(*place, False) if is_ours else Source(*place, 3)
            kills = measure(case, group, times if is_ours else 1, summary)
        summary["median seconds"] = took[side] = stopped_for(case, kills)
    require(all(it["leases gone"] < TTL / 2 for it in kills), "a lease was not revoked")
    for call, seconds in took["quorate"].items() if IS_JUDGED else []:
        require(seconds <= took["etcd"][call] / 2, f"no {call} for more than half of etcd's time")
