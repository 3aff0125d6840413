"""Processes that end with us, however we end."""

import shlex
import signal
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self

from harness.checks import Failed

Command = list[str | Path]


def tool(
    *command: str | Path,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
    given: str | None = None,
    seconds: float | None = 600,
    with_stderr: bool = False,
) -> str:
    """Runs a program that must succeed, and returns what it printed. `given` is its input."""
    line = shlex.join(map(str, command))
    try:
        done = subprocess.run(
            command, cwd=cwd, env=env, input=given, timeout=seconds, capture_output=True, text=True
        )
    except FileNotFoundError as error:
        raise Failed(f"there is no `{error.filename}`") from error
    if done.returncode != 0:
        raise Failed(f"`{line}` failed:\n{done.stdout[-4000:]}{done.stderr}".rstrip())
    return done.stdout + done.stderr if with_stderr else done.stdout


class Process:
    """A process that was started, and its log."""

    def __init__(self, name: str, popen: subprocess.Popen[bytes], log: Path) -> None:
        self.name, self.popen, self.log = name, popen, log

    def running(self) -> bool:
        return self.popen.poll() is None

    def check(self) -> None:
        """Fails when it has ended."""
        if not self.running():
            raise Failed(f"{self.name} ended:\n{self.tail()}")

    def signal(self, number: signal.Signals) -> None:
        self.popen.send_signal(number)

    def kill(self) -> None:
        """Ends it at once."""
        self.popen.kill()
        self.popen.wait()

    def exited(self, seconds: float = 60) -> int:
        """Waits for its exit code."""
        try:
            return self.popen.wait(seconds)
        except subprocess.TimeoutExpired:
            raise Failed(f"{self.name} still runs after {seconds} s:\n{self.tail()}") from None

    def tail(self) -> str:
        """The end of its log, for a message."""
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-15:])


class Processes:
    """All that was started; `with` ends them. To be used by the main thread alone: the kernel
    ends a child when the thread that started it ends."""

    def __init__(self, logs: Path) -> None:
        self.logs, self.started = logs, list[Process]()
        logs.mkdir(parents=True, exist_ok=True)

    def start(
        self,
        name: str,
        command: Sequence[str | Path],
        env: Mapping[str, str] | None = None,
        cwd: Path | None = None,
    ) -> Process:
        log = self.logs / f"{name}.log"
        with log.open("ab") as out:
            popen = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "--", *command],
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=subprocess.STDOUT,
                env=env,
                cwd=cwd,
                start_new_session=True,  # a signal for all of us would end them before we can
            )
        process = Process(name, popen, log)
        self.started = [*(other for other in self.started if other.running()), process]
        return process

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        for process in reversed(self.started):
            if process.running():
                process.kill()
