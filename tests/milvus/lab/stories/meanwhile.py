"""Reads while a step is under way: a hand-over may lose rows for a moment only."""

import itertools
import time
from collections.abc import Iterator
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial
from threading import Event

from lab.stories.client import Handler, outcome
from lab.stories.model import Collection, Model, keys
from lab.stories.steps import Json, Step
from lab.stories.teller import READ_TIMEOUT, READ_TIMEOUT_AFTER_KILL, Broken, Teller

PAUSE = 0.02  # a refusal may come at once
Row = tuple[int, int]  # key and version


def deletes(step: Step, key: int) -> bool:
    """A query node of Milvus 2.3.5 caches which rows are deleted. For a read that is older than the
    cache, it undoes a newer delete in all rows of that key, also in those deleted long before."""
    if step.kind in ("delete", "upsert"):
        return key in keys(step)
    return any(deletes(each, key) for each in step.inner)


@dataclass(frozen=True)
class Moment:
    """A collection before or after a step."""

    database: str
    name: str
    certain: set[Row] | None  # None: it is not loaded
    possible: set[Row]

    @classmethod
    def of(cls, model: Model, it: Collection, step: Step) -> Moment:
        loaded = it.load.partitions if it.load else set()
        reached = set(it.partitions) if step.kind == "load_and_release" else loaded
        back = {(key, version) for name, key, version in it.deleted if name in reached}
        certain = {row for row in it.rows(loaded).items() if row[0] not in it.imported}
        if not model.compaction:
            back = {row for row in back if deletes(step, row[0])}
        possible = set(it.rows(reached).items()) | back
        return cls(it.database, it.name, certain if it.load else None, possible)


def ask(handler: Handler, name: str, counting: bool, timeout: int) -> int | set[Row]:
    """Only a count shows a row that is served twice."""
    how = {"consistency_level": "Strong", "timeout": timeout}
    if counting:
        return int(handler.query(name, "", ["count(*)"], **how)[0]["count(*)"])
    found = handler.query(name, "id >= 0", ["version"], **how)
    return {(row["id"], row["version"]) for row in found}


def fault(found: int | set[Row], moments: list[Moment]) -> str | None:
    """An answer has what is there at every moment, and nothing that is there at none."""
    loaded = [it.certain for it in moments if it.certain is not None]
    certain = set.intersection(*loaded) if loaded else set()
    possible = set[Row]().union(*(it.possible for it in moments))
    if isinstance(found, int):
        fits = len(certain) <= found <= len(possible)
        return None if fits else f"{found} rows, expected {len(certain)} to {len(possible)}"
    given = {key for key, _ in found & possible}  # a query gives a key only once
    missing, extra = sorted(it for it in certain if it[0] not in given), sorted(found - possible)
    if not missing and not extra:
        return None
    return f"{len(missing)} rows are missing {missing[:3]} and {len(extra)} too many {extra[:3]}"


class Overlapping(Teller):
    """The answers are judged after the step, when the model knows both ends."""

    before: dict[int, Moment]
    may_refuse: bool
    answers: Future[list[tuple[int, Json]]]

    def moments(self, step: Step) -> dict[int, Moment]:
        """Of the step's collections; a step without any may disturb all that is loaded."""
        return {
            on: Moment.of(self.model, it, step)
            for on, it in self.model.collections.items()
            if on in step.collections or (it.load and not step.collections)
        }

    def tell(self, step: Step, record: Json) -> None:
        self.before, ended = self.moments(step), Event()
        self.may_refuse = step.kind.startswith("kill") or time.monotonic() < self.grace_until
        timeout = READ_TIMEOUT_AFTER_KILL if self.may_refuse else READ_TIMEOUT
        asked = [
            (on, partial(ask, self.client[it.database], it.name))
            for on, it in self.before.items()
            if it.certain is not None or step.kind == "load"
        ]

        def answers() -> Iterator[tuple[int, Json]]:
            for counting, (on, call) in itertools.cycle(itertools.product((True, False), asked)):
                yield on, outcome(partial(call, counting, timeout))
                if ended.wait(PAUSE):
                    return

        self.answers = self.pool.submit(lambda: list(answers()))
        try:
            super().tell(step, record)
        finally:
            ended.set()

    def read(self, step: Step, number: int, record: Json) -> None:
        super().read(step, number, record)
        answers, after = self.answers.result(), self.moments(step)
        record["reads meanwhile"] = sum("answer" in result for _, result in answers)
        for on, result in answers:
            first = self.before[on]
            moments = [first, after[on]] if on in after else [first]
            served = {(it.database, it.name) for it in moments} == {(first.database, first.name)}
            served &= on in after and all(it.certain is not None for it in moments)
            if "answer" in result and (wrong := fault(result["answer"], moments)):
                raise Broken("wrong rows meanwhile", f"meanwhile {first.name}: {wrong}")
            if "code" in result and served and not self.may_refuse:
                detail = f"meanwhile {first.name}: code {result['code']} ({result['text']})"
                raise Broken("read refused meanwhile", detail)
