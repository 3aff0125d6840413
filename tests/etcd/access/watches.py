"""A watch that stays open while keys and permissions change."""

from collections.abc import Iterator
from typing import NamedTuple

from access.calls import Call, call, shown
from access.judge import Known, denial, is_refusal
from access.trio import OURS, Login, Trio
from wire import Message

REOPEN = ("needs a new token", "has lost its permission")


class Watch(NamedTuple):
    asked: Call
    who: Login
    streams: list[Iterator[Message]]

    def is_revoked(self, trio: Trio) -> bool:
        """Whether etcd would refuse to create it now."""
        return bool(denial(trio.etcds[0].ask(self.asked, self.who.tokens[0])))

    def finish(self, trio: Trio, is_revoked: bool) -> None:
        """Compares the events up to a last put, which a revoked watch must not get."""
        key = self.asked.request.create_request.key or b"\0"
        last = trio.ask(call("Put", key=key))[0].header.revision
        (theirs, _), (ours, end) = (events(self.streams[it], last) for it in (0, OURS))
        trio.judge.seen["events"] += len(theirs)
        is_ended = denial(end) or any(it in shown(end) for it in REOPEN)
        if is_revoked and is_ended and ours == theirs[: len(ours)]:
            trio.judge.known[Known.REVOKED_WATCH] += 1
        elif is_revoked or ours != theirs:
            kind = "a revoked watch goes on" if is_revoked else "other events"
            said = f"etcd: {theirs}\n  Quorate: {ours}, then {shown(end)}"
            trio.judge.differs(kind, f"{self.who}: {self.asked}\n  {said}")


def events(stream: Iterator[Message], last: int) -> tuple[list[str], Message]:
    """With the answer that ended them."""
    found = list[str]()
    while not is_refusal(answer := next(stream)):
        found += map(shown, answer.events)
        if any(it.kv.mod_revision == last for it in answer.events):
            break
    return found, answer
