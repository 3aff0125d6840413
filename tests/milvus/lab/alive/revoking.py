"""Groups that revoke the leases of dead query nodes, or of all dead processes."""

import re

from harness.groups import Quorate
from harness.processes import Command, tool
from harness.waiting import wait_for


class Revoking(Quorate):
    def command(self, member: int) -> Command:
        return [*super().command(member), "--milvus-revoke-dead-nodes"]


class RevokingAll(Quorate):
    def command(self, member: int) -> Command:
        return [*super().command(member), "--milvus-revoke-dead-processes"]

    def await_connections(self, ports: set[int]) -> None:
        """Waits until the leader holds one to each port."""
        pid = self.members[wait_for("a leader", 10, self.leader)].popen.pid

        def look() -> bool:
            listed = tool("ss", "-Htnp", "state", "established")
            return ports <= set(map(int, re.findall(rf":(\d+) +users:.*pid={pid},", listed)))

        wait_for(f"the leader to connect to {ports}", 30, look)
