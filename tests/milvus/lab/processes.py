"""Processes that end with us, however we end."""

import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self, TypeVar

T = TypeVar("T")


class Failed(Exception):
    """What was to be shown does not hold."""


def require(holds: object, otherwise: str) -> None:
    if not holds:
        raise Failed(otherwise)


def wait_for(what: str, seconds: float, look: Callable[[], T | None]) -> T:
    """The first answer that is true; fails when there was none in time."""
    until = time.monotonic() + seconds
    while True:
        found = look()
        if found:
            return found
        if time.monotonic() > until:
            raise Failed(f"waited {seconds:.0f} s for {what}")
        time.sleep(0.05)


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
