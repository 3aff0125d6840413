"""The commands in a remedy of `quorate health`, and a shell that runs them as they are printed."""

import os
import re
from collections.abc import Mapping

from harness.checks import require
from harness.paths import ETCDCTL, quorate_binary
from harness.processes import Process, Processes

PLACEHOLDER = re.compile(r"(?<![\w/.-])[A-Z]+(?![\w/.-])")
# A shell that gets one of these unquoted does something else, or makes the file `ran`.
NAMES = ["two words", 'it\'s "so"', "a; touch ran", "$(touch ran)", "`touch ran`", "-x", "--yes"]


def commands(text: str) -> list[str]:
    return re.findall(r"`((?:quorate|etcdctl) [^`]*)`", text)


def printed(remedy: str, begins: str, **choices: object) -> str:
    """The one command that begins so. Nothing is changed but its words in capitals."""
    found = {it for it in commands(remedy) if it.startswith(begins)}
    require(len(found) == 1, f"not one command `{begins}` in: {remedy}")
    command = found.pop()
    unknown = set(PLACEHOLDER.findall(command)) - set(choices)
    require(not unknown, f"`{command}` leaves {sorted(unknown)} to the user")
    return PLACEHOLDER.sub(lambda word: str(choices[word[0]]), command)


class Shell:
    """Has `quorate` and `etcdctl` on its PATH, and in `variables` where they find the group."""

    def __init__(self, processes: Processes, variables: Mapping[str, str]) -> None:
        self.processes, self.folder = processes, processes.logs.parent
        programs = self.folder / "programs"
        if not programs.exists():
            programs.mkdir()
            (programs / "quorate").symlink_to(quorate_binary())
            (programs / "etcdctl").symlink_to(ETCDCTL)
        self.variables = {**os.environ, **variables, "PATH": f"{programs}:{os.environ['PATH']}"}

    def start(self, command: str) -> Process:
        name = f"remedy-{len(list(self.processes.logs.glob('remedy-*'))) + 1}"
        print(f"{name}: $ {command}")
        return self.processes.start(name, ["bash", "-c", command], self.variables, self.folder)

    def run(self, command: str, code: int = 0) -> str:
        """What it prints; it must exit with this code."""
        said = finished(self.start(command), code)
        require(not (self.folder / "ran").exists(), f"a name in `{command}` has run")
        return said


def finished(process: Process, code: int = 0) -> str:
    found = process.exited(180)
    said = process.log.read_text(errors="replace")
    require(found == code, f"{process.name} exited with {found}:\n{said}")
    return said
