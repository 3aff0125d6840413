"""The example in README.md."""

from harness.groups import Quorate
from harness.paths import ETCDCTL
from harness.processes import tool
from harness.waiting import wait_for


def test_a_key_outlives_the_leader(group: Quorate) -> None:
    tool(ETCDCTL, f"--endpoints={group.endpoints}", "put", "colour", "green")
    killed = group.kill_leader()
    wait_for("the others to take writes", 30, group.writable)

    group.start_member(killed)
    group.caught_up(killed)
    found = tool(ETCDCTL, f"--endpoints={group.endpoint(killed)}", "get", "colour")
    assert found.split() == ["colour", "green"]
