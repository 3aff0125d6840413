"""A cluster that several tests use in turn, since its start takes longer than most of them."""

from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import cast

import pytest

from harness.processes import Processes


class Kept:
    """There is at most one at a time, because all use the same ports."""

    def __init__(self, folders: pytest.TempPathFactory) -> None:
        self.folders, self.stack = folders, ExitStack()
        self.name, self.running = "", object()

    def cluster[T](self, name: str, start: Callable[[Processes, Path], T]) -> T:
        """The one that runs, if it has this name, or else a new one."""
        if name != self.name:
            self.end()
            folder = self.folders.mktemp(name)
            self.running = start(self.stack.enter_context(Processes(folder / "logs")), folder)
            self.name = name
        print(f"the logs of this cluster are in {self.folders.getbasetemp()}/{name}current")
        return cast(T, self.running)

    def end(self) -> None:
        self.stack.close()
        self.name, self.running = "", None
