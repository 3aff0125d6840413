"""What the plugin promises, tried on small suites."""

import os
import subprocess
import sys
from pathlib import Path

from harness.omission import LEFT_OUT

SUITE = """
import socket
import pytest
from harness.omission import LeftOut

@pytest.fixture
def absent():
    raise LeftOut("no such fixture")

def test_lacks_a_fixture(absent): pass
def test_lacks_a_tool(): raise LeftOut("no such tool")
def test_passes(): pass
async def test_fails(): assert False
def test_network(private_network): assert "lo" in dict(socket.if_nameindex()).values()

@pytest.mark.slow
def test_slow(): assert False
"""


def run(work: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    (work / "test_suite.py").write_text(SUITE)
    command = [sys.executable, "-m", "pytest", "-p", "harness.plugin", *arguments]
    env = os.environ | {"PYTHONPATH": str(Path(__file__).parent)}
    return subprocess.run(command, cwd=work, env=env, capture_output=True, text=True, timeout=300)


def test_an_omission_is_no_pass(work: Path) -> None:
    done = run(work, "-k", "lacks or passes")
    assert done.returncode == LEFT_OUT, done.stdout
    omitted = [line for line in done.stdout.splitlines() if line.startswith("LEFT OUT: ")]
    assert [line.rpartition(": ")[2] for line in omitted] == ["no such fixture", "no such tool"]


def test_an_omission_hides_no_failure(work: Path) -> None:
    assert run(work, "-k", "lacks or fails").returncode == 1


def test_slow_tests_run_only_when_asked_for(work: Path) -> None:
    assert run(work, "-k", "slow or passes").returncode == 0
    assert run(work, "-k", "slow or passes", "--all").returncode == 1


def test_a_private_network_must_be_asked_for(work: Path) -> None:
    assert "set `private_network = true`" in run(work, "-k", "network").stdout
    assert run(work, "-k", "network", "-o", "private_network=true").returncode == 0


def test_the_readme_shows_the_example() -> None:
    here = Path(__file__).parent
    for name in ("test_example.py", "install.py"):
        code = (here / name).read_text().partition("\n\n")[2]
        assert f"```python\n{code}```" in (here / "README.md").read_text()
