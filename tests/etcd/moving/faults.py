"""Runs the cases of `import-faults`, each with new stores. A failure does not stop the others."""

import argparse
import importlib
import time
from pathlib import Path

from harness.checks import Failed, require
from harness.processes import Processes
from moving import CASES
from moving.scene import staged
from stores import note


def run(options: argparse.Namespace, _: Processes, data: Path, found: dict[str, object]) -> None:
    unknown, failed = set(options.case) - set(CASES), []
    require(not unknown, f"unknown cases {sorted(unknown)}; there are {', '.join(CASES)}")
    for case in options.case or CASES:
        test = getattr(importlib.import_module(f"moving.{CASES[case]}"), case.replace("-", "_"))
        runs = {f"kills-{it}": it for it in options.seeds} if case == "kills" else {case: 1}
        for name, seed in runs.items():
            note(name)
            begin = time.monotonic()
            try:
                with staged(data, name, seed) as scene:
                    test(scene)
                found[name] = scene.found | {"seconds": round(time.monotonic() - begin, 1)}
            except Failed as error:
                note(f"FAILED: {error}")
                failed.append(name)
    require(not failed, f"{', '.join(failed)}; the reasons are above")
