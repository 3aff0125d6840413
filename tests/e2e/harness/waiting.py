"""Waits for a condition with a deadline, so that no test has to sleep."""

import asyncio
import inspect
import time
from collections.abc import Callable

from harness.checks import Failed


def wait_for[T](what: str, seconds: float, look: Callable[[], T | None], every: float = 0.05) -> T:
    """The first answer that is true; fails when there was none in time."""
    until = time.monotonic() + seconds
    while True:
        found = look()
        if found:
            return found
        if time.monotonic() > until:
            raise Failed(f"waited {seconds:.0f} s for {what}")
        time.sleep(every)


async def until(what: str, holds: Callable[[], object], seconds: float = 45.0) -> None:
    """For tests with an event loop, which must keep running. `holds` may be a coroutine."""
    deadline = time.monotonic() + seconds
    while not (await found if inspect.isawaitable(found := holds()) else found):
        if time.monotonic() > deadline:
            raise Failed(f"waited {seconds:.0f} s for this: {what}")
        await asyncio.sleep(0.2)
