"""Polls `quorate health`, and holds its answers against the writes that succeeded."""

import itertools
import json
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from subprocess import PIPE, STDOUT, Popen, TimeoutExpired
from typing import NamedTuple

from harness.checks import require
from harness.hosted_groups import HostedQuorate

SILENCE_S, EVERY_S = 5, 0.7
# A group can commit a moment before a client has sent a write and got its answer.
LEAD_S = 1


class Answer(NamedTuple):
    member: int
    begin: float
    end: float
    code: int
    text: str


class Health:
    def __init__(
        self, group: HostedQuorate, members: Iterable[int], awake: Callable[[], list[int]]
    ) -> None:
        self.group, self.awake = group, awake
        self.members = set(members) - set(group.old)
        self.answers, self.over = list[Answer](), threading.Event()
        pool = ThreadPoolExecutor(len(self.members))
        self.polls = [pool.submit(self.poll, member) for member in self.members]

    def poll(self, member: int) -> None:
        while not self.over.wait(EVERY_S):
            if member in self.awake():
                self.ask(member)

    def ask(self, member: int) -> None:
        """Gives up when the member is stopped or paused, since it then owes no answer."""
        begin, command = time.monotonic(), [str(self.group.binary), "health", self.group.at(member)]
        with Popen(command, env=self.group.shell(), stdout=PIPE, stderr=STDOUT, text=True) as it:
            while member in self.awake() and not self.over.is_set():
                try:
                    text = it.communicate(timeout=0.2)[0].strip()
                except TimeoutExpired:
                    continue
                self.answers.append(Answer(member, begin, time.monotonic(), it.returncode, text))
                return
            it.kill()

    def within(self, write: float, next_write: float) -> list[Answer]:
        """The answers between two writes that must say unhealthy."""
        begin, end = write + SILENCE_S, next_write - LEAD_S
        return [it for it in self.answers if begin <= it.begin and it.end <= end]

    def are_from_all(self, answers: Iterable[Answer]) -> bool:
        return self.members.intersection(self.awake()) <= {it.member for it in answers}

    def is_well_since(self, moment: float) -> bool:
        latest = {it.member: it for it in self.answers if it.begin >= moment}
        return self.are_from_all(it for it in latest.values() if it.code == 0)

    def judge(self, writes: list[float]) -> int:
        """Returns how many answers fell into outages."""
        count = 0
        for write, next_write in itertools.pairwise(sorted(writes)):
            for it in self.within(write, next_write):
                when = f"{it.begin - write:.1f} s without a write"
                require(it.code, f"`health` exits with 0 at {it.member} after {when}: {it.text}")
                count += 1
        return count

    def close(self) -> None:
        self.over.set()
        for poll in self.polls:
            poll.result()
        lines = (f"{json.dumps(it._asdict())}\n" for it in self.answers)
        (self.group.processes.logs / "health.log").write_text("".join(lines))
