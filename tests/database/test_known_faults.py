"""The judge of tenants must find what was wrong in release 0.2.0, each within ten seeds."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import released
from cluster import EXAMPLE
from harness.paths import ROOT

# The fault, the kind of query node, and the judge's objection.
KNOWN = [
    ("drain", "plain", "StuckDrain"),
    ("compact_and_change_leader", "package", "ChangedDirective"),
    ("move_names", "package", "WrongCollection"),
    ("create_what_exists", "package", "Overwritten"),
    ("a_load_crashes", "package", "Contagion"),
    ("bad_queries", "package", "Contagion"),
    ("fill_the_nodes", "package", "Unexplained"),
]


@pytest.mark.parametrize(("fault", "kind", "objection"), KNOWN)
def test_it_is_found(
    work: Path, old: str, fault: str, kind: str, objection: str, pytestconfig: pytest.Config
) -> None:
    # With today's messages, which the example imports. The old code uses none of the new ones.
    package = released.build_package(released.unpack(old, work / "release"), ROOT / "proto")
    path = os.pathsep.join(map(str, [package, EXAMPLE, ROOT / "tests/e2e"]))
    command = [sys.executable, str(Path(__file__).with_name("as_released.py")), str(work)]
    command += [kind, str(pytestconfig.getoption("tenants")), fault]
    env = os.environ | {"LAB_QUORATE": old, "PYTHONPATH": path}
    verdict = subprocess.check_output(command, env=env, text=True).splitlines()[-1]
    print(verdict)
    assert verdict.startswith(f"{objection} in seed")
