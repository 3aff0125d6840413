"""One process of `compare`: `compare_job.py FOLDER CALLS PART...` writes FOLDER/report.

A part is a seed, `cases` or `plant`. Each begins with empty stores.
"""

import pickle
import sys
from pathlib import Path

from harness.processes import Processes
from harness.runner import conclude


def job(processes: Processes, data: Path, found: dict[str, object]) -> None:
    from compare import cases, plant
    from compare.pair import fresh
    from compare.report import Report
    from compare.walk import Walk

    total = Report()
    for part in sys.argv[3:]:
        found["last part"] = part
        if part == "cases":
            total.add(cases.run(processes, data))
        elif part == "plant":
            total.add(plant.run(processes, data))
        else:
            report = Report(f"seed {part}")
            with fresh(processes, data, report) as pair:
                Walk(pair, int(part)).run(int(sys.argv[2]))
            total.add(report)
    (data / "report").write_bytes(pickle.dumps(total))


if __name__ == "__main__":
    conclude(job, Path(sys.argv[1]))
