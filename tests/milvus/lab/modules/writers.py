"""The real Woodpecker writes while its keys move in from etcd, and while our leaders fail."""

import itertools
import random
import signal
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness.backups import Three
from harness.checks import Failed, require
from harness.command_line import Typed
from harness.etcd_client import Client, after, rpc
from harness.etcd_server import Source
from harness.processes import Processes
from harness.relay import Relay
from harness.waiting import wait_for
from lab.backup.woodpecker import Scene

LOGS = 4


class Writer:
    """Sends each message once. One that failed may be in the log or not."""

    def __init__(self, scene: Scene, log: str) -> None:
        self.scene, self.log = scene, log
        self.segment = scene.write(log)
        self.acknowledged, self.failed = scene.written[log], dict[str, str]()
        self.longest_pause = 0.0

    def run(self, stop: threading.Event) -> None:
        last = time.monotonic()
        for text in map(str, itertools.count()):
            try:
                self.segment = self.scene.call("write", self.log, text=text)["SegmentId"]
            except Failed as error:
                self.failed[text] = str(error).strip()
            else:
                self.acknowledged.append(text)
                self.longest_pause = max(self.longest_pause, time.monotonic() - last)
                last = time.monotonic()
            if stop.wait(0.05):
                return

    def has_all(self, seconds: int = 120) -> bool:
        """Whether a reader gets each acknowledged message once, and in order."""
        read = self.scene.read(self.log, seconds)
        return [it for it in read if it not in self.failed] == self.acknowledged


class Run:
    def __init__(self, processes: Processes, data: Path) -> None:
        self.scene = Scene(processes, data, "minio")
        self.scene.group = self.group = Three(processes, data / "group")
        self.etcd = Source(processes, data / "etcd", 3)
        self.etcd.start()
        self.group.start()
        # A name for each member, as Milvus has.
        self.names = {it: Relay(self.etcd.endpoint(it)) for it in self.etcd.numbers}
        self.scene.start(",".join(it.endpoint for it in self.names.values()))
        self.writers = [Writer(self.scene, f"dml_{it}") for it in range(LOGS)]

    def keys(self, prefix: str) -> list[Any]:
        request = rpc.RangeRequest(key=prefix.encode(), range_end=after(prefix.encode()))
        return list(Client.connected(self.group.endpoints).keys.Range(request, timeout=30).kvs)

    def roll(self, segments: int = 2) -> None:
        """Only a new segment needs the store, so only that shows that Woodpecker has one."""
        goals = {it: it.segment + segments for it in self.writers}
        try:
            wait_for("new segments", 60, lambda: all(it.segment >= goals[it] for it in goals))
        except Failed as error:
            reached = [(len(it.acknowledged), it.segment) for it in self.writers]
            raise Failed(f"{error}: messages and segment {reached}, {self.failures()}") from error

    def failures(self) -> Counter[str]:
        return Counter(why for it in self.writers for why in it.failed.values())

    def switch(self) -> None:
        source = ("--from", self.etcd.endpoints)
        Typed(self.group, "etcd", "import", *source).succeeds()
        self.roll()
        for member, name in self.names.items():
            name.targets = self.group.endpoint(member)
        stop = ("--stop-command", self.etcd.stop_command())
        Typed(self.group, "etcd", "switch", *source, *stop, "--yes").succeeds()
        self.roll()

    def compares_hold(self) -> None:
        """A segment's key is created if CREATE is 0, and completed if MOD is the revision in the
        header of that answer. Woodpecker would get over a wrong one by opening its log again."""
        failures, first = self.failures(), self.writers[0].segment + 1
        self.roll(5)
        require(self.failures() == failures, f"in calm: {self.failures() - failures}")
        listed = self.keys(f"woodpecker/logs/{self.writers[0].log}/segments/")
        versions = {int(it.key.rpartition(b"/")[2]): it.version for it in listed}
        require(min(versions[first], versions[first + 1]) > 1, f"never completed: {versions}")
        held = [it.key for it in self.keys("woodpecker/") if it.lease]
        require(not held, f"it relies on locks, not on compares: {held}")

    def elect(self, how: signal.Signals) -> None:
        group = self.group
        old = wait_for("a leader", 30, group.leader)
        group.members[old].signal(how)
        if how == signal.SIGSTOP:
            group.caught_up(old % len(group.numbers) + 1)
            group.members[old].signal(signal.SIGCONT)
            self.roll()
        else:
            group.members.pop(old).exited()
            self.roll()
            group.start_member(old)
        group.caught_up(old)

    def term(self) -> int:
        client = Client.connected(self.group.endpoints)
        return int(client.keys.Range(rpc.RangeRequest(key=b"any"), timeout=30).header.raft_term)

    def restart(self) -> None:
        """It then knows only what the keys say."""
        self.scene.process.kill()
        self.scene.start()

    def a_lost_key_shows(self) -> None:
        """The control: if Woodpecker found its segments without us, all this would show nothing."""
        writer = self.writers[0]
        key = f"woodpecker/logs/{writer.log}/segments/1".encode()
        client = Client.connected(self.group.endpoints)
        client.keys.DeleteRange(rpc.DeleteRangeRequest(key=key), timeout=30)
        self.restart()
        require(not writer.has_all(5), "a segment is read without its key")


def play(seed: int, processes: Processes, data: Path) -> object:
    run, dice, stop = Run(processes, data), random.Random(seed), threading.Event()
    faults = [signal.SIGKILL] * 3 + [signal.SIGSTOP, signal.SIGTERM]
    with ThreadPoolExecutor(LOGS) as pool:
        writing = [pool.submit(it.run, stop) for it in run.writers]
        try:
            run.roll()
            run.switch()
            run.compares_hold()
            term = run.term()
            for how in dice.sample(faults, len(faults)):
                time.sleep(dice.uniform(0, 0.5))  # a segment lasts about that long
                run.elect(how)
            run.roll()
        finally:
            stop.set()
            for it in writing:
                it.result()
        terms = run.term() - term
        require(terms >= len(faults), f"only {terms} elections")
        run.restart()
        require(all(pool.map(Writer.has_all, run.writers)), "messages are lost or out of order")
    run.a_lost_key_shows()
    run.group.check()
    return {
        "acknowledged and read": sum(len(it.acknowledged) for it in run.writers),
        "segments": sum(it.segment + 1 for it in run.writers),
        "terms": terms,
        "failed writes": run.failures(),
        "longest pause": round(max(it.longest_pause for it in run.writers), 1),
    }
