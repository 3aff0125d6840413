"""Thousands of tenants on demand, and query nodes with room for a hundred."""

import asyncio
import contextlib
import itertools
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Sequence
from pathlib import Path
from random import Random

import quorate
from quorate.v1 import channel_pb2
from quorate.v1 import collection_pb2 as pb
from quorate.v1.placement_pb2 import SEVERITY_WARNING, Finding

import rows
from cluster import WRITERS, Cluster
from harness.waiting import until
from row_judge import Import, NamedSearch, Names, Tenant

ROOM = 100
ROOM_ROWS = ROOM * rows.MEAN_ROWS
# Searches this far apart count as two: more than the default of `on_demand_min_idle_ms`.
APART_SECONDS = 1.3
PROCESSES_MAX = 8
PATIENT = 60.0


def changes_of(tenant: Tenant, imported: Import) -> list[pb.CatalogChange]:
    new, owner = imported.segment, tenant.collection_id
    return [
        pb.CatalogChange(segments={"collection_id": owner, "put": [new._spec(imported.channel)]}),
        pb.CatalogChange(
            metadata={"collection_id": owner, "metadata": {new.segment_id: new.metadata}}
        ),
    ]


def errors(searches: Iterable[NamedSearch]) -> Counter[str]:
    return Counter(it.error.partition(":")[0] for it in searches if it.error)


def assert_answered(searches: Sequence[NamedSearch]) -> None:
    failed = [it for it in searches if it.error or it.stale]
    assert not failed, f"{dict(errors(failed))} of {len(searches)}; the first is {failed[0]}"


class Crowd:
    def __init__(self, cluster: Cluster, client: quorate.Client, router: quorate.Router) -> None:
        self.cluster, self.client, self.router = cluster, client, router
        self.operator, self.store = quorate.Operator(client), cluster.store.root
        self.random, self.names = Random(cluster.seed), Names()
        self.nodes: list[str] = []
        self.tenants: list[Tenant] = []
        self.searches: list[NamedSearch] = []
        self.findings: list[Finding] = []  # all that `health` has ever said
        self.serials = itertools.count(1)

    def start_nodes(self, count: int) -> None:
        """Of which the group fills 90 %. Many nodes share a few processes."""
        memory = int(ROOM_ROWS * rows.ROW_BYTES / count / 0.9) + 1000
        self.nodes = [f"n{it}" for it in range(1, count + 1)]
        step = count if count <= PROCESSES_MAX else 4
        for at, name in enumerate(self.nodes[:step]):
            flags = (f"--memory={memory}", "--nodes", *self.nodes[at::step])
            self.cluster.start_worker("query", name, *flags)

    def new_tenant(self, name: str = "", collection_id: int = 0, channel: str = "") -> Tenant:
        """Only in the client's record."""
        serial = next(self.serials)
        name = name or f"t{serial}"
        return Tenant(collection_id or serial, name, serial, channel or f"t{serial}_0")

    async def put(self, contents: dict[Tenant, list[list[str]]], replicas: int = 0) -> None:
        """New tenants, each with the rows of its segments."""
        ids = iter(await self.operator.allocate_ids(sum(map(len, contents.values()))))
        changes = []
        for tenant, segments in contents.items():
            spec = pb.CollectionSpec(collection_id=tenant.collection_id, name=tenant.name)
            spec.channels.append(tenant.channel)
            spec.partitions.add(partition_id=1, name="default")
            spec.replica_number = replicas
            changes.append(pb.CatalogChange(collection=spec))
            for it in segments:
                tenant.imports.append(Import(tenant.channel, rows.packed(next(ids), it), 0.0))
                changes += changes_of(tenant, tenant.imports[-1])
        with self.names.giving({it.name: it for it in contents}):
            await self.client.call(pb.PutCatalogRequest(changes=changes), pb.PutCatalogResponse)

    async def populate(self, count: int) -> None:
        """Their sizes differ, so that a release need not make room for the next load."""
        self.tenants = [self.new_tenant() for _ in range(count)]
        for at in range(0, count, 50):
            sizes = {it: self.random.randint(30, 50) for it in self.tenants[at : at + 50]}
            await self.put({it: [it.new_rows(size)] for it, size in sizes.items()})
        await self.operator.set_on_demand(True, database="")

    async def add_writers(self, tenants: Sequence[Tenant], names: Sequence[str] = WRITERS) -> None:
        async def have_all() -> bool:
            return sum((await self.channels_by_writer()).values()) == len(tenants)

        for name in names:
            self.cluster.start_worker("writer", name)
        await self.cluster.registered(self.operator, *names)
        for at in range(0, len(tenants), 250):
            request = channel_pb2.WatchChannelsRequest()
            for it in tenants[at : at + 250]:
                request.channels.add(name=it.channel, collection=it.collection_id)
            await self.client.call(request, channel_pb2.WatchChannelsResponse)
        await until("the writers have all channels", have_all, 2 * PATIENT)

    async def channels_by_writer(self) -> dict[str, int]:
        return {it.name: it.watched for it in await self.operator.nodes() if it.name in WRITERS}

    def write(self, tenant: Tenant, line: str) -> None:
        rows.append(self.store, tenant.channel, line)
        tenant.log.append(line)
        tenant.written_at.append(time.monotonic())

    async def import_rows(
        self, tenant: Tenant, new: list[str], channel: str = "", wait: float = PATIENT
    ) -> None:
        (segment_id,) = await self.operator.allocate_ids(1)
        imported = Import(channel or tenant.channel, rows.packed(segment_id, new))
        tenant.imports.append(imported)
        await self.operator.import_segments(
            tenant.collection_id, imported.channel, [imported.segment], wait=wait
        )
        if wait:
            imported.returned = time.monotonic()

    async def search(
        self,
        name: str,
        query: bytes = b"",
        *,
        timeout: float = 10.0,
        router: quorate.Router | None = None,
        accept_stale: bool = False,
    ) -> NamedSearch:
        done = await self.names.search(router or self.router, name, query, timeout, accept_stale)
        self.searches.append(done)
        return done

    async def scan(self, tenants: Iterable[Tenant], width: int = 24, pages: int = 1) -> None:
        """So many at a time. All must answer within the default timeout."""

        async def client() -> None:
            for tenant in left:
                for page in range(pages):
                    await asyncio.sleep(APART_SECONDS if page else 0)
                    assert_answered([await self.search(tenant.name)])

        left = iter(tenants)
        async with asyncio.TaskGroup() as clients:
            for _ in range(width):
                clients.create_task(client())

    def any_of(self, *kinds: Sequence[Tenant]) -> Tenant:
        """Each kind is as likely."""
        return self.random.choice(self.random.choice(kinds))

    async def heat(self, tenants: Sequence[Tenant]) -> None:
        await self.scan(tenants, len(tenants), pages=3)

    async def fill(self) -> None:
        """With cold tenants, as nodes normally are."""
        await self.scan(self.tenants[-ROOM - 10 :])

    async def are_idle(self) -> None:
        """Only time makes them so."""
        await asyncio.sleep(self.searches[-1].ended + 2 * APART_SECONDS - time.monotonic())

    def noted(self, event: str, *nodes: str) -> Counter[int]:
        """How many segments of each tenant, by its serial, were `loaded` or `released`."""
        first_rows = self.cluster.events(event, *(nodes or self.nodes))
        return Counter(int(it.partition(".")[0]) for it in first_rows)

    async def ask_health(self) -> None:
        self.findings += await self.operator.health()

    async def watch_health(self) -> None:
        while True:
            with contextlib.suppress(quorate.Unavailable):
                await self.ask_health()
            await asyncio.sleep(1)

    def said_of(self, tenant: Tenant) -> set[str]:
        """The reasons of the findings that have named it."""
        return {it.reason for it in self.findings if tenant.is_named_in(it.text)}

    def assert_was_well(self) -> None:
        assert not {it.text for it in self.findings if it.severity > SEVERITY_WARNING}


@contextlib.asynccontextmanager
async def crowd(
    work: Path, count: int, nodes: int = 4, seed: int = 0, **settings: str | float
) -> AsyncIterator[Crowd]:
    """All tenants are released. Its calls outlast any outage, so that their outcome is known."""

    async def have_joined() -> bool:
        listed = await it.operator.nodes()
        return sum(bool(one.resource_group and one.memory_bytes) for one in listed) == nodes

    cluster = Cluster(work, seed=seed)
    cluster.worker_module = "row_worker"
    async with (
        cluster.group(**settings),
        quorate.Client(cluster.coordinators, timeout=PATIENT) as client,
        quorate.Router(client) as router,
    ):
        it = Crowd(cluster, client, router)
        it.start_nodes(nodes)
        await it.populate(count)
        await until("the nodes can take items", have_joined)
        watching = cluster.beside(it.watch_health())
        try:
            yield it
        finally:
            watching.cancel()
            print(f"health said {dict(Counter(one.reason for one in it.findings))}")
