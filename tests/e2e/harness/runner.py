"""For suites without pytest: a network, a folder, a summary in JSON and an exit code."""

import json
import os
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import NoReturn

from harness import network
from harness.checks import Failed
from harness.omission import LeftOut, announce
from harness.paths import TOOLS
from harness.processes import Processes

Test = Callable[[Processes, Path, dict[str, object]], None]


class Interrupted(BaseException):
    """Somebody wants us to end."""


def interrupted(number: int, frame: FrameType | None) -> None:
    """Ends as after an error, so that everything that was started ends too."""
    del frame
    raise Interrupted(f"interrupted by {signal.Signals(number).name}")


def save_logs(data: Path) -> Path:
    """Beside the installed tools: a rare failure may not come again when `--keep` is given."""
    saved = TOOLS / "failed" / data.name
    for logs in data.glob("**/logs/"):
        shutil.copytree(logs, saved / logs.relative_to(data), dirs_exist_ok=True)
    return saved


def judged(test: Test, keep: Path | None, within: Path | None) -> int:
    """Runs it, and prints what was found."""
    begin, found = time.monotonic(), dict[str, object]()
    with tempfile.TemporaryDirectory(prefix="quorate-lab-", dir=within) as folder:
        data = (keep or Path(folder)).absolute()
        try:
            with Processes(data / "logs") as processes:
                test(processes, data, found)
        except (Failed, Interrupted) as error:
            found["failed"] = str(error)
            found["logs"] = str(keep or save_logs(data))
    found["seconds"] = round(time.monotonic() - begin, 1)
    print(json.dumps(found, indent=2, ensure_ascii=False), flush=True)
    return 1 if "failed" in found else 0


def conclude(test: Test, keep: Path | None, within: Path | None = None) -> NoReturn:
    """Runs it and exits. Its data go to `keep`, or else to a temporary folder in `within`."""
    try:
        network.enter()
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            # What `nohup` ignores must not end us, but the programs under test must still get it.
            is_ignored = signal.getsignal(number) == signal.SIG_IGN
            signal.signal(number, (lambda *_: None) if is_ignored else interrupted)
        code = judged(test, keep, within)
    except LeftOut as reason:
        code = announce(reason)
    sys.stdout.flush()
    os._exit(code)  # without waiting for calls that nobody answers any more
