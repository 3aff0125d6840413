"""A Milvus moves from etcd to Quorate, and back."""

from pathlib import Path

import pytest

from harness.processes import Processes
from lab.moving.migrate import Migration
from lab.moving.rescue import Rescue
from lab.moving.standalone import OneMachine


@pytest.mark.parametrize(("shape", "signal"), [("separate", "KILL"), ("standalone", "TERM")])
def test_a_live_switch(
    shape: str, signal: str, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    """The signal stops the frozen etcd. No Milvus moves twice: every move ends its watches as
    compacted, and a data node of 2.3.5 panics the fourth time that it hears that."""
    Migration(processes, work, shape == "separate", found).run(signal)


@pytest.mark.parametrize("how", ["stopped", "embedded"])
def test_a_take_over(how: str, processes: Processes, work: Path, found: dict[str, object]) -> None:
    OneMachine(processes, work, found).run(how == "embedded", how == "stopped")


@pytest.mark.parametrize("log", ["with-log", "without-log"])
def test_a_rescue(log: str, processes: Processes, work: Path, found: dict[str, object]) -> None:
    Rescue(processes, work, found).rescue(log == "without-log")
