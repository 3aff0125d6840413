"""A Milvus whose processes are killed, stopped, restarted and cut off under a client."""

import random
import signal
import time
from contextlib import ExitStack

from harness.firewall import Firewall
from harness.groups import Quorate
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


Death = tuple[str, str, int]


def drawn(draw: random.Random, deck: list[tuple[str, str]]) -> list[Death]:
    return [
        (action, victim, 0 if action in ("restart", "reboot") else draw.choice(SECONDS))
        for action, victim in draw.sample(deck, len(deck))
    ]


class Cluster:
    """Unless it is `direct`, each process has its own way to the group, as through a load balancer,
    so that it can be cut off alone."""

    def __init__(
        self, group: Quorate, names: list[str], direct: bool, found: dict[str, object]
    ) -> None:
        self.group, self.wall = group, Firewall([])
        group.start()
        self.ways = {} if direct else {name: Relay(group.endpoints) for name in names}
        self.fleet = Fleet(group, group.data.parent, names)
        self.fleet.endpoints = {name: way.endpoint for name, way in self.ways.items()}
        self.fleet.start()
        story.connect()
        self.judge = Judge(group, found)
        self.known = {name: self.fleet.sessions(name) for name in names}

    def names(self, victim: str) -> list[str]:
        if victim == "coordinators":
            return [self.fleet.active_coordinators()]
        if victim == "datanode":
            return [self.fleet.channel_owner()]
        return self.fleet.names if victim == "all" else [victim]

    def strike(self, action: str, name: str, undo: ExitStack) -> None:
        """A cut closes its connections to the group. A partition drops their packets, and those
        of everybody who calls the process."""
        milvus = self.fleet.milvus
        if action == "stop":
            milvus.signal(name, signal.SIGSTOP)
            undo.callback(milvus.signal, name, signal.SIGCONT)
        elif action == "cut":
            self.ways[name].cut()
            undo.callback(setattr, self.ways[name], "targets", self.group.endpoints)
        elif action == "partition":
            own = [self.ways[name].port, *ports(name).values()]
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

    def undergo(self, action: str, victim: str, seconds: int) -> str:
        names, begin = self.names(victim), time.monotonic()
        title = f"{action} of {victim}" + f" for {seconds} s" * (seconds > 0)
        struck = [it for name in names for it in self.known[name]]
        self.judge.blame(title, struck)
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

        def are_revoked() -> bool:
            self.is_whole()
            # A restarted Milvus may delete an old session itself, and leave a lease without keys.
            held = {it.lease for it in sessions(self.fleet.client)}
            return not held & {it.lease for it in struck}

        if action == "restart" and isinstance(self.group, RevokingAll):
            wait_for(f"the old sessions to be revoked after the {title}", TTL / 2, are_revoked, 0.2)
        wait_for(f"Milvus to recover from {title}", 6 * TTL, is_over)
        self.group.check()
        return f"{title}: over after {time.monotonic() - begin:.0f} s"
