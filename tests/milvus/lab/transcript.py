"""Conversations with etcdctl, in a text that holds commands and answers alike.

    == NAME            a case; it begins without keys and leases
    =! NAME            a case that is not asked of etcd itself
    $ ARGUMENTS        runs etcdctl; lines that begin with `| ` are its standard input
    @ METHOD REQUEST   calls etcd's API: `@ KV/Range key: "a"`; for streams, a request a line
    & NAME ARGUMENTS   starts it beside the others
    < NAME LINES       waits for so many lines of its output, and shows what else comes at once
    " NAME LINES       the same, but shows no more than these
    ? WORDS ARGUMENTS  runs it again and again until it prints so many words
    . NAME             ends it as a user does (SIGINT)
    x NAME             kills it
Every other line is an answer; `[1]` is an exit code. What differs from run to run has a name in
both directions: `{r+1}` is the first revision of the case, `{L1}` the first lease, and
`{#L1}` the same as a number.
"""

import base64
import json
import re
import shlex
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path
from typing import Any

from harness.checks import Failed
from harness.etcd_client import Client
from harness.paths import ETCDCTL
from harness.waiting import wait_for
from lab import direct

PATIENCE = 15  # seconds for one answer
QUIET = 0.25  # what comes later than this after the awaited lines is not seen
REVISIONS = {"revision", "create_revision", "mod_revision", "compact_revision"}
LEASES = {"ID", "id", "lease"}
DIFFERENT = {"cluster_id", "member_id", "raft_term", "name"}
LEASE = r"\b[0-9a-f]{15,16}\b|(?<=^[le]/)[0-9a-f]+$"  # by itself, or in the key of a lock
NOISE = ('{"level":"warn"', '"ClusterID"', '"MemberID"', '"RaftTerm"')
MASKS = [
    (r"127\.0\.0\.1:\d+", "ADDRESS"),
    (r"took = [\d.]+.?s", "took = TIME"),
    (r"remaining\(\d+s\)", "remaining(TIME)"),
    # Id, version and size; who leads; term, index and applied index.
    (r"^(ADDRESS), \w+, [\d.]+, [\d.]+ .?B, \w+, false, \d+, \d+, \d+,", r"\1, STATUS,"),
    (r"^[0-9a-f]+, started, \S+, http", "MEMBER, started, NAME, http"),
]
MARKS = '$@&<"?.x'
# What a member answers from its own state, in etcd as well: it may lack another one's last write.
LOCAL = re.compile(r"(?i)watch|keep-?alive|consistency s|serializable|status|member list")
OFTEN = 9  # as many equal lines are shown as one


@dataclass
class Step:
    """A line that does something, and the answer that belongs to it."""

    line: str
    stdin: list[str] = field(default_factory=list)
    answer: list[str] = field(default_factory=list)

    def text(self) -> list[str]:
        return [self.line, *(f"| {line}".rstrip() for line in self.stdin), *self.answer]


@dataclass
class Case:
    """A conversation that begins anew; its title has the mark."""

    title: str
    steps: list[Step] = field(default_factory=list)

    def text(self) -> list[str]:
        return [self.title, *(line for step in self.steps for line in step.text())]


def read(path: Path) -> tuple[list[str], list[Case]]:
    """The head of the file, and its cases."""
    head, cases = list[str](), list[Case]()
    for line in path.read_text().splitlines():
        if line.startswith(("== ", "=! ")):
            cases.append(Case(line))
        elif not cases:
            head += [line] if line else []
        elif line[:1] in MARKS and line[1:2] == " ":
            cases[-1].steps.append(Step(line))
        elif line.startswith("|") and not cases[-1].steps[-1].answer:
            cases[-1].steps[-1].stdin.append(line[2:])
        elif line:
            cases[-1].steps[-1].answer.append(line)
    return head, cases


def gathered(lines: Iterable[str]) -> Iterator[str]:
    """Many equal lines as one that says how many."""
    for line, group in groupby(lines):
        count = len(list(group))
        yield from [line] * count if count < OFTEN else [f"{line} ({count} times)"]


def ordered(words: re.Match[str]) -> str:
    """The keys of a lease come in any order."""
    return " ".join(sorted(words.group().split()))


class Runner:
    """Runs cases against one group."""

    def __init__(self, endpoints: str) -> None:
        self.base = [str(ETCDCTL), f"--endpoints={endpoints}"]
        self.client = Client(endpoints)
        self.members = [Client(endpoint) for endpoint in endpoints.split(",")]
        self.revision, self.leases = 0, list[str]()
        self.beside = dict[str, subprocess.Popen[str]]()
        self.shown = dict[str, int]()

    def run(self, case: Case) -> Case:
        """The case with the answers of this group."""
        self.clean()
        with tempfile.TemporaryDirectory() as folder:
            self.folder = Path(folder)
            try:
                done = Case(case.title)
                for step in case.steps:
                    answer = list(gathered(self.step(step)))
                    done.steps.append(Step(step.line, step.stdin, answer))
                return done
            finally:
                for name in list(self.beside):
                    self.end(name, signal.SIGKILL)

    def clean(self) -> None:
        """No keys, no leases; revisions count from here."""
        self.call(["del", "", "--from-key"])
        for lease in self.call(["lease", "list"]).stdout.split("\n")[1:]:
            if lease:
                self.call(["lease", "revoke", lease])
        header = json.loads(self.call(["get", "none", "-w", "json"]).stdout)["header"]
        self.revision, self.leases = header["revision"], []

    def catch_up(self) -> None:
        """A linearizable read returns when its member has applied all that was acknowledged."""
        for member in self.members:
            member.prefix(b"none")

    def call(self, arguments: list[str], stdin: str = "") -> subprocess.CompletedProcess[str]:
        command = ["timeout", str(PATIENCE), *self.base, *arguments]
        return subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)

    def step(self, step: Step) -> Iterator[str]:
        mark, _, rest = step.line.partition(" ")
        if LOCAL.search(rest):
            self.catch_up()
        if mark == "$":
            done = self.call(self.arguments(rest), self.filled("\n".join(step.stdin)) + "\n")
            lines = self.normal(done.stdout)
            yield from sorted(lines) if rest == "lease list" else lines
            yield from self.normal(done.stderr)
            if done.returncode:
                yield f"[{done.returncode}]"
        elif mark == "@":
            method, _, request = rest.partition(" ")
            requests = [self.filled(line) for line in [request, *step.stdin] if line]
            for answer in direct.call(self.client, method, requests or [""]):
                plain = answer if isinstance(answer, str) else json.dumps(self.plain(answer))
                yield plain
        elif mark == "&":
            name, _, rest = rest.partition(" ")
            with (self.folder / name).open("w") as out:
                command = [*self.base, *self.arguments(rest)]
                self.beside[name] = subprocess.Popen(command, stdout=out, stderr=out, text=True)
            self.shown[name] = 0
        elif mark in {"<", '"'}:
            name, _, count = rest.partition(" ")
            came = self.awaited(name, int(count))
            yield from came if mark == "<" else came[: int(count)]
        elif mark == "?":
            count, _, rest = rest.partition(" ")
            arguments = self.arguments(rest)
            try:
                wait_for(
                    f"{count} words",
                    PATIENCE,
                    lambda: len(self.call(arguments).stdout.split()) == int(count),
                )
            except Failed as never:
                yield str(never)
        else:
            self.end(rest, signal.SIGINT if mark == "." else signal.SIGKILL)

    def awaited(self, name: str, count: int) -> list[str]:
        """So many new lines of a program beside; more, if more come."""
        path, before = self.folder / name, self.shown[name]
        until = time.monotonic() + PATIENCE
        while len(path.read_text().splitlines()) < before + count and time.monotonic() < until:
            time.sleep(0.02)
        time.sleep(QUIET)
        lines = path.read_text().splitlines()[before:]
        self.shown[name] += len(lines)
        return list(self.normal("\n".join(lines)))

    def end(self, name: str, how: signal.Signals) -> None:
        popen = self.beside.pop(name)
        popen.send_signal(how)
        popen.wait(10)

    def filled(self, text: str) -> str:
        """With the revisions and leases of this run in place of their names."""

        def revision(found: re.Match[str]) -> str:
            return str(self.revision + int(found.group(1) or 0))

        def puts(found: re.Match[str]) -> str:
            return "\n".join(f"put k{number} v" for number in range(int(found.group(1))))

        text = re.sub(r"\{r([+-]\d+)?\}", revision, text)
        text = re.sub(r"\{puts (\d+)\}", puts, text)
        text = re.sub(r"\{L(\d+)\}", lambda found: self.leases[int(found.group(1)) - 1], text)
        text = re.sub(
            r"\{#L(\d+)\}", lambda found: str(int(self.leases[int(found.group(1)) - 1], 16)), text
        )
        return re.sub(r"\{x(\d+)\}", lambda found: "x" * int(found.group(1)), text)

    def arguments(self, line: str) -> list[str]:
        return shlex.split(self.filled(line))

    def named(self, lease: str) -> str:
        if lease not in self.leases:
            self.leases.append(lease)
        return f"{{L{self.leases.index(lease) + 1}}}"

    def relative(self, revision: int) -> str:
        distance = revision - self.revision
        return f"r{distance:+d}" if distance else "r"

    def normal(self, output: str) -> Iterator[str]:
        """The output without what differs from run to run."""
        for line in output.splitlines():
            # The client's own log of its repetitions.
            if not line or line.startswith(NOISE):
                continue
            if line.startswith(("{", "[{")) and line.endswith(("}", "]")):
                yield json.dumps(self.plain(json.loads(line)), ensure_ascii=False)
                continue
            for pattern, mask in MASKS:
                line = re.sub(pattern, mask, line)
            line = re.sub(LEASE, lambda found: self.named(found.group().zfill(16)), line)
            line = re.sub(r"(?<=keys\(\[).*(?=\]\))", ordered, line)
            yield self.counted(line).rstrip()

    def counted(self, line: str) -> str:
        """With revisions in words or fields made relative."""

        def relative(found: re.Match[str]) -> str:
            return found.group(1) + self.relative(int(found.group(2)))

        return re.sub(r'^(compacted revision |"\w*Revision" : )(\d+)$', relative, line)

    def plain(self, value: Any, key: str = "") -> Any:  # noqa: ANN401
        """JSON without what differs, and with keys and values in clear."""
        if key == "Status":
            return sorted(set(value) - {"dbSize", "dbSizeInUse"})
        if key == "response_txn" or (isinstance(value, dict) and "members" in value):
            value = {**value, "header": {}}  # etcd leaves it empty here
        if isinstance(value, dict) and "granted-ttl" in value:
            left = 0 < value["ttl"] <= value["granted-ttl"]
            value = {**value, "ttl": "left" if left else value["ttl"]}
        if (
            isinstance(value, dict)
            and int(value.get("grantedTTL", 0)) >= int(value.get("TTL", 0)) > 0
        ):
            value = {**value, "TTL": "left"}
        if isinstance(value, dict):
            return {k: self.plain(v, k) for k, v in value.items() if k not in DIFFERENT}
        if isinstance(value, list):
            items = [self.plain(item, key) for item in value]
            return sorted(items) if key == "keys" else items
        if key in REVISIONS:
            return self.relative(int(value))
        if key in LEASES:
            return self.named(f"{int(value):016x}")
        if key in {"key", "value", "keys"}:
            return base64.b64decode(value).decode(errors="replace") if value else value
        if key in {"Endpoint", "clientURLs", "peerURLs"}:
            return "ADDRESS"
        return value
