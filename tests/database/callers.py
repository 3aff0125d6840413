"""Calls that go on during a block. The last ones are waited for, since they may yet fail."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

Call = Callable[[], Coroutine[Any, Any, object]]


@contextlib.asynccontextmanager
async def clients(count: int, call: Call, pause: float = 0.0) -> AsyncIterator[None]:
    """Each waits for its call before it makes the next."""

    async def client() -> None:
        while goes_on:
            await call()
            await asyncio.sleep(pause)

    goes_on = True
    async with asyncio.TaskGroup() as tasks:
        for _ in range(count):
            tasks.create_task(client())
        yield
        goes_on = False


@contextlib.asynccontextmanager
async def at_rate(rate: float, call: Call) -> AsyncIterator[None]:
    """So many a second. Clients that wait would make few calls just while those fail."""

    async def begin() -> None:
        calls.create_task(call())

    async with asyncio.TaskGroup() as calls, clients(1, begin, 1 / rate):
        yield
