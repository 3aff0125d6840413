"""The command that docs/systemd.md puts before a restart. `--old` runs the members on a release."""

import subprocess
from pathlib import Path

import pytest

from harness.processes import Process, Processes
from harness.waiting import wait_for
from samples import documented


@pytest.mark.usefixtures("private_network")
def test_a_member_may_stop_only_while_the_others_are_a_quorum(
    binary: Path, processes: Processes, work: Path, pytestconfig: pytest.Config
) -> None:
    program = pytestconfig.getoption("old") or binary
    ports = {member: 17400 + 10 * member for member in (1, 2, 3)}

    def start(member: int, data: str = "data") -> Process:
        listen = enumerate(("client", "peer", "http"), ports[member])
        flags = [f"--{name}-listen=127.0.0.1:{port}" for port, name in listen]
        flags += [f"--member={member}", f"--data-dir={work}/{data}-{member}"]
        return processes.start(f"member-{member}", [program, "serve", *flags])

    def ask(*words: str) -> subprocess.CompletedProcess[str]:
        command = [str(binary), "member", *words, f"--coordinators=127.0.0.1:{ports[1]}"]
        return subprocess.run(command, capture_output=True, text=True, timeout=60)

    def may_stop(member: int) -> int:
        assert documented("quorate member may-stop")[:2] == ["N", "&&"]
        return ask("may-stop", str(member), "--timeout=3s").returncode

    members = {member: start(member) for member in ports}
    listed = [f"{n}=127.0.0.1:{port + 1},127.0.0.1:{port}" for n, port in ports.items()]
    founded = ask("bootstrap", *listed, "--wait-for-members=30s")
    assert founded.returncode == 0, founded.stderr
    wait_for("three voters", 30, lambda: may_stop(1) == may_stop(2) == may_stop(3) == 0)
    assert may_stop(4) == 3

    members[3].kill()
    wait_for("a leader", 30, lambda: may_stop(3) == 0)
    refusal = ask("may-stop", "2")
    assert refusal.returncode == 4 and "member 3 does not answer" in refusal.stderr
    members[3] = start(3, "empty")
    wait_for("an empty member", 30, lambda: "without its data" in ask("may-stop", "2").stderr)
    members[3].kill()
    members[3] = start(3)
    wait_for("member 3 to return", 30, lambda: may_stop(2) == 0)

    members[2].kill()
    members[3].kill()
    assert may_stop(1) == 5
