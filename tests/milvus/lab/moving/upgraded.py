"""A group that is set up as the last release's manual says is upgraded under a writing Milvus."""

import json
from pathlib import Path

from harness.checks import require
from harness.processes import Command, Processes
from harness.waiting import wait_for
from lab import story
from lab.living.table import Table
from lab.living.upgrade import LEVEL, Mixed
from lab.milvus import BRISK, Standalone
from lab.moving.site import until_sessions_end

SETTINGS = """
[milvus]
require_consent = true
revoke_dead_processes = true

[backup]
to = "{}"
"""


class Configured(Mixed):
    def command(self, member: int) -> Command:
        return [*super().command(member), "--config", self.data.with_suffix(".toml")]


class Upgraded:
    def __init__(self, old: Path, processes: Processes, data: Path) -> None:
        self.group = Configured(processes, data / "group", old)
        self.group.coordinator = False
        (data / "group.toml").write_text(SETTINGS.format(data / "backups"))
        self.milvus = Standalone(processes, data / "milvus", self.group)
        self.milvus.settings |= BRISK | {"COMMON_SESSION_TTL": "10"}
        self.milvus.settings["DATACOORD_ENABLECOMPACTION"] = "false"

    def run(self, found: dict[str, object]) -> None:
        """An insert that fails ends the run. Milvus also restarts under an old and a new leader."""
        group = self.group
        group.start()
        self.milvus.start()
        story.connect()
        table = Table("upgraded")
        table.fill(2, 400)
        table.load()
        for member, leader in ((2, 1), (3, 2), (1, 3)):
            with table.written(deletes=False):
                group.upgrade(member)
                group.hand_over(leader)
                self.goes_on(table, leader)
            self.restart(table)
        with table.written(deletes=False):
            group.order("member", "raise-level", LEVEL)
            self.goes_on(table, 3)
        self.restart(table)
        found["rows"] = table.inserted

    def goes_on(self, table: Table, leader: int) -> None:
        before = table.inserted
        wait_for("more inserts", 60, lambda: table.inserted > before + 400)
        self.group.agrees(leader)
        self.milvus.check()
        table.check()

    def restart(self, table: Table) -> None:
        table.flush()
        self.milvus.stop()
        until_sessions_end(self.group)
        self.milvus.start()
        wait_for("all rows", 60, table.readable)
        findings = json.loads(self.group.ask("health", "-o", "json").stdout)["findings"]
        steps = [it for it in findings if "quorate milvus" in it["remedy"]]
        paused = [it for it in findings if it["reason"] == "milvus_restart_due"]
        require(not steps + paused, f"the upgrade asks for a new step: {steps + paused}")
