"""How a router keeps a query that ends its node from ending one node after the other.

Most nodes die for reasons of their own, and a query that ends one takes other searches with it. So
one death proves nothing, nor do two. A query is found guilty only by a death during its trial,
when no other trial runs, in this router or on its nodes.
docs/quarantine.md has the rules.
"""

import asyncio
import contextlib
import functools
import hashlib
import math
import random
import secrets
from collections.abc import AsyncIterator
from dataclasses import dataclass, field

from ._deaths import Call, Death, Deaths
from ._errors import QuorateError, Unavailable
from ._runtime import Tasks, log, now
from ._search_pb2 import Care
from ._transport import Connections

PAUSE_SECONDS, PAUSE_FACTOR, PAUSE_SECONDS_MAX = 30.0, 4, 480.0
# How long deaths count, and how long a pause is remembered after its end.
DEATH_SECONDS, GUILT_SECONDS = 60.0, 3600.0
# So many times in a row a collection may lose nodes under queries that were never answered.
ROUNDS_MAX = 4
DEATHS_MAX = 4
# That a try becomes a trial. The routers that saw the same deaths would else all try at once.
TRIAL_CHANCE = 1 / 3
# Nodes that died together leave many suspects, too many to try one by one if searches are slow.
PATIENCE_SECONDS = 1.0
# How long a suspect waits for nodes to finish their loads.
LOADS_SECONDS = 5.0
# A node is watched for a multiple of the time that it had the query, within these bounds.
WATCH_FACTOR, WATCH_SECONDS_MIN, WATCH_SECONDS_MAX = 4, 0.3, 10.0
WATCH_TRIAL_SECONDS, SETTLE_SECONDS = 5.0, 0.25
# In place of a digest: all queries of the collection.
ALL = b""


@dataclass
class Query:
    """One search, through all its tries."""

    collection: str | int
    content: bytes
    put_off_at: float = math.inf  # since when it waits for its turn

    @functools.cached_property
    def digest(self) -> bytes:
        return hashlib.blake2b(self.content, digest_size=16).digest()


@dataclass(eq=False)
class Attempt:
    query: Query
    collection_id: int
    began_at: float = field(default_factory=now)
    care: Care | None = None
    is_alone: bool = False  # it is a trial, and no other has run beside it
    unanswered: list[str] = field(default_factory=list)
    calls: list[Call[Attempt]] | None = None  # those that are watched, once it has ended

    def is_over(self) -> bool:
        return self.calls is not None and all(it.is_over() for it in self.calls)


@dataclass
class _Case:
    """What speaks against the queries of one collection."""

    # By the digest of each query that has not been answered since.
    deaths: dict[bytes, set[Death]] = field(default_factory=dict)
    since_answer: set[Death] = field(default_factory=set)
    # When the round of each death began. Nodes that had their queries at the same time are one.
    rounds: dict[Death, float] = field(default_factory=dict)
    # By digest: until when, and for how many seconds.
    pauses: dict[bytes, tuple[float, float]] = field(default_factory=dict)
    round_at: float = -math.inf
    guilty_at: float = -math.inf
    answered_at: float = -math.inf
    forget_at: float = -math.inf

    def unexplained(self) -> set[Death]:
        lately = now() - DEATH_SECONDS
        return {it for deaths in self.deaths.values() for it in deaths if it[1] > lately}

    def count_rounds(self, deaths: set[Death]) -> int:
        return len({self.rounds[it] for it in deaths})


class Suspects:
    def __init__(self, nodes: Connections, tasks: Tasks) -> None:
        self._deaths = Deaths(nodes, tasks, self._judge)
        self._cases: dict[int, _Case] = {}
        self._trials: list[Attempt] = []
        self._unsettled: list[Attempt] = []  # suspects that a node may still be running

    @contextlib.asynccontextmanager
    async def attempt(
        self, query: Query, collection_id: int, deadline: float
    ) -> AsyncIterator[Attempt]:
        """Raises QUERY_QUARANTINED, before or after it; or Unavailable while it has to wait."""
        attempt = Attempt(query, collection_id)
        self._admit(attempt, deadline)
        try:
            yield attempt
        except BaseException as error:
            seconds = max(WATCH_FACTOR * (now() - attempt.began_at), WATCH_SECONDS_MIN)
            is_silent = isinstance(error, Unavailable) and error.reason == "UNREACHABLE"
            if is_silent and attempt.is_alone:  # it may have begun just before its deadline
                seconds = max(seconds, WATCH_TRIAL_SECONDS)
            until = now() + min(seconds, WATCH_SECONDS_MAX)
            addresses = set(attempt.unanswered)
            attempt.calls = [Call(attempt, it, attempt.began_at, until) for it in addresses]
            for call in attempt.calls:
                self._deaths.watch(call)
            is_put_off = isinstance(error, Unavailable) and error.reason == "OVERLOADED"
            query.put_off_at = min(query.put_off_at, now()) if is_put_off else math.inf
            if attempt.care:
                self._unsettled = [it for it in (*self._unsettled, attempt) if not it.is_over()]
            if is_silent:
                with contextlib.suppress(TimeoutError):  # the next try is to know of all deaths
                    async with asyncio.timeout(min(SETTLE_SECONDS, (deadline - now()) / 2)):
                        for call in attempt.calls:
                            await call.has_died.wait()
                self._refuse_if_guilty(attempt)
            raise
        attempt.calls = []
        self._clear(attempt)

    def _case_of(self, attempt: Attempt) -> _Case | None:
        case = self._cases.get(attempt.collection_id)
        return case if case and now() < case.forget_at else None

    def _admit(self, attempt: Attempt, deadline: float) -> None:
        if not (case := self._case_of(attempt)):
            return
        self._refuse_if_guilty(attempt)
        query, is_watched = attempt.query, now() < case.guilty_at + PAUSE_SECONDS
        deaths = case.deaths.get(query.digest, set()) | case.since_answer
        is_repeated = case.count_rounds(deaths) > 1
        if not (is_watched or deaths):
            return
        attempt.care, waited = Care(), max(now() - query.put_off_at, 0.0)
        if waited < min(LOADS_SECONDS, deadline - now()):
            attempt.care.spares_loads = is_watched or is_repeated
        alike = (it for it in self._unsettled if it.collection_id == attempt.collection_id)
        if any(it.query.digest == query.digest and not it.is_over() for it in alike):
            raise Unavailable(
                f"a node may still run this query of {query.collection}", "UNREACHABLE"
            )
        if len(deaths) < 2:
            return
        self._trials = [it for it in self._trials if not it.is_over()]
        is_patient = is_repeated or waited < PATIENCE_SECONDS
        if is_patient and (self._trials or random.random() > TRIAL_CHANCE):
            query.put_off_at = min(query.put_off_at, now())
            message = f"{_named(deaths)} ended under searches of {query.collection}"
            raise Unavailable(f"{message}, which now wait for their turn", "UNREACHABLE")
        for it in self._trials:
            it.is_alone = False
        self._trials.append(attempt)
        attempt.is_alone, attempt.care.trial = is_patient, is_patient * secrets.randbits(64)

    def _refuse_if_guilty(self, attempt: Attempt) -> None:
        if not (case := self._case_of(attempt)):
            return
        for digest in (ALL, attempt.query.digest):
            if (left := case.pauses.get(digest, (-math.inf, 0.0))[0] - now()) > 0:
                metadata = {
                    "collection_id": str(attempt.collection_id),
                    "refused": "query" if digest else "collection",
                    "retry_after_ms": str(math.ceil(1000 * left)),
                }
                message = _verdict(attempt, case, digest, left)
                raise QuorateError(message, "QUERY_QUARANTINED", metadata) from None

    def _clear(self, attempt: Attempt) -> None:
        if (case := self._case_of(attempt)) and attempt.began_at > case.round_at:
            case.since_answer, case.answered_at = set(), now()
            case.deaths.pop(attempt.query.digest, None)
            case.pauses.pop(attempt.query.digest, None)
            if not (case.deaths or case.pauses):
                del self._cases[attempt.collection_id]

    def _judge(self, deaths: list[tuple[Attempt, Death]]) -> None:
        self._cases = {it: case for it, case in self._cases.items() if now() < case.forget_at}
        for case in self._cases.values():
            _forget_old(case)
        for attempt, death in deaths:
            self._note(attempt, death)
        for attempt, _ in deaths:
            case, digest = self._cases[attempt.collection_id], attempt.query.digest
            if attempt.began_at < case.guilty_at:
                continue
            # Refusing single queries is of no use if ever new ones end nodes.
            is_another = bool(case.pauses) and digest not in case.pauses
            if len(case.since_answer) >= DEATHS_MAX:
                is_another |= not case.since_answer <= case.deaths[digest]
            is_unmended = ALL in case.pauses and case.answered_at < case.guilty_at
            is_watched = attempt.began_at < case.guilty_at + PAUSE_SECONDS
            if attempt.is_alone:
                _pause(attempt, case, digest)
            is_proven = attempt.is_alone and (is_another or is_unmended)
            if is_proven or is_watched or self._is_the_only_link(case):
                _pause(attempt, case, ALL)

    def _note(self, attempt: Attempt, death: Death) -> None:
        case = self._cases.setdefault(attempt.collection_id, _Case())
        if death not in case.rounds and attempt.began_at > case.round_at:
            case.round_at = death[1]
        case.rounds.setdefault(death, case.round_at)
        case.deaths.setdefault(attempt.query.digest, set()).add(death)
        case.since_answer.add(death)
        case.forget_at = max(case.forget_at, now() + DEATH_SECONDS)

    def _is_the_only_link(self, case: _Case) -> bool:
        """A search whose time is over before its collection is loaded again never gets a trial."""
        deaths = case.unexplained()
        if case.count_rounds(deaths) < ROUNDS_MAX or case.guilty_at > now() - DEATH_SECONDS:
            return False
        return not any(deaths <= it.unexplained() for it in self._cases.values() if it is not case)


def _pause(attempt: Attempt, case: _Case, digest: bytes) -> None:
    _, before = case.pauses.get(digest, (0.0, 0.0))
    seconds = min(PAUSE_FACTOR * before or PAUSE_SECONDS, PAUSE_SECONDS_MAX)
    case.pauses[digest], case.guilty_at = (now() + seconds, seconds), now()
    case.forget_at = max(case.forget_at, now() + seconds + GUILT_SECONDS)
    log.error("%s", _verdict(attempt, case, digest, seconds))


def _forget_old(case: _Case) -> None:
    lately, long_ago = now() - DEATH_SECONDS, now() - GUILT_SECONDS
    case.pauses = {it: pause for it, pause in case.pauses.items() if pause[0] > long_ago}
    case.deaths = {
        digest: deaths
        for digest, deaths in case.deaths.items()
        if digest in case.pauses or any(at > lately for _, at in deaths)
    }
    known = case.since_answer.union(*case.deaths.values())
    case.rounds = {death: at for death, at in case.rounds.items() if death in known}


def _verdict(attempt: Attempt, case: _Case, digest: bytes, seconds: float) -> str:
    what = "this query" if digest else "queries"
    deaths = case.deaths.get(digest) or set(case.rounds)
    return (
        f"{what} of collection {attempt.query.collection} ended {_named(deaths)}; the router "
        f"refuses {'it' if digest else 'all its queries'} for {math.ceil(seconds)} s. "
        "See the logs of those nodes"
    )


def _named(deaths: set[Death]) -> str:
    latest = sorted(deaths, key=lambda it: it[1])[-DEATHS_MAX:]
    return f"the query nodes at {', '.join(address for address, _ in latest)}"
