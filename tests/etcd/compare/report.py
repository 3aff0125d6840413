"""What a comparison has seen. Differences are grouped by kind, each with its shortest example."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from google.protobuf import message, text_format

from wire import Message, Status


def show(value: Message) -> str:
    is_message = isinstance(value, message.Message)
    text = text_format.MessageToString(value, as_one_line=True) if is_message else repr(value)
    text = " ".join(text.split())
    return text if len(text) < 700 else f"{text[:500]} … {text[-100:]} ({len(text)} characters)"


def mismatches(theirs: Message, ours: Message, at: str = "") -> Iterator[tuple[str, str]]:
    """Each place where two answers differ, and what both have there."""
    if type(theirs) is type(ours) and theirs == ours:
        return
    if isinstance(theirs, list) and isinstance(ours, list):
        for index, (one, other) in enumerate(zip(theirs, ours, strict=False)):
            yield from mismatches(one, other, f"{at}[{index}]")
        yield from mismatches(len(theirs), len(ours), f"{at}.length")
    elif isinstance(theirs, message.Message) and type(theirs) is type(ours):
        for it in theirs.DESCRIPTOR.fields:
            yield from mismatches(part(theirs, it), part(ours, it), f"{at}.{it.name}")
    else:
        if isinstance(theirs, Status) or isinstance(ours, Status):
            texts = (it.text if isinstance(it, Status) else "success" for it in (theirs, ours))
            at += " " + ", but here ".join(texts)
        yield at, f"  etcd:    {show(theirs)}\n  Quorate: {show(ours)}"


def part(whole: Message, descriptor: Message) -> object:
    value = getattr(whole, descriptor.name)
    if descriptor.is_repeated:
        return list(value)
    return None if descriptor.has_presence and not whole.HasField(descriptor.name) else value


@dataclass
class Report:
    place: str = ""
    calls: int = 0
    provoked: Counter[str] = field(default_factory=Counter)
    known: Counter[str] = field(default_factory=Counter)
    differences: Counter[str] = field(default_factory=Counter)
    examples: dict[str, str] = field(default_factory=dict)
    planted: dict[str, str | None] = field(default_factory=dict)

    def same(self, what: str, asked: object, theirs: object, ours: object) -> bool:
        """Records the first difference, if there is one."""
        for at, values in mismatches(theirs, ours, what):
            kind = re.sub(r"\[\d+\]|\d+", "", at).replace(".responses.response_txn.r", ".r")
            self.differs(kind, f"{at}\n  asked:   {show(asked)}\n{values}")
            return False
        return True

    def differs(self, kind: str, example: str) -> None:
        self.differences[kind] += 1
        self.keep(kind, f"  {self.place}, call {self.calls}: {example}")

    def keep(self, kind: str, example: str) -> None:
        self.examples[kind] = min(self.examples.get(kind, example), example, key=len)

    def add(self, other: Report) -> None:
        self.calls += other.calls
        self.provoked += other.provoked
        self.known += other.known
        self.differences += other.differences
        self.planted |= other.planted
        for kind, example in other.examples.items():
            self.keep(kind, example)
