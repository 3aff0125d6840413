"""A group whose operator does what `quorate health` prints, and nothing else."""

import json
import shutil
import subprocess
import uuid
from pathlib import Path

from harness.backups import Three
from harness.checks import Failed
from harness.groups import Group
from harness.paths import ETCDCTL
from harness.processes import Processes, tool
from harness.remedies import Shell, printed
from harness.waiting import wait_for

PATIENCE = 120
# Under the root of Milvus, because a switch asks before it moves the keys of other clients.
BEFORE = "by-dev/kv/before"


def ctl(endpoints: str, *arguments: str, given: str | None = None) -> str:
    flags = [f"--endpoints={endpoints}", "--command-timeout=30s", "--dial-timeout=30s"]
    return tool(ETCDCTL, *flags, *arguments, given=given)


def read(endpoints: str, key: str) -> str:
    return ctl(endpoints, "get", key, "--print-value-only").strip()


def refusal(group: Group, *arguments: str, given: str = "") -> str:
    """What etcdctl says of a call that must fail."""
    command = [str(ETCDCTL), f"--endpoints={group.endpoints}", *arguments]
    done = subprocess.run(command, input=given, capture_output=True, text=True, check=False)
    assert done.returncode != 0, f"etcdctl {arguments} is served: {done.stdout}"
    return done.stderr


class Advised(Three):
    def __init__(self, processes: Processes, data: Path) -> None:
        super().__init__(processes, data)
        self.moved = set[int]()

    def host(self, member: int) -> str:
        return "127.0.0.2" if member in self.moved else "127.0.0.1"

    def client(self, member: int) -> str:
        return self.environment(member)["QUORATE_CLIENT_LISTEN"]

    def choices(self, member: int) -> dict[str, object]:
        """What its operator knows of a member."""
        peer = self.environment(member)["QUORATE_PEER_LISTEN"]
        return {"N": member, "PEER": peer, "CLIENT": self.client(member)}

    def begin(self) -> None:
        """With a key that no remedy may lose."""
        self.start()
        ctl(self.endpoints, "put", BEFORE, "kept")
        for member in self.numbers:
            self.caught_up(member)

    def empty(self, member: int) -> None:
        """Starts it on an empty directory."""
        if member in self.members:
            self.kill(member)
        shutil.rmtree(self.data / str(member), ignore_errors=True)
        self.start_empty(member)

    def findings(self, member: int) -> list[dict[str, str]] | None:
        """None: the member has not answered."""
        done = self.ask("health", "-o", "json", "--coordinators", self.client(member))
        return json.loads(done.stdout).get("findings") if done.stdout else None

    def remedy(self, reason: str, says: str = "", at: int = 1) -> str:
        """Waits until that member has the finding, with these words in its text."""

        def look() -> str | None:
            findings = self.findings(at) or []
            # During an election, the quorum is the only remedy.
            if reason != "no_quorum" and any(it["reason"] == "no_quorum" for it in findings):
                return None
            found = (it for it in findings if it["reason"] == reason)
            return next((it["remedy"] for it in found if says in it["text"]), None)

        try:
            return wait_for(f"{reason} with `{says}`", PATIENCE, look, 0.2)
        except Failed as error:
            error.add_note(f"member {at} has {self.findings(at)}")
            raise

    def last_words(self, member: int, says: str) -> str:
        """All that `health` prints at a member that its group has left, and that serves no call."""

        def look() -> str | None:
            done = self.ask("health", "--coordinators", self.client(member))
            said = done.stdout + done.stderr
            return said if says in said else None

        return wait_for(f"member {member} to say `{says}`", PATIENCE, look, 0.2)

    def terminal(self) -> Shell:
        return Shell(self.processes, self.shell() | {"ETCDCTL_ENDPOINTS": self.endpoints})

    def follow(self, remedy: str, begins: str, **choices: object) -> str:
        return self.terminal().run(printed(remedy, begins, **choices))

    def is_rid_of(self, reason: str) -> None:
        """Waits until every member that runs is healthy, and does not have that finding."""

        def is_gone(member: int) -> bool:
            done = self.ask("health", "-o", "json", "--coordinators", self.client(member))
            return done.returncode == 0 and f'"{reason}"' not in done.stdout

        try:
            wait_for(f"the end of {reason}", PATIENCE, lambda: all(map(is_gone, self.members)), 0.2)
        except Failed as error:
            error.add_note(str({it: self.findings(it) for it in self.members}))
            raise

    def is_mended(self, reason: str, before: str = "kept") -> None:
        """The finding is gone, all that run have a vote, and etcdctl is served by each of them."""
        self.is_rid_of(reason)
        assert self.voters() == set(self.members)
        for endpoint in map(self.endpoint, self.members):
            value = uuid.uuid4().hex
            ctl(endpoint, "put", "after", value)
            assert (read(endpoint, BEFORE), read(self.endpoints, "after")) == (before, value)
