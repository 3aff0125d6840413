"""The client's own record of rows and names, against which every row of every answer is held."""

import contextlib
import math
import re
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field

import quorate

import rows
from judge import Search, WrongAnswer


@dataclass
class Import:
    channel: str
    segment: quorate.NewSegment
    returned: float = math.inf


@dataclass(eq=False)
class Tenant:
    collection_id: int
    name: str
    # Its rows begin with this. No other tenant has it, not even one with the same id and name.
    serial: int
    channel: str  # the one that is written to
    imports: list[Import] = field(default_factory=list)
    log: list[str] = field(default_factory=list)
    written_at: list[float] = field(default_factory=list)  # of each line of the log
    made: int = 0

    def new_rows(self, count: int, suffix: str = "") -> list[str]:
        self.made += count
        return [f"{self.serial}.{it}{suffix}" for it in range(self.made - count, self.made)]

    def is_named_in(self, text: str) -> bool:
        words = f"{self.name}|{self.channel}|collection {self.collection_id}"
        return bool(re.search(rf"\b({words})\b", text))

    def flaw(self, answer: quorate.Answer, began: float) -> str:
        """Why this cannot be its answer. An import under way may be missing, but only whole."""
        if self.channel not in answer.positions:
            return f"it has no position for {self.channel}"
        position = int(answer.positions[self.channel])
        least = sum(it < began for it in self.written_at)
        if not least <= position <= len(self.log):
            return f"its position {position} is not from {least} to {len(self.log)}"
        found = Counter(rows.unpacked(*answer.parts))
        written, deleted = rows.sorted_out(self.log[:position])
        for it in self.imports:
            imported = rows.unpacked(it.segment.metadata)
            if it.returned < began or imported[0] in found:
                written += imported
        true = Counter(set(written) - set(deleted))
        return "" if found == true else f"it lacks {[*true - found]}, and adds {[*found - true]}"


@dataclass(kw_only=True)
class NamedSearch(Search):
    name: str
    existed: bool  # the name, during all of it


class Names:
    def __init__(self) -> None:
        # Until when a search by a name may begin, and find this tenant, or nobody.
        self.meanings = defaultdict[str, dict[Tenant | None, float]](lambda: {None: math.inf})

    def of(self, tenant: Tenant) -> list[str]:
        return [name for name, it in self.meanings.items() if it.get(tenant) == math.inf]

    @contextlib.contextmanager
    def giving(self, names: dict[str, Tenant | None]) -> Iterator[None]:
        """Around the call that gives these names to these tenants, or to nobody."""
        for name, tenant in names.items():
            self.meanings[name][tenant] = math.inf
        yield
        for name, tenant in names.items():
            meanings = self.meanings[name]
            meanings |= {it: min(at, time.monotonic()) for it, at in meanings.items()}
            meanings[tenant] = math.inf

    async def search(
        self, router: quorate.Router, name: str, query: bytes, timeout: float, accept_stale: bool
    ) -> NamedSearch:
        began, answer, error = time.monotonic(), None, ""
        try:
            answer = await router.search(name, query, timeout=timeout, accept_stale=accept_stale)
        except quorate.QuorateError as failure:
            error = f"{failure.reason}: {failure}"
        meant = [it for it, until in self.meanings[name].items() if until >= began]
        stale = bool(answer and answer.stale)
        if stale and not accept_stale:
            raise WrongAnswer(f"{name}: a stale answer that nobody accepted")
        if answer and not stale:
            flaws = {it.serial: it.flaw(answer, began) for it in meant if it}
            if all(flaws.values()):
                raise WrongAnswer(f"{name} has answered {answer}; by tenant that it means: {flaws}")
        return NamedSearch(
            began,
            time.monotonic(),
            accept_stale,
            stale,
            error,
            name=name,
            existed=None not in meant,
        )
