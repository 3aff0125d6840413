"""Drawn kills, stops, restarts and cuts, while the client judges `health --milvus`."""

import argparse
import random
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

from harness.checks import require
from harness.firewall import Firewall
from harness.groups import Quorate
from harness.processes import Processes
from harness.relay import Relay
from harness.waiting import wait_for
from lab import story
from lab.alive.fleet import ONE_OF_EACH, TTL, Fleet, ports, sessions
from lab.alive.judge import Judge
from lab.alive.revoking import RevokingAll

NAMES = [*ONE_OF_EACH, "coordinators-2", "proxy-2", "datanode-2"]
# The client uses the first proxy. Of coordinators and data nodes, the one at work is taken.
VICTIMS = ["coordinators", "proxy-1", "proxy-2", "datanode", "querynode-1"]
ACTIONS = ["kill", "restart", "stop", "cut", "partition"]
DECK = [(action, victim) for action in ACTIONS for victim in VICTIMS]
DECK += [("kill", "indexnode-1"), ("kill", "all"), ("restart", "all"), ("reboot", "all")]
DECK += [("reboot", "coordinators")]
SECONDS = [18, 40]  # a lease survives the first, and not the second


def drawn(seed: int) -> Iterator[tuple[str, str, int]]:
    draw = random.Random(seed)
    while True:
        for action, victim in draw.sample(DECK, len(DECK)):
            yield action, victim, 0 if action in ("restart", "reboot") else draw.choice(SECONDS)


class Alarms:
    """Each process has its own way to the group, so that it can be cut off alone."""

    def __init__(self, group: Quorate, data: Path, found: dict[str, object]) -> None:
        self.group, self.wall = group, Firewall([])
        group.start()
        self.ways = {name: Relay(group.endpoints) for name in NAMES}
        self.fleet = Fleet(group, data, NAMES)
        self.fleet.endpoints = {name: way.endpoint for name, way in self.ways.items()}
        self.fleet.start()
        story.connect()
        self.judge = Judge(group, found)
        self.known = {name: self.fleet.sessions(name) for name in NAMES}

    def names(self, victim: str) -> list[str]:
        if victim == "coordinators":
            return [self.fleet.active_coordinators()]
        if victim == "datanode":
            return [self.fleet.channel_owner()]
        return NAMES if victim == "all" else [victim]

    def strike(self, action: str, name: str, undo: ExitStack) -> None:
        """A cut closes its connections to the group. A partition drops their packets, and those
        of everybody who calls the process."""
        milvus, way = self.fleet.milvus, self.ways[name]
        if action == "stop":
            milvus.signal(name, signal.SIGSTOP)
            undo.callback(milvus.signal, name, signal.SIGCONT)
        elif action == "cut":
            way.cut()
            undo.callback(setattr, way, "targets", self.group.endpoints)
        elif action == "partition":
            own = [way.listener.getsockname()[1], *ports(name).values()]
            undo.enter_context(self.wall.dropping(own))
        else:
            milvus.running[name].kill()

    def is_whole(self) -> bool:
        """Restarts each process that has exited or lost a lease, as a liveness probe would."""
        fleet, leases = self.fleet, self.fleet.leases()
        for name, own in self.known.items():
            process = fleet.milvus.running[name]
            if not process.running() or any(it.lease not in leases for it in own):
                self.judge.blame_too(own or fleet.sessions(name))
                process.kill()
                fleet.launch(name)
                own.clear()
            elif not own and fleet.is_registered(name):
                own += fleet.sessions(name)
        living = {it.server for own in self.known.values() for it in own}
        return all(self.known.values()) and living == {it.server for it in sessions(fleet.client)}

    def undergo(self, number: int, action: str, victim: str, seconds: int) -> str:
        names, begin = self.names(victim), time.monotonic()
        title = f"{number}. {action} of {victim}" + f" for {seconds} s" * (seconds > 0)
        self.judge.blame(title, [it for name in names for it in self.known[name]])
        with ExitStack() as undo:
            if action == "reboot":  # the group goes first, and so sees no hang-up
                self.group.stop()
                undo.callback(self.group.start)
            for name in names:
                self.strike(action, name, undo)
            time.sleep(seconds)
        healed = time.monotonic()

        def is_over() -> bool:
            time.sleep(0.2)
            self.judge.is_repaired = self.is_whole()
            return self.judge.is_repaired and self.judge.ledger.is_served(healed)

        wait_for(f"Milvus to recover from {title}", 6 * TTL, is_over)
        self.group.check()
        return f"{title}: over after {time.monotonic() - begin:.0f} s"


def run(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    group = (RevokingAll if options.revoke else Quorate)(processes, data / "group", False)
    alarms = Alarms(group, data, found)
    with alarms.judge.watching():
        for number, fault in zip(
            range(1, max(options.faults) + 1), drawn(options.seed), strict=False
        ):
            if number in options.faults:
                print(alarms.undergo(number, *fault), file=sys.stderr)
    found["faults"] = len(options.faults)
    require(not found["missed by health"], "`health --milvus` missed the end of an outage")
