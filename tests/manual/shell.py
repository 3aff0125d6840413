"""Runs the commands of a page in one shell, as a reader would type them."""

import os
from collections.abc import Sequence
from itertools import zip_longest
from pathlib import Path

from harness.checks import Failed
from harness.paths import ROOT, TOOLS
from harness.processes import Processes
from transcript import SHOW_EXIT_CODE, Step, is_as_shown

SECONDS_MAX = 300
# The examples run on a tmpfs: on a busy or nearly full disk, `health` would rightly say more than
# the page shows. It vanishes with the shell, so the logs are copied out.
PROLOGUE = """\
mount -t tmpfs -o size=4g tmpfs "$TMPDIR" && cd "$TMPDIR" && ln -s "$ROOT/docs" docs || exit
trap 'find "$TMPDIR" -name "*.log" -exec cp -t "$WORK/logs" {} +' EXIT
"""
# With process ids of its own, all that the shell starts ends with it.
ISOLATED = ["unshare", "--pid", "--mount-proc", "--kill-child"]


def script(steps: Sequence[Step]) -> str:
    """It exits at the first failure, unless the page goes on to show the exit code."""
    text = PROLOGUE
    for at, (step, following) in enumerate(zip_longest(steps, steps[1:])):
        may_fail = following and following.command == SHOW_EXIT_CODE
        if step.command != SHOW_EXIT_CODE:  # `trap` would overwrite the code
            text += f"trap {'-' if may_fail else 'exit'} ERR\n"
        text += f'{{ {step.command}\n}} &> "$WORK/printed/{at}"\n'
    return text


def follow(
    steps: Sequence[Step], programs: Sequence[Path], processes: Processes, work: Path
) -> None:
    """Fails, with all that was printed, unless every step does what the page shows."""
    for folder in ("printed", "scratch"):
        (work / folder).mkdir()
    (work / "page.sh").write_text(script(steps))
    environment = {
        "PATH": os.pathsep.join([*map(str, programs), os.environ["PATH"]]),
        # The shell has no network.
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": str(TOOLS / "wheels"),
        "ROOT": str(ROOT),
        "TMPDIR": str(work / "scratch"),
        "WORK": str(work),
    }
    shell = processes.start("shell", [*ISOLATED, "bash", work / "page.sh"], environment)
    try:
        code = shell.exited(SECONDS_MAX)
        problems = [f"the last command below failed with {code}"] if code else []
    except Failed:
        problems = [f"the last command below still ran after {SECONDS_MAX} s"]

    session = ""
    for at, step in enumerate(steps):
        output = work / "printed" / str(at)
        if not output.exists():
            problems.append(f"not reached: $ {step.command}")
            break
        printed = output.read_text(errors="replace")
        session += f"$ {step.command}\n{printed}"
        if not is_as_shown(step, printed):
            problems.append(f"$ {step.command}\n{printed}but the page shows:\n{step.shown}")
    if problems:
        raise Failed("\n".join([*problems, "--- the whole session", session]))
