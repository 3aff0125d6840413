"""Many collections, each with a judge of its own, and a record of which name meant which."""

import asyncio
import contextlib
import itertools
import math
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from random import Random

import quorate

from cluster import WRITERS, Cluster
from harness.waiting import until
from judge import Judge, K, Search, WrongAnswer
from vectordb.database import Database
from vectordb.messages import Query

# Among many tenants most are idle for longer, and so are loaded by nearly every search.
IDLE_MS = 3000


class WrongCollection(WrongAnswer):
    pass


@dataclass(eq=False)
class Tenant:
    collection_id: int
    name: str
    judge: Judge
    written_at: float = 0.0
    # The searches that have failed since the last answer.
    failing: list[Search] = field(default_factory=list)

    def write(self, inserts: int, deletes: int = 0) -> None:
        self.judge.insert(inserts)
        self.judge.delete(deletes)
        self.written_at = time.monotonic()


class Tenants:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.operator = cluster, cluster.operator
        self.random = Random(cluster.seed)
        self.created: list[Tenant] = []
        self.served: list[Tenant] = []  # those that must answer
        self.busy: list[Tenant] = []  # those that are written to all the time
        self.spared: set[Tenant] = set()  # those that get no writes at all
        self.on_demand: list[Tenant] = []
        self.resting: list[Tenant] = []  # those that nobody searches for now
        self.releases = 0
        # Until when a search by this name may begin, and get this tenant's rows.
        self.meanings: dict[tuple[str, Tenant], float] = {}

    async def serve(
        self, count: int, busy: int, replicas: Callable[[int], int] = lambda _: 2
    ) -> None:
        for name in WRITERS:
            self.cluster.start_worker("writer", name)
        await self.cluster.registered(self.operator, *WRITERS)
        new = [await self.create() for _ in range(count)]
        for tenant in new:
            await self.sealed(tenant)
            await self.operator.load(tenant.name, replicas=replicas(tenant.collection_id), wait=0)
        for tenant in new:
            await self.load(tenant)
        self.busy = new[:busy]

    async def mark(self) -> None:
        """Every third of those that are not busy is loaded on demand from now on."""

        async def count_releases() -> None:
            async for record in self.operator.events():
                self.releases += sum(it.kind == "CollectionReleased" for it in record.events)

        self.cluster.beside(count_releases())
        await self.operator.configure(on_demand_release_after_ms=IDLE_MS)
        self.on_demand = self.served[len(self.busy) :: 3]
        for tenant in self.on_demand:
            await self.operator.set_on_demand(True, collection=tenant.collection_id)

    async def create(self, name: str = "", collection_id: int = 0) -> Tenant:
        """With three segments' worth of rows."""
        number, store = len(self.created) + 1, self.cluster.store
        database = Database(store, self.cluster.router, f"tenant{number}")
        judge = Judge(database, self.cluster.seed * 1000 + number)
        tenant = Tenant(collection_id or number, name or database.name, judge)
        self.created.append(tenant)
        store.add(database.channels)
        tenant.write(3 * store.config.segment_rows)
        with self.naming({tenant.name: tenant}):
            await self.operator.create_collection(
                tenant.collection_id, tenant.name, database.channels
            )
        return tenant

    async def sealed(self, tenant: Tenant) -> list[int]:
        """Waits until the rows of a new tenant are in segments, and returns their ids in order."""

        async def has_all() -> bool:
            described = await self.operator.describe(tenant.collection_id)
            return described.rows == len(tenant.judge.rows)

        await until(f"the rows of {tenant.name} are sealed", has_all)
        listed = await self.operator.segments(tenant.collection_id)
        return sorted(it.spec.segment_id for it in listed if not it.growing)

    async def load(self, tenant: Tenant, replicas: int = 0) -> None:
        await self.operator.load(tenant.collection_id, replicas=replicas, wait=90)
        self.served.append(tenant)

    async def add(self, name: str = "", collection_id: int = 0) -> Tenant:
        """One more that is loaded, and has never been searched."""
        tenant = await self.create(name, collection_id)
        await self.sealed(tenant)
        await self.operator.load(tenant.collection_id, replicas=2, wait=45)
        return tenant

    async def drop(self, tenant: Tenant) -> None:
        for chosen in (self.served, self.busy):
            if tenant in chosen:
                chosen.remove(tenant)
        names = [name for name, it in self.meanings if it is tenant and self.means(name, it)]
        with self.naming(dict.fromkeys(names)):
            await self.operator.drop(tenant.collection_id, channels=True)

    def means(self, name: str, tenant: Tenant) -> bool:
        return self.meanings.get((name, tenant)) == math.inf

    @contextlib.contextmanager
    def naming(self, names: dict[str, Tenant | None]) -> Iterator[None]:
        """Around the calls that give these names to these tenants, or to nobody."""
        old = [key for key in self.meanings if key[0] in names and self.means(*key)]
        new = [(name, tenant) for name, tenant in names.items() if tenant]
        self.meanings |= dict.fromkeys(new, math.inf)
        yield
        self.meanings |= dict.fromkeys(set(old) - set(new), time.monotonic())

    def idle(self, count: int) -> list[Tenant]:
        return self.random.sample([it for it in self.served if it not in self.busy], count)

    def stop_writing(self) -> None:
        self.busy, self.spared = [], set(self.served)

    async def unneeded_files(self) -> set[bytes]:
        """Those in the store that no segment in the catalogue has."""
        files = set(map(bytes, self.cluster.store.segment_files()))
        for tenant in self.served:
            listed = await self.operator.segments(tenant.collection_id)
            files -= {it.metadata for it in listed if not it.until_revision}
        return files

    async def keep_writing(self) -> None:
        """The busy tenants begin one by one, so that their writers do not all seal together."""
        for turn in itertools.count(1):
            for tenant in self.busy[:turn]:
                tenant.write(2, 2)
            tenant = self.random.choice(self.served)
            if tenant not in self.spared and self.random.random() < 0.2:
                tenant.write(2, 2)
            await asyncio.sleep(0.4)

    async def keep_searching(self) -> None:
        """At a fixed rate. Waiting for each answer would count few searches while they fail."""
        async with asyncio.TaskGroup() as searches:
            while True:
                failing = [it for it in self.served if it.failing]
                chosen = self.random.choice([self.served, self.served, self.busy, failing])
                if (tenant := self.random.choice(chosen or self.served)) not in self.resting:
                    searches.create_task(self.search(tenant))
                await asyncio.sleep(0.1)

    async def search(
        self, tenant: Tenant, name: str = "", k: int = K, timeout: float = 2.0
    ) -> Search:
        """By name, so that the answer may be another tenant's. It is judged as whose it is."""
        name, query, began = name or tenant.name, tenant.judge.query(), time.monotonic()
        written = {it: list(it.judge.ends) for it in self.created}
        try:
            answer = await self.cluster.router.search(
                name, Query(query, k).encode(), timeout=timeout
            )
        except quorate.QuorateError as error:
            done = Search(began, time.monotonic(), False, error=f"{error.reason}: {error}")
            tenant.failing.append(done)
        else:
            done = Search(began, time.monotonic(), False)
            (whose,) = (
                it for it in self.created if it.judge.database.channels[0] in answer.positions
            )
            if self.meanings.get((name, whose), 0.0) < began:
                raise WrongCollection(f"{name} has the rows of collection {whose.collection_id}")
            if answer.stale:
                raise WrongAnswer("a stale answer that nobody accepted")
            found = whose.judge.database.merge(answer, k)
            whose.judge.compare(query, found, written.get(whose, whose.judge.ends), k)
            tenant.failing.clear()
        tenant.judge.searches.append(done)
        return done

    async def answer(self, *chosen: Tenant, seconds: float = 45.0) -> None:
        """Waits until each of these, or of all that are served, has given one more answer."""
        late = list(chosen or self.served)

        async def have_answered() -> bool:
            for at in reversed(range(0, len(late), 8)):
                some = late[at : at + 8]
                done = await asyncio.gather(*map(self.search, some))
                late[at : at + 8] = [
                    it for it, search in zip(some, done, strict=True) if search.error
                ]
            return not late

        try:
            await until("all tenants answer", have_answered, seconds)
        except Exception as error:
            error.add_note(str({it.name: it.failing[-1:] for it in late[:5]}))
            raise

    def searches(self, chosen: Iterable[Tenant] = (), since: float = 0.0) -> list[Search]:
        judges = (it.judge for it in chosen or self.created)
        return [it for judge in judges for it in judge.searches if it.began >= since]
