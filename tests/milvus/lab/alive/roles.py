"""Ends each role of a Milvus that has a root of its own, and uses Quorate only as its etcd."""

import signal
import time
from pathlib import Path

from harness.checks import require
from harness.etcd_client import Client
from harness.groups import Quorate
from harness.processes import Processes
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from lab import story
from lab.alive.contents import Contents
from lab.alive.fleet import sessions
from lab.alive.judge import Judge
from lab.alive.onlooker import META, ROOT_PATH, Onlooker, Row, same
from lab.milvus import BRISK, Separate

# Seconds. A lease has ten or more left at a kill, so its expiry cannot be what is noticed.
TTL, NAMED_WITHIN = 15, 5
STEPS = 25  # that change the contents
# The arguments of each role, and the port of its health check.
ROLES = {
    "datanode": ("datanode", 19092),
    "querynode": ("querynode", 19101),
    "indexnode": ("indexnode", 19093),
    "proxy": ("proxy", 19094),
    "querycoord": ("querycoord", 19096),
    "datacoord": ("mixture -datacoord -indexcoord", 19095),
    "rootcoord": ("mixture -rootcoord", 19091),
}
# After SIGTERM the other roles of 2.3.5 leave their session as it is, just as a crash does.
ANNOUNCE_THEIR_STOP = ("querynode", "indexnode")


class Ends:
    def __init__(self, look: Onlooker, milvus: Separate, found: dict[str, object]) -> None:
        self.look, self.milvus, self.found = look, milvus, found
        self.judge = Judge(look.group, found)

    def blame(self, role: str, number: signal.Signals) -> None:
        found = sessions(Client(self.look.group.endpoints), f"{META}/session/{role}")
        self.judge.blame(f"{number.name} of {role}", found)

    def start(self, *roles: str) -> None:
        for role in roles:
            self.milvus.start_role(role, *ROLES[role])
        wait_for(f"sessions of {roles}", 60, lambda: all(map(self.has_session, roles)))
        self.judge.is_repaired = True
        for role in roles:
            self.milvus.healthy(role, ROLES[role][1])
        wait_for(f"no notes after the start of {roles}", 60, lambda: not self.look.troubles())
        self.milvus.check()
        rows = self.look.rows("processes")
        ours = [(it["role"], it["server_id"], it["address"], it["version"]) for it in rows]
        theirs = [
            (it["ServerName"], it["ServerID"], it["Address"], it["Version"])
            for it in self.look.sessions()
        ]
        same("processes", sorted(ours), sorted(theirs))
        same("their states", {(it["root"], it["state"]) for it in rows}, {(META, "running")})
        # None is known of a lease that was just granted, or just after an election.
        ages = wait_for("a renewal of every lease", TTL, self.renewal_ages)
        require(max(ages) < TTL * 1000, f"old renewals: {ages}")

    def renewal_ages(self) -> list[int]:
        ages = [it["renewed_ago_ms"] for it in self.look.rows("processes")]
        return [] if None in ages else ages

    def has_session(self, role: str) -> bool:
        return bool(self.look.keys(f"{META}/session/{role}"))

    def session(self, role: str) -> Row:
        (found,) = (it for it in self.look.sessions() if it["ServerName"] == role)
        return found

    def process(self, session: Row) -> Row:
        rows, name = self.look.rows("processes", "--ended"), session["ServerName"]
        rows = [it for it in rows if (it["role"], it["server_id"]) == (name, session["ServerID"])]
        require(len(rows) == 1, f"{session} is listed as {rows}")
        return rows[0]

    def ended(self, session: Row, cause: str) -> str:
        """Waits for the end of its session; the reason in Quorate's words."""
        role = session["ServerName"]
        wait_for(f"the session of {role} to end", 2 * TTL, lambda: not self.has_session(role))
        row, wanted = self.process(session), ("ended", cause, session["Address"])
        same(f"the end of {role}", (row["state"], row["cause"], row["address"]), wanted)
        require(row["why"], f"no reason is given: {row}")
        wait_for(f"a note that {role} is gone", NAMED_WITHIN, lambda: self.look.names(role))
        self.look.group_is_healthy()
        return str(row["why"])

    def kill(self, role: str) -> None:
        self.blame(role, signal.SIGKILL)
        session, begin = self.session(role), time.monotonic()
        self.milvus.kill(role)
        words = ("milvus_process_down", role, session["Address"])
        wait_for(f"`health --milvus` to name {role}", TTL, lambda: self.look.names(*words))
        took = round(time.monotonic() - begin, 1)
        if IS_JUDGED:
            require(took <= NAMED_WITHIN, f"`health --milvus` named {role} only after {took} s")
        same(f"the killed {role}", self.process(session)["state"], "disconnected")
        self.look.group_is_healthy()
        why = self.ended(session, "connection_closed")
        self.found[f"SIGKILL of {role}"] = {"seconds until it was named": took, "why": why}

    def channels(self) -> list[Row]:
        rows = [it for it in self.look.rows("channels") if it["collection"] == story.NAME]
        same("the number of channels", len(rows), 2)
        return rows

    def await_owner(self) -> int:
        node = int(self.session("datanode")["ServerID"])

        def owns() -> bool:
            seen = {(it["owner"], it["owner_alive"], it["state"]) for it in self.channels()}
            return seen == {(node, True, "WatchSuccess")}

        wait_for(f"data node {node} to own the channels", 60, owns)
        return node

    def succession(self) -> None:
        old = self.await_owner()
        self.kill("datanode")
        same("living owners", [it for it in self.channels() if it["owner_alive"]], [])
        require(self.look.names("milvus_channel_orphaned"), "no note on channels without an owner")
        self.start("datanode")
        new = self.await_owner()
        for name in (it["channel"] for it in self.channels()):
            (row,) = self.look.rows("channels", name)
            steps = [(it["node"], it["state"]) for it in row["history"]]
            owners = [node for node, state in steps if state == "WatchSuccess"]
            same(f"the owners of {name}", owners, [old, new])
            self.found["a channel's history"] = ", ".join(f"{it} ({node})" for node, it in steps)
            for command in (["channel", "list"], ["explain", "channel", name]):
                require(name in self.look.group.order(*command), f"{command} lacks {name}")

    def stop(self, role: str, number: signal.Signals, cause: str) -> None:
        self.blame(role, number)
        session = self.session(role)
        self.milvus.signal(role, number)
        self.found[f"{number.name} of {role}"] = self.ended(session, cause)
        self.milvus.kill(role)
        self.start(role)

    def run(self) -> None:
        # Before anything is loaded: the only query node would wait for another to take over.
        for role in ANNOUNCE_THEIR_STOP:
            self.stop(role, signal.SIGTERM, "stopped")
        story.filled()
        with self.judge.watching():
            self.succession()
            self.judge.served()
            self.stop("indexnode", signal.SIGSTOP, "fell_silent")
            for role in (it for it in ROLES if it != "datanode"):
                self.judge.served()
                self.kill(role)
                self.start(role)


def run(seed: int, processes: Processes, data: Path, found: dict[str, object]) -> None:
    group = Quorate(processes, data / "group", False)
    group.start()
    look, milvus = Onlooker(group), Separate(processes, data / "milvus", group)
    milvus.settings |= BRISK | {"ETCD_ROOTPATH": ROOT_PATH, "COMMON_SESSION_TTL": str(TTL)}
    ends = Ends(look, milvus, found)
    ends.start(*reversed(ROLES))
    story.connect()
    Contents(look, seed).run(STEPS, TTL, found)
    ends.run()
