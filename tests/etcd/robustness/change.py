"""A change of the members that runs into the faults, and is completed after them."""

import json
import shutil

from harness.checks import require
from harness.command_line import Typed
from harness.hosted_groups import HostedQuorate
from harness.waiting import wait_for
from stores import note

PRECONDITION, UNAVAILABLE = 4, 5


class Change:
    """Without a `kind` it does nothing."""

    def __init__(self, group: HostedQuorate, kind: str | None, victim: int) -> None:
        self.group, self.kind, self.victim = group, kind, victim
        self.before, new = set(group.numbers), len(group.numbers) + 1
        joining = {"add": {new}, "replace_machine": {new}, "replace_disk": {victim}}
        self.joining = joining.get(kind or "", set())
        self.leaving = set() if kind in (None, "add") else {victim}
        self.after = self.before - self.leaving | self.joining
        self.arguments = {
            None: [],
            "add": ["add", group.addresses(new)],
            "remove": ["remove", str(victim)],
            "replace_disk": ["replace", str(victim)],
            "replace_machine": ["replace", str(victim), "--by", group.addresses(new)],
        }[kind]
        self.typed: Typed | None = None

    def prepare(self) -> None:
        if self.kind == "replace_disk":
            self.group.kill(self.victim)
            shutil.rmtree(self.group.data / str(self.victim))
        for member in self.joining:
            self.group.start_empty(member)

    def begin(self) -> None:
        if self.kind and not self.typed:
            note(f"member {' '.join(self.arguments)}")
            self.typed = Typed(self.group, "member", *self.arguments)

    def complete(self) -> None:
        if not self.typed:
            return
        code = self.typed.process.exited()
        self.typed.expect(code in (0, PRECONDITION, UNAVAILABLE), f"exit code {code}")
        self.group.numbers = tuple(self.before - self.leaving)
        if code:
            wait_for("the change of members to be completed", 30, self.repeat)
        voters = self.group.voters()
        require(voters == self.after, f"the voters are {voters}, not {self.after}")
        for member in self.before - self.after:
            self.group.terminate(member)

    def repeat(self) -> bool:
        """As docs/members.md advises. It is refused until the members that it needs keep up."""
        rows = json.loads(self.group.order("member", "list", "-o", "json"))
        arguments = self.arguments
        if self.victim not in {row["member"] for row in rows}:
            if not self.joining:
                return True
            arguments = ["add", *map(self.group.addresses, self.joining)]
        done = self.group.ask("member", *arguments)
        note(f"member {' '.join(arguments)} again: {done.returncode} {done.stderr.strip()}")
        require(done.returncode in (0, PRECONDITION, UNAVAILABLE), done.stderr)
        return done.returncode == 0
