"""Seeded faults in a service for many tenants, with each kind of query node."""

import json
import os
import subprocess
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
import quorate

import tenant_faults as faults
from harness.paths import ROOT
from health import Unexplained
from service import KINDS
from tenant_seeds import Fault, plan, run

AGENT = "LAB_QUERY_AGENT"


@pytest.fixture(scope="module")
def agent() -> None:
    """The Rust agent is built, unless the environment names the program."""
    if AGENT not in os.environ:
        build = ["cargo", "build", "--example", "piped_query_node", "--message-format=json"]
        built = map(json.loads, subprocess.check_output(build, cwd=ROOT).splitlines())
        os.environ[AGENT] = next(it["executable"] for it in built if it.get("executable"))


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize("kind", ["mixed", *KINDS])
async def test_all_faults(work: Path, kind: str, seed: int, pytestconfig: pytest.Config) -> None:
    await run(work, seed, kind, pytestconfig.getoption("tenants"), plan(seed))


@pytest.mark.parametrize(
    ("fault", "trouble"),
    [(faults.segments_break, "searches fail"), (faults.fill_the_nodes, "not handed off")],
)
async def test_a_silent_health_is_found(
    work: Path, monkeypatch: pytest.MonkeyPatch, fault: Fault, trouble: str
) -> None:
    monkeypatch.setattr(quorate.Operator, "health", AsyncMock(return_value=[]))
    with pytest.raises(Unexplained, match=trouble):
        await run(work, 1, "package", 4, [fault])


@pytest.mark.gate
async def test_a_few_tenants(work: Path) -> None:
    chosen = [faults.drain, faults.move_names, faults.create_what_exists, faults.drop_and_create]
    await run(work, 1, "plain", 4, [*chosen, faults.go_cold])
