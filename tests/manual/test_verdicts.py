"""Whatever has become of three members, `health` gives one verdict for all orders of their
addresses, and an operator who does only what it says gets a sound group."""

import itertools
import json
import random
import re
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import pytest

from harness import network
from harness.backups import Three
from harness.checks import Failed
from harness.groups import MEMBERS
from harness.links import Network, address, between
from harness.paths import ETCDCTL
from harness.processes import Processes, tool
from harness.remedies import Shell, printed
from harness.waiting import wait_for

UP, DOWN, EMPTY, CUT = FATES = "up", "down", "empty", "cut"
# Whether an empty member waits for a command, rejoins, or has rejoined once within the hour.
BY_HAND, REJOINS, AGAIN = "by_hand", "rejoins", "again"
PATIENCE = 60


class Verdict(NamedTuple):
    code: int
    findings: list[dict[str, str]]

    def texts(self) -> set[str]:
        return {it["text"] for it in self.findings}


class Struck(Three):
    """Each member has a host of its own, so that it can be cut off from the others."""

    def __init__(self, links: Network, data: Path, mode: str) -> None:
        super().__init__(links.processes, data)
        self.links, self.mode, self.cuts = links, mode, ExitStack()
        self.fates = dict.fromkeys(MEMBERS, UP)
        self.around = lambda member, command: [*links.inside(member), *command]
        rejoins = str(mode != BY_HAND).lower()
        self.settings = {"QUORATE_INSECURE": "true", "QUORATE_AUTO_REJOIN": rejoins}

    def host(self, member: int) -> str:
        return address(member)

    def those(self, *fates: str) -> list[int]:
        return [member for member, fate in self.fates.items() if fate in fates]

    def etcdctl(self, member: int, *arguments: str) -> str:
        return tool(
            ETCDCTL, "--command-timeout=30s", "--endpoints", self.endpoint(member), *arguments
        )

    def health(self, order: tuple[int, ...]) -> Verdict:
        clients = ",".join(self.environment(it)["QUORATE_CLIENT_LISTEN"] for it in order)
        patience = "10s" if self.members else "1s"
        done = self.ask("health", "-o", "json", "--coordinators", clients, "--timeout", patience)
        findings = json.loads(done.stdout or "{}").get("findings", [])
        # A group without keys has a note on Milvus.
        return Verdict(done.returncode, [it for it in findings if it["severity"] != "note"])

    def strike(self, fates: dict[int, str]) -> None:
        self.fates = fates
        self.cuts.enter_context(self.links.cut(between(self.those(CUT), MEMBERS)))
        for member in self.those(DOWN, EMPTY):
            self.kill(member)
        for member in self.those(EMPTY):
            shutil.rmtree(self.data / str(member))
            self.start_empty(member)

    def has_noticed(self, member: int) -> bool:
        """Whether this member, asked alone, tells what it can know of the others."""
        found, ups = self.health((member,)), self.those(UP)
        reasons = {it["reason"] for it in found.findings}
        if self.fates[member] == EMPTY:
            return reasons == {"member_shut_out" if ups else "no_group"}
        sees = self.fates if member in ups else dict.fromkeys(MEMBERS, CUT) | {member: UP}
        told = " ".join(found.texts())
        has_quorum = member in ups and len(ups) > 1
        return (
            has_quorum == (reasons <= {"member_away"})
            and has_quorum != ("there is no leader" in told)
            and all(
                (f"member {other} has lost its data" in told) == (fate == EMPTY)
                and (f"member {other} does not answer" in told) == (fate in (DOWN, CUT))
                for other, fate in sees.items()
            )
        )

    def settle(self) -> None:
        if self.mode == REJOINS and len(self.those(UP)) > 1:
            self.fates |= dict.fromkeys(self.those(EMPTY), UP)
        try:
            wait_for(
                str(self.fates), PATIENCE, lambda: all(map(self.has_noticed, self.members)), 0.2
            )
        except Failed as error:
            error.add_note(str({it: self.health((it,)) for it in self.members}))
            raise

    def verdict(self) -> Verdict:
        self.settle()
        orders = list(itertools.permutations(MEMBERS))
        with ThreadPoolExecutor(3) as pool:
            found = dict(zip(orders, pool.map(self.health, orders), strict=True))
        print(self.fates, found[MEMBERS])
        assert found == dict.fromkeys(orders, found[MEMBERS])
        return found[MEMBERS]

    def follow(self, verdict: Verdict) -> None:
        """Does the first thing that the first remedy says."""
        remedy = verdict.findings[0]["remedy"] if self.members else "start"
        shell = Shell(self.processes, self.shell())
        if remedy.startswith("start"):
            if "fix the network" in remedy:
                self.cuts.close()
                self.fates |= dict.fromkeys(self.those(CUT), UP)
            for member in self.those(DOWN):
                self.start_empty(member)
                self.fates[member] = UP
            return
        if survivor := re.match(r"stop Milvus and member (\d)", remedy):
            self.terminate(int(survivor[1]))
            recover = printed(remedy, "quorate member recover")
            assert "repeat with --yes" in shell.run(recover, code=4)
            steps = re.findall(r"^  (quorate member add .*)", shell.run(f"{recover} --yes"), re.M)
            self.start_empty(int(survivor[1]))
        elif self.those(EMPTY) == list(MEMBERS):
            listed = " ".join(map(self.addresses, MEMBERS))
            steps = [printed(remedy, "quorate member bootstrap", MEMBERS=listed)]
        else:
            steps = [printed(remedy, "quorate member replace")]
        for step in steps:
            shell.run(step)
        self.fates |= dict.fromkeys(self.those(EMPTY), UP)


def cases() -> Iterator[object]:
    """The gate has the two kinds that users have met, and two more that a seed draws."""
    every = [
        (fates, mode)
        for fates in itertools.product(FATES, repeat=3)
        for mode in ((BY_HAND, REJOINS, AGAIN) if EMPTY in fates else (BY_HAND,))
    ]
    drawn = random.Random(1).sample([it for it in every if it[1] != AGAIN], 2)
    quick = [((EMPTY, UP, UP), AGAIN), ((EMPTY, UP, EMPTY), REJOINS), *drawn]
    for fates, mode in every:
        marks = [] if (fates, mode) in quick else [pytest.mark.slow]
        yield pytest.param(fates, mode, id="-".join([*fates, mode]), marks=marks)


@pytest.fixture
def links(private_network: None, processes: Processes) -> Iterator[Network]:
    with network.further():
        yield Network(processes)


@pytest.mark.parametrize(("fates", "mode"), list(cases()))
def test_one_verdict_and_its_remedy(
    links: Network, work: Path, fates: tuple[str, ...], mode: str
) -> None:
    group, struck = Struck(links, work / "group", mode), dict(zip(MEMBERS, fates, strict=True))
    group.start()
    group.etcdctl(1, "put", "before", "kept")
    for member in MEMBERS:
        group.caught_up(member)
    for member in (it for it in MEMBERS if mode == AGAIN and struck[it] == EMPTY):
        group.strike(dict.fromkeys(MEMBERS, UP) | {member: EMPTY})
        group.fates[member] = UP
        group.settle()
    group.strike(struck)

    while (verdict := group.verdict()) != Verdict(0, []):
        has_quorum, before = len(group.those(UP)) > 1, dict(group.fates)
        assert verdict.code == (0 if has_quorum else 6 if group.members else 5)
        for remedy in (it["remedy"] for it in verdict.findings if not has_quorum):
            assert not re.search("wait|by itself|member (replace|update)", remedy), remedy
        if group.those(UP) and len(group.those(EMPTY)) == 2:
            assert verdict.findings[0]["remedy"].startswith("stop Milvus")
        group.follow(verdict)
        assert group.fates != before, f"the remedy has changed nothing: {verdict}"

    assert group.voters() == set(MEMBERS)
    kept = [] if set(fates) == {EMPTY} else ["before", "kept"]
    for member in MEMBERS:
        group.caught_up(member)
        group.etcdctl(member, "put", "after", str(member))
        assert group.etcdctl(member, "get", "before").split() == kept
