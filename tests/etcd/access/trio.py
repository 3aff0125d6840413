"""Both etcds and a group of three, which get the same calls and so keep the same state."""

import random
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from access.calls import ENDED, Call, Port, call
from access.judge import ALLOWED, Judge, denial, is_refusal
from compare.pair import Diverged, is_local
from harness.etcd_server import Source
from harness.groups import Group, Quorate
from harness.paths import TOOLS
from harness.processes import Processes
from reference import BUILT
from wire import Message

OURS = 2
CHANGES_OF_ACCESS = (
    *("AuthEnable", "AuthDisable", "UserAdd", "UserDelete", "UserChangePassword", "UserGrantRole"),
    *("UserRevokeRole", "RoleAdd", "RoleDelete", "RoleGrantPermission", "RoleRevokePermission"),
)
WRITES = (
    *("Put", "DeleteRange", "Txn", "Compact", "LeaseGrant", "LeaseRevoke", "Lock", "Unlock"),
    *("Campaign", "Proclaim", "Resign", *CHANGES_OF_ACCESS),
)
# A member of etcd, too, judges these by what it has applied so far.
LOCAL = ("Watch", "Status", "Hash", "MemberList", "Defragment", "MoveLeader", "Snapshot")
PROBE = call("Range", key=b"no such key")


@dataclass
class Login:
    name: str
    password: str = ""
    tokens: list[str] = field(default_factory=lambda: [""] * 3)  # one for each store
    is_outdated: bool = False

    def __str__(self) -> str:
        return f"{self.name} (outdated)" if self.is_outdated else self.name


Hole = Callable[[Call, Login], object]


@contextmanager
def fresh(processes: Processes, data: Path) -> Iterator[list[Group]]:
    stores = list[Group]()
    for number, version in enumerate(BUILT):
        etcd = Source(processes, data / version, port=12379 + 100 * number)
        etcd.programs = TOOLS / f"etcd-{version}/usr/bin"
        etcd.flags += ["--bcrypt-cost=4", "--auth-token-ttl=86400", "--log-level=error"]
        stores.append(etcd)
    stores.append(Quorate(processes, data / "quorate", False))
    for store in stores:
        store.start()
        for member in store.members:
            store.caught_up(member)
    yield stores
    for store in stores:
        store.check()
        store.stop()
        shutil.rmtree(store.data)


def joined(stream: Iterator[Message]) -> Message:
    """Each store cuts a range into pieces of its own size."""
    *pieces, end = stream
    if end != ENDED or not pieces:
        return end
    for piece in pieces[1:]:
        pieces[0].MergeFrom(piece)
    return pieces[0]


class Trio:
    def __init__(self, stores: list[Group], judge: Judge, seed: int) -> None:
        self.etcds = [Port(it.endpoint(1)) for it in stores[:OURS]]
        self.members = [Port(stores[OURS].endpoint(it)) for it in stores[OURS].numbers]
        self.judge, self.random = judge, random.Random(seed)
        self.root = Login("root")
        # Planted faults that are not found yet: Quorate gets such a call with root's token.
        self.holes = dict[str, Hole]()

    def look(self, asked: Call) -> Message:
        """What etcd tells root."""
        return self.etcds[0].ask(asked, self.root.tokens[0])

    def catch_up(self, member: Port) -> None:
        member.must(PROBE, self.root.tokens[OURS])

    def ask(self, asked: Call, who: Login | None = None) -> list[Message]:
        return self.start(asked, who or self.root)[0]

    def start(self, asked: Call, who: Login) -> tuple[list[Message], list[Iterator[Message]]]:
        """The first answer of each store, which is judged, and those that follow."""
        ports, tokens = [*self.etcds, self.random.choice(self.members)], list(who.tokens)
        if asked.name in LOCAL or is_local(asked.name.removesuffix("Stream"), asked.request):
            self.catch_up(ports[OURS])
        hole = next((name for name, fits in self.holes.items() if fits(asked, who)), None)
        if hole:
            tokens[OURS] = self.root.tokens[OURS]
        streams = [port.answers(asked, token) for port, token in zip(ports, tokens, strict=True)]
        answers = [joined(it) if asked.name == "RangeStream" else next(it) for it in streams]
        kind = self.judge.weigh(asked, str(who), answers)
        if hole and kind and kind.startswith(ALLOWED):
            del self.holes[hole]
        if asked.name in WRITES and not all(map(is_refusal, answers)):
            # Where only some denied it, root does it, so that the walk can go on.
            for number, port in enumerate(ports):
                if denial(answers[number]):
                    answers[number] = port.ask(asked, self.root.tokens[number])
            if any(map(is_refusal, answers)):
                raise Diverged(f"{who}: {asked}")
        return answers, streams

    def close(self) -> None:
        for port in (*self.etcds, *self.members):
            port.channel.close()
