"""Imports with bad input, and with failures half-way. Each case has new stores."""

import importlib
from pathlib import Path

import pytest

from moving import halfway
from moving.scene import staged

# The cases, by the module of `moving` that has a function for each.
MODULES = {
    "sources": "dry-run prefix left-behind tls login nospace old-etcd wrong-source has-keys quota",
    "milvus": "arrived astray flush-limit woodpecker refused",
    "left_behind": "old-etcd-guarded shared-etcd-guarded unguarded",
    "protection": "keeps-tls tls-in-files keeps-login",
    "files": "snapshots damaged",
    "switches": "abort foreign members not-stopped forwarded disarmed half watch leases huge",
    "alive": "unheard loopback cut-off unnamed",
    "states": "ways large-values directory last-member taken-over",
    "users": "users by-hand own-root late-user changed-users stopped-users no-root",
    "halfway": "compacted restarted unreachable twice",
}
CASES = {case: module for module, cases in MODULES.items() for case in cases.split()}
QUICKEST = {"dry-run", "old-etcd-guarded", "abort", "watch", "damaged", "woodpecker"}


@pytest.mark.parametrize(
    "case", [pytest.param(it, marks=pytest.mark.gate if it in QUICKEST else ()) for it in CASES]
)
def test_an_import(case: str, work: Path, found: dict[str, object]) -> None:
    play = getattr(importlib.import_module(f"moving.{CASES[case]}"), case.replace("-", "_"))
    with staged(work, case) as scene:
        play(scene)
    found |= scene.found


@pytest.mark.defaults(seeds=range(1, 21))
def test_kills(seed: int, work: Path, found: dict[str, object]) -> None:
    with staged(work, "kills", seed) as scene:
        halfway.kills(scene)
    found |= scene.found
