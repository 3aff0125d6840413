"""The example's processes, rigged, with a judge as their client."""

import asyncio
import contextlib
import json
import os
import random
import re
import shlex
import socket
import time
from collections.abc import AsyncIterator, Coroutine
from pathlib import Path
from typing import Any

import quorate
from quorate.v1 import collection_pb2 as pb

from harness.checks import Failed
from harness.http_client import metric
from harness.paths import ROOT, quorate_binary
from harness.relay import Relay
from harness.waiting import until
from judge import Judge
from vectordb.database import COLLECTION, COLLECTION_ID, Database
from vectordb.processes import Processes
from vectordb.store import Config, Store

EXAMPLE = ROOT / "examples/vectordb"
# In this order of registration, replicas that ignore zones would each span both.
NODES = ("a1", "b1", "a2", "b2")
WRITERS = ("w1", "w2")
SHORT_SESSIONS = {"ttl_ms": 4000, "expiry_grace_ms": 500, "margin_ms": 1000}
# Simulated memory, by which every node gets its share of the tiny segments.
EVEN = {"overheads": [1 << 30], "segment_bytes": 64 << 20}
CONFIG = Config(64, segment_rows=100)


class Cluster(Processes):
    """The example starts its members and workers itself, and that code is under test too."""

    def __init__(self, folder: Path, config: Config = CONFIG, seed: int = 0) -> None:
        # An address of its own: nobody else takes the ports of a member that is restarted.
        self.host = "127." + ".".join(str(random.randint(1, 254)) for _ in range(3))
        super().__init__(str(quorate_binary()), folder, self.host)
        self.store, self.seed = Store.create(folder / "store", config), seed
        self.worker_module = "rigged"
        self.modules: dict[str, str] = {}  # of workers that run another
        # The package that this process has is that of its workers too.
        path = [Path(quorate.__file__).parents[1], Path(__file__).parent, EXAMPLE]
        self.worker_env = {"PYTHONPATH": os.pathsep.join(map(str, path))}
        self.credentials: quorate.Credentials | None = None
        self.nodes_tls: quorate.Credentials | None = None
        self.relays = list[Relay]()  # the router's links to the members
        self.rigs: dict[str, dict[str, object]] = {name: {} for name in NODES + WRITERS}
        self.background: list[asyncio.Task[None]] = []
        self.rig()

    @contextlib.asynccontextmanager
    async def group(self, **settings: str | float) -> AsyncIterator[Cluster]:
        """A wrong answer in the background ends the block at once."""
        async with contextlib.AsyncExitStack() as stack:
            enter = stack.enter_async_context
            stack.callback(self.close)
            await self.start_group()
            self.client = await enter(quorate.Client(self.coordinators, self.credentials))
            self.operator = quorate.Operator(self.client)
            for address in self.client.addresses:
                # On the members' host, which their certificate names.
                self.relays.append(Relay(address, listener=socket.create_server((self.host, 0))))
                stack.callback(self.relays[-1].close)
            self.routing = await enter(self.relayed_client())
            self.router = await enter(quorate.Router(self.routing, tls=self.nodes_tls))
            self.judge = Judge(Database(self.store, self.router), self.seed)
            if settings := self.store.config.garbage_settings() | settings:
                await self.operator.configure(**settings)
            try:
                async with asyncio.TaskGroup() as self.tasks:
                    yield self
                    for task in self.background:
                        task.cancel()
            except ExceptionGroup as errors:
                first = errors.exceptions[0]
                while isinstance(first, ExceptionGroup):
                    first = first.exceptions[0]
                raise first from None

    def relayed_client(self) -> quorate.Client:
        """Also when a member names the leader's own address, which would lead around a cut."""
        relayed = {it.targets: it.endpoint for it in self.relays}
        client = quorate.Client(list(relayed.values()), self.credentials)
        connections, connect = client._connections, client._connections._connect

        def through_relay(address: str) -> object:
            return connect(relayed.get(address, address))

        connections._connect = through_relay  # type: ignore[method-assign, assignment]
        return client

    def module_of(self, name: str) -> str:
        return self.modules.get(name, self.worker_module)

    async def add_nodes(self, *names: str, flags: tuple[str, ...] = ()) -> None:
        for name in names:
            self.start_worker("query", name, "--zone", name[0], *flags)
        await self.registered(self.operator, *names)

    async def fill(self, rows: int, writers: int = 1, is_sealed: bool = True) -> None:
        async def all_sealed() -> bool:
            return (await self.operator.describe(COLLECTION)).rows == rows

        self.judge.insert(rows)
        for name in WRITERS[:writers]:
            self.start_worker("writer", name)
        await self.registered(self.operator, *WRITERS[:writers])
        await self.operator.create_collection(COLLECTION_ID, COLLECTION, self.store.channels)
        if is_sealed:
            await until("all rows are sealed", all_sealed)

    async def serve(self, nodes: int, replicas: int = 1, rows: int = 800, writers: int = 1) -> None:
        await asyncio.gather(self.add_nodes(*NODES[:nodes]), self.fill(rows, writers))
        await self.load(replicas)

    async def load(self, replicas: int = 1) -> None:
        await self.operator.load(COLLECTION, replicas=replicas, wait=45)
        self.beside(self.judge.keep_searching())

    def beside(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        self.background.append(self.tasks.create_task(work))
        return self.background[-1]

    def rig(self, *names: str, **faults: object) -> None:
        """Of these workers, or of all; rigged.py reads them."""
        for name in names or self.rigs:
            self.rigs[name] |= faults
            (self.folder / "rig").write_text(json.dumps(self.rigs[name]))
            (self.folder / "rig").replace(self.folder / f"{name}.json")

    def events(self, kind: str, *names: str) -> list[str]:
        files = (self.folder / f"{name}.events" for name in names or self.rigs)
        lines = (line for it in files if it.exists() for line in it.read_text().splitlines())
        return [line.split()[1] for line in lines if line.startswith(f"{kind} ")]

    async def placement(self) -> dict[str, set[int]]:
        """The sealed segments that each node serves."""
        segments = [it for it in await self.operator.segments(COLLECTION) if not it.growing]
        names = {it.node_id: it.name for it in await self.operator.nodes()}
        placed: dict[str, set[int]] = {name: set() for name in NODES if name in self.workers}
        for segment in segments:
            for copy in segment.copies:
                if copy.state == "serving" and copy.node_id in names:
                    placed[names[copy.node_id]].add(segment.spec.segment_id)
        return placed

    async def shard_leaders(self) -> list[str]:
        replicas = (await self.operator.describe(COLLECTION)).replicas
        ids = {shard.leader for it in replicas for shard in it.shards}
        return sorted(it.name for it in await self.operator.nodes() if it.node_id in ids)

    async def leader(self) -> str:
        answer = await self.client.call(pb.ListCollectionsRequest(), pb.ListCollectionsResponse)
        return f"member-{answer.header.leader}"

    async def spare_bytes(self) -> float:
        url = f"http://{self.addresses[await self.leader()]['http']}"
        return await asyncio.to_thread(metric, url, "quorate_query_memory_spare_bytes")

    async def is_whole(self) -> bool:
        replicas = (await self.operator.describe(COLLECTION)).replicas
        return all(shard.serviceable for it in replicas for shard in it.shards)

    async def items_on(self, name: str) -> int:
        nodes = [it for it in await self.operator.nodes() if it.name == name]
        return sum(it.segments + it.query_channels for it in nodes)

    async def is_empty(self, name: str) -> bool:
        return not await self.items_on(name)

    async def health_says(self, words: str) -> bool:
        return any(words in f"{it.reason}: {it.text}" for it in await self.operator.health())

    async def follow_advice(self, reason: str, command: str) -> None:
        """Waits until `health` prints that command for this reason, and runs it as printed."""
        await until(f"health says {reason}", lambda: self.health_says(reason), 90)
        (finding,) = (it for it in await self.operator.health() if it.reason == reason)
        (advice,) = re.findall(rf"`quorate ({command}[^`]*)`", finding.remedy)
        assert advice in (await self.cli("health", check=False)).stdout
        await self.cli(*shlex.split(advice))

    async def answers(self, count: int = 10) -> None:
        """Waits for so many fresh answers in a row."""
        since = time.monotonic()

        def are_in() -> bool:
            last = [it for it in self.judge.searches if it.began > since and not it.accept_stale]
            return len(last) >= count and not any(it.error for it in last[-count:])

        try:
            await until("searches succeed", are_in)
        except Failed as error:
            error.add_note(str(self.judge.failures()[-1:]))
            raise
