"""The clock of leases, background tasks, and threads for callbacks that may never return."""

import asyncio
import contextlib
import itertools
import logging
import queue
import threading
import time
from collections.abc import Callable, Coroutine, Iterable
from typing import Any

log = logging.getLogger("quorate")

CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
THREAD_IDLE_SECONDS = 30.0
PATIENCE_STEPS = 10


def now() -> float:
    """Seconds that go on while the machine sleeps, as the coordinators' do."""
    return time.clock_gettime(CLOCK)


async def ends_within[T](future: asyncio.Future[T], seconds: float) -> bool:
    """Waits in steps, so that a suspension of the whole process is not taken for a hang."""
    for _ in range(PATIENCE_STEPS):
        await asyncio.wait([future], timeout=seconds / PATIENCE_STEPS)
        if future.done():
            return True
    return False


class Tasks:
    """Keeps background tasks alive, and ends them together."""

    def __init__(self) -> None:
        self._running: set[asyncio.Task[Any]] = set()

    def start[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.create_task(work)
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task

    async def wait(self, seconds: float) -> None:
        if self._running:
            await asyncio.wait(self._running, timeout=seconds)

    async def cancel(self) -> None:
        for task in self._running:
            task.cancel()
        await asyncio.gather(*self._running, return_exceptions=True)


class Threads:
    """Unlike in an executor, a call that hangs holds up neither later calls nor the exit."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        self._idle = threading.Semaphore(0)

    def start[T](self, call: Callable[[], T]) -> asyncio.Future[T]:
        """The future ends when the call does. Do not cancel it: use `asyncio.wait`."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[T] = loop.create_future()

        def job() -> None:
            with contextlib.suppress(RuntimeError):  # the loop was closed meanwhile
                try:
                    loop.call_soon_threadsafe(future.set_result, call())
                except BaseException as error:
                    # A future refuses StopIteration, and SystemExit would end the loop.
                    if isinstance(error, StopIteration) or not isinstance(error, Exception):
                        error = RuntimeError(repr(error))
                    loop.call_soon_threadsafe(future.set_exception, error)

        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._work, name="quorate-callback", daemon=True).start()
        self._jobs.put(job)
        return future

    def _work(self) -> None:
        while True:
            try:
                self._jobs.get(timeout=THREAD_IDLE_SECONDS)()
                self._idle.release()
            except queue.Empty:
                if self._idle.acquire(blocking=False):
                    return


async def all_of[T](work: Iterable[Coroutine[Any, Any, T]]) -> list[T]:
    """All results, or the first error; then the rest is cancelled."""
    tasks = [asyncio.create_task(it) for it in work]
    try:
        return await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()


async def first_alone[T](work: Iterable[Coroutine[Any, Any, T]]) -> list[T]:
    """As `all_of`, but the rest is drawn from `work` only when the first has succeeded."""
    rest = iter(work)
    return await all_of(itertools.islice(rest, 1)) + await all_of(rest)
