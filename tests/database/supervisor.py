"""Starts dead workers again, and fails when a worker notes what must never happen."""

import asyncio
import signal
import time
from collections.abc import Sequence

from cluster import NODES, Cluster

RESTART_SECONDS = 3.0


class ChangedDirective(AssertionError):
    pass


class DeletedFile(AssertionError):
    pass


class Supervisor:
    def __init__(
        self, cluster: Cluster, names: Sequence[str] = NODES, seconds: float = RESTART_SECONDS
    ) -> None:
        self.cluster, self.names, self.seconds = cluster, names, seconds
        self.deaths: list[tuple[float, str]] = []

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            for name in self.names:
                tasks.create_task(self.revive(name))
            while True:
                self.check_events()
                await asyncio.sleep(1)

    async def revive(self, name: str) -> None:
        while True:
            await asyncio.sleep(0.05)
            if (code := self.cluster.running[name].poll()) is not None:
                assert code in (0, -signal.SIGKILL), f"{name} has ended by itself, with {code}"
                self.deaths.append((time.monotonic(), name))
                await asyncio.sleep(self.seconds)
                await self.cluster.restart(name)

    def check_events(self) -> None:
        if segments := self.cluster.events("changed"):
            raise ChangedDirective(f"{segments} came with other content than was published")
        if files := self.cluster.events("deleted"):
            raise DeletedFile(f"searches or loads needed {sorted(set(files))}")

    async def all_are_up(self) -> None:
        while any(self.cluster.running[it].poll() is not None for it in self.names):
            await asyncio.sleep(0.1)
        await self.cluster.registered(self.cluster.operator, *self.names)
