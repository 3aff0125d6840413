"""What an application does to its tenants. Each change is searched for as soon as it returns."""

import asyncio
import re
import shlex
from collections import Counter

import quorate
from quorate.v1 import collection_pb2 as pb

import rows
from crowd import PATIENT, Crowd, changes_of
from harness.waiting import until
from row_judge import Tenant

# How the group refuses a segment that a writer has compacted, after and before nodes let go of it.
REPLACED = re.compile("would count twice|its id is not used again")
BUSY, ALIASES = 24, 6


class Changes:
    """Several run at a time, but one for each tenant and name, so that their order is known."""

    def __init__(self, crowd: Crowd, timeout: float = 10.0) -> None:
        self.crowd, self.operator, self.random = crowd, crowd.operator, crowd.random
        self.routers, self.timeout = [crowd.router, crowd.cluster.router], timeout
        # Most changes and searches are of these, so that they meet.
        self.busy = crowd.tenants[:BUSY]
        self.aliases = [f"alias{it}" for it in range(ALIASES)]
        self.taken: set[Tenant] = set()
        self.naming = asyncio.Lock()
        self.changed: set[str] = set()
        self.done = Counter[str]()

    async def search(self, name: str = "") -> None:
        names = [it.name for it in self.busy] + self.aliases
        name = name or self.random.choice([self.random.choice(names), self.any_tenant().name])
        router, accept_stale = self.random.choice(self.routers), self.random.random() < 0.5
        await self.crowd.search(
            name, timeout=self.timeout, router=router, accept_stale=accept_stale
        )

    def any_tenant(self) -> Tenant:
        return self.crowd.any_of(self.busy, self.crowd.tenants)

    async def change(self) -> None:
        if (tenant := self.any_tenant()) in self.taken:
            return
        kinds = [self.write, self.import_rows, self.put_again, self.add_channel]
        kinds += [self.move_alias, self.rename, self.drop_and_create]
        (kind,) = self.random.choices(kinds, [8, 4, 4, 1, 3, 1, 2])
        self.taken.add(tenant)
        names = {*self.crowd.names.of(tenant)}
        await kind(tenant)
        names.update(self.crowd.names.of(tenant))
        self.taken.discard(tenant)
        self.done[kind.__name__] += 1
        self.changed |= names
        await asyncio.gather(*map(self.search, sorted(names)))

    async def write(self, tenant: Tenant) -> None:
        """The first row of an import stays, since it tells whether an answer has that import."""
        for row in tenant.new_rows(2):
            self.crowd.write(tenant, row)
        written, deleted = rows.sorted_out(tenant.log)
        written += rows.unpacked(tenant.imports[0].segment.metadata)[1:]
        self.crowd.write(tenant, f"-{self.random.choice(sorted({*written} - {*deleted}))}")

    async def import_rows(self, tenant: Tenant) -> None:
        await self.crowd.import_rows(tenant, tenant.new_rows(10))

    async def add_channel(self, tenant: Tenant) -> None:
        async with self.naming:  # a put of the collection has its aliases too
            spec = (await self.operator.describe(tenant.collection_id)).spec
            spec.channels.append(f"t{tenant.serial}_{len(spec.channels)}")
            await self.operator.put_catalog([pb.CatalogChange(collection=spec)], wait=PATIENT)
        await self.crowd.import_rows(tenant, tenant.new_rows(5), spec.channels[-1])

    async def put_again(self, tenant: Tenant) -> None:
        """Whether it is taken or refused, no row may come of it."""
        try:
            old = changes_of(tenant, self.random.choice(tenant.imports))
            await self.operator.put_catalog(old, wait=PATIENT)
        except quorate.QuorateError as error:
            if not REPLACED.search(str(error)):
                raise
            self.done["refused put"] += 1

    async def move_alias(self, tenant: Tenant) -> None:
        alias = self.random.choice(self.aliases)
        async with self.naming:
            with self.crowd.names.giving({alias: tenant}):
                await self.operator.set_alias(alias, tenant.collection_id)

    async def rename(self, tenant: Tenant) -> None:
        """Its old name goes to another tenant as an alias, sooner or later."""
        old, new = tenant.name, f"{tenant.name}r"
        async with self.naming:
            with self.crowd.names.giving({old: None, new: tenant}):
                await self.operator.rename(tenant.collection_id, new)
        tenant.name = new
        self.aliases.append(old)

    async def drop_and_create(self, tenant: Tenant) -> None:
        """With the same name and channel, and half of the time with the same id."""
        crowd, old = self.crowd, tenant
        async with self.naming:
            with crowd.names.giving(dict.fromkeys(crowd.names.of(old))):
                await self.operator.drop(old.collection_id)
        new = crowd.new_tenant(old.name, self.random.choice([old.collection_id, 0]), old.channel)
        await self.free_channel(new)
        with crowd.names.giving({new.name: new}):
            await self.operator.create_collection(new.collection_id, new.name, [new.channel])
        await asyncio.gather(self.search(new.name), crowd.import_rows(new, new.new_rows(40)))
        for tenants in (self.busy, crowd.tenants):
            tenants[:] = [new if it is old else it for it in tenants]

    async def free_channel(self, new: Tenant) -> None:
        """Deletes the old rows only when it is told to, as the refusal says."""
        spec = pb.CollectionSpec(
            collection_id=new.collection_id, name=new.name, channels=[new.channel]
        )
        request = pb.CreateCollectionRequest(spec=spec, write={"validate_only": True})

        async def has_no_writer() -> bool:
            return not await self.operator._catalog.is_being_dropped(new.channel)

        await until("its writer lets go of it", has_no_writer, PATIENT)
        try:
            await self.crowd.client.call(request, pb.CreateCollectionResponse)
        except quorate.QuorateError as error:
            (advice,) = re.findall(r"`quorate (garbage confirm [^`]*)`", str(error))
            (self.crowd.store / new.channel).unlink(missing_ok=True)
            await self.crowd.cluster.cli(f"--timeout={PATIENT:.0f}s", *shlex.split(advice))
