"""A rolling upgrade of Quorate beneath a Milvus that is written to and read."""

import json
from pathlib import Path

from pymilvus import utility

from harness.checks import Failed
from harness.groups import MEMBERS, Quorate
from harness.processes import Command, Processes
from harness.waiting import wait_for
from lab.living.scene import Scene, nodes, restart
from lab.living.table import TIMEOUT, Table
from lab.meter import Wrong
from lab.milvus import Separate
from lab.stories.calls import imported
from lab.stories.client import Client
from lab.story import vector

LEVEL = "11"


class Mixed(Quorate):
    """Founded by the last release, whose members are replaced one by one."""

    def __init__(self, processes: Processes, data: Path, old: Path) -> None:
        super().__init__(processes, data, True)
        self.old, self.upgraded = old, set[int]()

    @property
    def binary(self) -> Path:
        return super().binary if self.upgraded else self.old

    def command(self, member: int) -> Command:
        program, *arguments = super().command(member)
        return [program if member in self.upgraded else self.old, *arguments]

    def upgrade(self, member: int) -> None:
        self.terminate(member)
        self.upgraded.add(member)
        self.start_member(member)
        self.caught_up(member)

    def agrees(self, leader: int) -> None:
        """No member has exited, all have decided alike, and each gives a verdict."""
        self.check()
        wait_for(f"member {leader} to lead", 10, lambda: self.leader() == leader)
        self.order("member", "witness")
        for member in MEMBERS:
            done = self.ask("health", "--coordinators", self.addresses(member).partition(",")[2])
            if done.returncode not in (0, 6):
                raise Failed(f"`health` at member {member}: {done.stdout}{done.stderr}")


def upgrade(scene: Scene) -> None:
    """A new leader among old members serves rightly, and proposes nothing that they do not know."""
    group = scene.group
    assert isinstance(group, Mixed)
    milvus = scene.separate()
    table, resting = Table("upgraded"), Table("resting")
    for each in (table, resting):
        each.fill(2, 400)
        each.load()

    def lead(member: int, stage: str) -> None:
        scene.found["stage"] = stage
        group.hand_over(member)
        group.agrees(member)
        table.check()

    with table.written(), scene.read(table, flawless=False):
        lead(1, "all members are old")
        group.upgrade(2)
        lead(1, "a new member follows")
        lead(2, "a new member leads two old ones")
        partitions(scene.data)
        victim = scene.busiest(milvus)
        killed = scene.inside.server(victim)
        milvus.kill(f"querynode-{victim}")
        wait_for("all rows after a killed query node", 30, table.readable)
        restart(milvus, victim)
        # It is healthy a moment before it has its session, and the old one is still there.
        wait_for("its new session", 30, lambda: scene.inside.server(victim) > killed)
        group.agrees(2)
        lead(1, "an old member leads again")
        group.upgrade(3)
        lead(3, "a new member leads one old one")
        group.upgrade(1)
        lead(3, "all members are new")
        group.order("member", "raise-level", LEVEL)
        scene.found["stage"] = "the level is raised"
        move(scene, milvus, resting)
        group.agrees(3)
    for each in (table, resting):
        each.check()


def move(scene: Scene, milvus: Separate, table: Table) -> None:
    def held(node: int) -> set[int]:
        return {
            it.id for it in scene.inside.distribution(node).segments if it.collection == table.id
        }

    def is_settled() -> bool:
        copies = [segment for node in nodes(milvus) for segment in held(node)]
        return len(copies) == len(set(copies))

    # The killed node made the balancer move segments, and only a copy that serves can be moved.
    wait_for("each segment to have one copy", 30, is_settled)
    target, *_, source = sorted(nodes(milvus), key=lambda node: len(held(node)))
    segment, server = min(held(source)), scene.inside.server
    utility.load_balance(table.name, server(source), [server(target)], [segment], timeout=TIMEOUT)
    wait_for("the segment to move", 20, lambda: segment in held(target) - held(source))


def partitions(folder: Path) -> None:
    """Each call that changes what a loaded collection serves."""
    table = Table("parted")
    table.fill(1, 100)
    table.load()
    it = table.collection

    def holds(after: str, rows: int) -> None:
        found = {row["id"] for row in it.query("id >= 0", timeout=TIMEOUT)}
        if found != set(range(rows)):
            raise Wrong(f"after {after} there are {len(found)} rows, not the first {rows}")

    new = it.create_partition("new", timeout=TIMEOUT)
    new.insert([list(range(100, 150)), [vector(key) for key in range(100, 150)]], timeout=TIMEOUT)
    holds("create_partition", 150)
    new.release(timeout=TIMEOUT)
    holds("the release of a partition", 100)
    it.load(["new"], timeout=TIMEOUT)
    holds("the load of a partition", 150)
    file = folder / "rows.json"
    file.write_text(
        json.dumps({"rows": [{"id": key, "v": vector(key)} for key in range(150, 200)]})
    )
    imported(Client()["default"], table.name, "new", [file])
    it.load(_refresh=True, timeout=TIMEOUT)
    holds("a refresh", 200)
