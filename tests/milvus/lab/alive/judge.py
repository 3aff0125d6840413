"""Holds `health --milvus` against what a client experiences.

An outage is missed if one kind of call has failed for 15 s, `health` does not name the cause, and a
call that begins after that answer fails too. An alarm before the first fault is a false one.
Either fails a suite, unless the outage was missed only after every process was back: no key says
that Milvus is still loading or backing off. Those are listed.
"""

import json
import re
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from typing import NamedTuple

from harness.checks import require
from harness.groups import Group, Quorate
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from lab.alive.fleet import Session
from lab.alive.ledger import Ledger
from lab.alive.onlooker import RECOVERING, UNHEALTHY
from lab.meter import Answer, Meter

GRACE, LAG = 15, 2  # seconds
AFTERWARDS = "only after every process was back"


class Sample(NamedTuple):
    begin: float
    end: float
    code: int
    findings: list[str]
    is_repaired: bool
    keys: list[str]  # only during an outage


class Fault(NamedTuple):
    begin: float
    name: str
    patterns: list[str]  # a finding that matches one of them names the cause
    was_recovering: bool = False  # from an earlier fault, whose note does not explain this one

    def is_named(self, sample: Sample) -> bool:
        texts = [
            it
            for it in sample.findings
            if sample.is_repaired or not (self.was_recovering and RECOVERING in it)
        ]
        named = any(re.search(it, text) for it in self.patterns for text in texts)
        return sample.code == UNHEALTHY and named


class Failure(NamedTuple):
    """A time in which no call of one kind succeeded."""

    begin: float
    last_try: float
    end: float


def failures(answers: list[Answer]) -> Iterator[Failure]:
    right, failed = 0.0, [it for it in answers if it.error]
    for end in [*sorted(it.end for it in answers if not it.error), time.monotonic()]:
        tries = [it.begin for it in failed if it.end > right and it.begin < end]
        if tries and end - (begin := max(right, min(tries))) > GRACE:
            yield Failure(begin, max(tries), end)
        right = end


def naming(sessions: Sequence[Session]) -> list[str]:
    """The server id tells a process from earlier ones at its address."""
    role = "(coord|node|proxy|process|standalone)"
    return [rf"^(?=.*{re.escape(it.address)}).*{role} {it.server}\b" for it in sessions]


class Judge:
    """On etcd there is only the client."""

    def __init__(self, group: Group, found: dict[str, object], flushes: bool = True) -> None:
        self.group, self.found = group, found
        self.ledger = Ledger(group.processes.logs, flushes)
        self.samples, self.faults = list[Sample](), list[Fault]()
        self.is_repaired = False  # every process runs again, and no dead session is left

    def blame(self, name: str, sessions: Sequence[Session] = (), *reasons: str) -> None:
        """From now on, `health` must explain an outage by one of these processes or reasons."""
        patterns = [*naming(sessions), *(f"^{it}:" for it in reasons)]
        left = [it for last in self.samples[-1:] for it in last.findings if RECOVERING in it]
        was_recovering = any(re.search(it, text) for it in patterns for text in left)
        self.faults.append(Fault(time.monotonic(), name, patterns, was_recovering))
        self.is_repaired = False

    def blame_too(self, sessions: Sequence[Session]) -> None:
        """For a process that the latest fault has taken with it."""
        self.faults[-1].patterns.extend(naming(sessions))

    def served(self) -> None:
        """Ends one outage before the next fault begins, if the client runs."""
        now = time.monotonic()
        if self.ledger.meters[0].thread.is_alive():
            wait_for("a read, a write and a flush", 180, lambda: self.ledger.is_served(now))

    def sample(self, _: int) -> None:
        if not isinstance(self.group, Quorate):
            return
        begin, done = time.monotonic(), self.group.ask("health", "--milvus", "-o", "json")
        findings = json.loads(done.stdout or "{}").get("findings", [])
        texts = [f"{it['reason']}: {it['text']}" for it in findings]
        sample = Sample(begin, time.monotonic(), done.returncode, texts, self.is_repaired, [])
        self.samples.append(sample)
        is_explained = self.faults and self.faults[-1].is_named(sample)
        if self.faults and not is_explained and not self.ledger.is_served(begin - GRACE):
            for what, fields in (
                ("processes", ("role", "server_id", "state")),
                ("channels", ("collection", "owner", "state", "condition")),
            ):
                rows = json.loads(self.group.ask("milvus", what, "-o", "json").stdout or "[]")
                sample.keys.append(", ".join(" ".join(str(r[it]) for it in fields) for r in rows))

    def fault_at(self, moment: float) -> Fault:
        earlier = [it for it in self.faults if it.begin <= moment]
        return earlier[-1] if earlier else Fault(moment, "no fault", [])

    def miss(self, meter: Meter, begin: float, wrong: list[Sample]) -> dict[str, object]:
        # A suite may learn of the repair a moment after `health`.
        repaired = [it.end for it in self.samples if it.is_repaired]
        early = [it for it in wrong if not any(0 <= at - it.end < LAG for at in repaired)]
        shown = (early or wrong)[len(early or wrong) // 2]
        return {
            "seconds": f"{wrong[0].begin - begin:.0f} to {wrong[-1].end - begin:.0f}",
            AFTERWARDS: not early,
            "client": next(it.error for it in meter.answers if it.error and it.begin > shown.end),
            "health": [f"exit code {shown.code}", *shown.findings],
            "keys": shown.keys,
        }

    def verdict(self) -> list[dict[str, object]]:
        """Notes all outages, and returns those that were missed."""
        outages, missed = list[str](), list[dict[str, object]]()
        for meter in self.ledger.meters:
            for begin, last_try, end in failures(meter.answers):
                due = [it for it in self.samples if begin + GRACE <= it.begin and it.end < last_try]
                wrong = [it for it in due if not self.fault_at(it.end).is_named(it)]
                what = (
                    f"{self.fault_at(begin + GRACE).name}: no {meter.name} for {end - begin:.0f} s"
                )
                outages.append(f"{what}, named in {len(due) - len(wrong)} of {len(due)} samples")
                if wrong:
                    missed.append({"outage": what, **self.miss(meter, begin, wrong)})
        self.found[f"outages over {GRACE} s"] = outages
        self.found["missed by health"] = missed
        return missed

    def write(self) -> None:
        logs = self.group.processes.logs
        for meter in self.ledger.meters:
            meter.write(logs / f"{meter.name}.jsonl")
            failed = sum(bool(it.error) for it in meter.answers)
            counts = f"{len(meter.answers)}, {failed} failed, {len(meter.wrong)} of them wrong"
            self.found[f"calls to {meter.name}"] = counts
        lines = sorted(list[Sample | Fault]([*self.samples, *self.faults]), key=lambda it: it.begin)
        (logs / "health.jsonl").write_text("".join(f"{json.dumps(it._asdict())}\n" for it in lines))
        self.found["samples of health"] = len(self.samples)

    def watching_unless_timed(self) -> AbstractContextManager[None]:
        """For suites whose times a second client would change."""
        return nullcontext() if IS_JUDGED else self.watching()

    @contextmanager
    def watching(self) -> Iterator[None]:
        self.ledger.create()
        health = Meter("health", 1, 1, self.sample)
        try:
            with ExitStack() as stack:
                for meter in (*self.ledger.meters, health):
                    stack.enter_context(meter)
                self.served()
                yield
                self.served()
        finally:
            self.write()
            missed = self.verdict()
        self.ledger.check(self.found)
        require(not any(it.error for it in health.answers), f"sampling failed: {health.summary()}")
        calm = [it for it in self.samples if not self.faults or it.end < self.faults[0].begin]
        alarms = [(it.code, it.findings) for it in calm if it.code]
        require(not alarms, f"{len(alarms)} alarms without a fault, first {alarms[:1]}")
        visible = [it["outage"] for it in missed if not it[AFTERWARDS]]
        require(not visible, f"`health --milvus` missed {visible}")
