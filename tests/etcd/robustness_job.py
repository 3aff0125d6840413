"""One round of `robustness`: `robustness_job.py FOLDER SEED plant|plain RELEASE...`.

It writes FOLDER/report.
"""

import json
import sys
from pathlib import Path

from harness.checks import Failed
from harness.processes import Processes
from harness.runner import conclude


def job(processes: Processes, data: Path, found: dict[str, object]) -> None:
    from robustness.round import Round

    seed, mode, *releases = sys.argv[2:]
    try:
        found |= Round(processes, data, int(seed), list(map(Path, releases))).run(mode == "plant")
    except Failed as error:
        found["broken"] = [str(error)]
    (data / "report").write_text(json.dumps(found))


if __name__ == "__main__":
    conclude(job, Path(sys.argv[1]))
