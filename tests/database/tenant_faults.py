"""What tenants and operators do to a service. Each returns when it has ended."""

import asyncio
import re
import time
from random import Random

import quorate
from quorate.v1.collection_pb2 import LOAD_STATUS_NOT_LOADED, SEGMENT_LEVEL_L0

from cluster import EVEN, NODES, Cluster
from harness.checks import Failed
from harness.waiting import until
from service import Service
from tenants import Tenant
from vectordb.messages import Query

# A query with this many neighbours has the effect that its name says.
RAISING_K, SLOW_K, FATAL_K, SLOW_LEADER_K = 1, 2, 3, 4
DRAIN_SECONDS = 45.0
DEATHS_MAX = 4


class StuckDrain(AssertionError):
    pass


class Overwritten(AssertionError):
    pass


class Contagion(AssertionError):
    """One tenant's trouble has become that of the others."""


async def until_empty(cluster: Cluster, name: str) -> None:
    """How long a drain takes depends on the machine. One that does not end stops getting closer."""
    begun, least = time.monotonic(), await cluster.items_on(name)

    async def has_fewer() -> bool:
        nonlocal least
        before, least = least, min(least, await cluster.items_on(name))
        return least < before

    while least:
        await until(f"{name} has fewer than {least} items", has_fewer, DRAIN_SECONDS)
    print(f"{name} was drained in {time.monotonic() - begun:.0f} s")


async def drain(service: Service, random: Random) -> None:
    """The nodes of a zone in turn, so that shards change hands while their views change."""
    cluster, zone, busy = service.cluster, random.choice("ab"), service.tenants.busy[-1]

    async def has_deletions() -> bool:
        listed = await cluster.operator.segments(busy.collection_id)
        return any(it.in_current and it.spec.level == SEGMENT_LEVEL_L0 for it in listed)

    await until("a new shard leader has deletions to load", has_deletions)
    pair = random.sample([it for it in NODES if it[0] == zone], 2)
    for name, successor in (pair, pair[::-1]):
        # Most of the time from one seal to the next.
        cluster.rig(successor, deletions_seconds=0.9)
        await cluster.operator.drain(name)
        try:
            await until_empty(cluster, name)
        except Failed as error:
            said = [it.text for it in await cluster.operator.health()]
            raise StuckDrain(f"{error}; health says {said}") from None
        await cluster.operator.undrain(name)
        cluster.rig(deletions_seconds=0)


async def compact_and_change_leader(service: Service, random: Random) -> None:
    """A new leader sends all directives again, while slow searches still need removed segments."""
    cluster, tenant = service.cluster, random.choice(service.tenants.busy)
    searched: set[int] = set()

    async def one_has_left_the_target() -> bool:
        listed = await cluster.operator.segments(tenant.collection_id)
        current = {it.spec.segment_id for it in listed if it.in_current and not it.growing}
        searched.update(current)
        return searched != current

    async def search_slowly() -> None:
        while not is_over.is_set():
            searches.create_task(service.tenants.search(tenant, k=SLOW_LEADER_K, timeout=10))
            await asyncio.sleep(0.2)

    cluster.rig(slow_leader_k=SLOW_LEADER_K)
    is_over = asyncio.Event()
    async with asyncio.TaskGroup() as searches:
        searches.create_task(search_slowly())
        await until("a compaction is handed off", one_has_left_the_target)
        await cluster.cli("member", "transfer-leader")
        is_over.set()


async def move_names(service: Service, random: Random) -> None:
    """An alias moves, and two tenants swap their names. The router knows all three."""
    tenants, operator = service.tenants, service.cluster.operator
    one, other = tenants.idle(2)

    async def answers(tenant: Tenant, name: str) -> None:
        assert not (await tenants.search(tenant, name, timeout=10)).error

    with tenants.naming({"live": one}):
        await operator.set_alias("live", one.collection_id)
    for tenant, name in ((one, "live"), (one, one.name), (other, other.name)):
        await answers(tenant, name)
    with tenants.naming({"live": other, one.name: other, other.name: one}):
        for tenant, name in ((one, "aside"), (other, one.name), (one, other.name)):
            await operator.rename(tenant.collection_id, name)
        await operator.set_alias("live", other.collection_id)
        one.name, other.name = other.name, one.name
    for tenant, name in ((other, "live"), (one, one.name), (other, other.name)):
        await answers(tenant, name)


async def create_what_exists(service: Service, random: Random) -> None:
    """With an id in use, with a name in use, and as a plain repeat."""
    tenants, operator = service.tenants, service.cluster.operator
    (tenant,) = tenants.idle(1)
    alias = f"also-{tenant.collection_id}"
    with tenants.naming({alias: tenant}):
        await operator.set_alias(alias, tenant.collection_id)
    before = (await operator.describe(tenant.collection_id)).spec
    for collection_id, name in ((tenant.collection_id, "stranger"), (1000, tenant.name)):
        try:
            await operator.create_collection(collection_id, name, ["stranger_0"])
        except quorate.QuorateError as error:
            assert not isinstance(error, quorate.Unavailable)
        else:
            raise Overwritten(f"collection {collection_id} was created as {name}")
    await operator.create_collection(tenant.collection_id, tenant.name, before.channels)
    if (after := (await operator.describe(tenant.collection_id)).spec) != before:
        raise Overwritten(f"{before} has become {after}")


async def drop_and_create(service: Service, random: Random) -> None:
    """A busy tenant goes, and another takes its name, and in half of the runs its id."""
    tenants = service.tenants
    old = random.choice(tenants.busy)
    await tenants.answer(old)
    await tenants.drop(old)
    assert "COLLECTION_NOT_FOUND" in (await tenants.search(old)).error
    new = await tenants.add(old.name, random.choice([0, old.collection_id]))
    tenants.served.append(new)
    tenants.busy.append(new)
    logs = [service.cluster.store.root / it for it in old.judge.database.channels]
    await until("its files and logs are deleted", lambda: not any(it.exists() for it in logs))


async def go_cold(service: Service, random: Random) -> None:
    """Tenants are released, and then written to. One's new rows are sealed before its next load."""
    tenants, operator = service.tenants, service.cluster.operator
    tenants.resting = random.sample(tenants.on_demand, min(len(tenants.on_demand), 3))
    first = tenants.resting[0]

    async def are_released() -> bool:
        described = [await operator.describe(it.collection_id) for it in tenants.resting]
        return all(it.load.status == LOAD_STATUS_NOT_LOADED for it in described)

    async def segments() -> set[int]:
        listed = await operator.segments(first.collection_id)
        return {it.spec.segment_id for it in listed if not it.growing}

    async def has_more() -> bool:
        return bool(await segments() - before)

    await tenants.answer(*tenants.resting)  # so that no earlier search is still to load one
    await until("idle tenants are released", are_released)
    before = await segments()
    first.write(2 * service.cluster.store.config.segment_rows, 5)
    await until("a released tenant gets a segment", has_more)
    for tenant in tenants.resting:
        tenant.write(3, 3)
    assert await are_released(), "something else than a search has loaded them"
    cold, tenants.resting = tenants.resting, []
    for done in await asyncio.gather(*(tenants.search(it, timeout=45) for it in cold * 3)):
        assert not done.error


async def fill_the_nodes(service: Service, random: Random) -> None:
    """No new segment fits anywhere, until `health` has said how much is missing."""
    health, tenant = service.health, random.choice(service.tenants.busy)
    health.explained.pop(tenant, None)
    service.cluster.rig(overheads=[15 << 30])
    await until("a hand-off stands still", lambda: tenant in health.explained)
    said = health.explained[tenant]
    # If its shard is changing hands, the hand-off waits for that, and that waits for room.
    stalls = [said.get(it, "") for it in ("hand_off_stalled", "hand_over_stalled")]
    assert re.search(r"\d (bytes|[KMG]iB)", " ".join(stalls)), said
    service.cluster.rig(overheads=EVEN["overheads"])


async def kill_a_node(service: Service, random: Random) -> None:
    """While it loads sound segments. In half of the runs the group's leader dies with it."""
    cluster, name = service.cluster, random.choice(NODES)

    async def is_loading() -> bool:
        return any(it.loading for it in await cluster.operator.nodes() if it.name == name)

    (other,) = (it for it in NODES if it[0] == name[0] and it != name)
    members = [await cluster.leader()] if random.random() < 0.5 else []
    await cluster.operator.drain(other)
    await until(f"{name} loads", is_loading)
    await cluster.operator.undrain(other)
    cluster.kill(name, *members)
    for member in members:
        await cluster.restart(member)


async def a_load_crashes(service: Service, random: Random) -> None:
    await bad_segment(service, "crashes")


async def a_load_fails(service: Service, random: Random) -> None:
    await bad_segment(service, random.choice(["raises", "hangs"]))


async def bad_segment(service: Service, how: str) -> None:
    """A tenant seals one that no node can load, until `health` has explained the wait."""
    cluster, tenants, deaths = service.cluster, service.tenants, service.supervisor.deaths
    tenant, before = await tenants.add(), len(deaths)
    after = (await tenants.sealed(tenant))[-1]
    cluster.rig(bad_load={"collection": tenant.collection_id, "after": after, "how": how})
    tenant.write(1)
    tenants.served.append(tenant)
    tenants.spared.add(tenant)

    def is_explained() -> bool:
        if len(deaths) - before > (DEATHS_MAX if how == "crashes" else 0):
            raise Contagion(f"one segment has killed {[name for _, name in deaths[before:]]}")
        return tenant in service.health.explained

    await until("health explains the wait", is_explained)
    if how == "crashes":
        await until("it is set aside", lambda: is_explained() and cluster.health_says("item_quar"))
    cluster.rig(bad_load=None)
    if how == "crashes":
        await cluster.operator.retry_quarantined(tenant.collection_id)


async def bad_queries(service: Service, random: Random) -> None:
    """They raise or take too long, in segments that have never answered."""
    cluster, tenant = service.cluster, await service.tenants.add()
    sessions = await service.sessions()
    cluster.rig(poison_k=RAISING_K, slow_k=SLOW_K)
    for k in random.sample([RAISING_K] * 12 + [SLOW_K], 13):
        try:
            await cluster.router.search(
                tenant.name, Query(tenant.judge.query(), k).encode(), timeout=1
            )
        except quorate.QuorateError:
            await asyncio.sleep(0.2)
        else:
            raise AssertionError("a bad query was answered")
    await service.tenants.answer(tenant, seconds=90)
    service.tenants.served.append(tenant)
    if (now := await service.sessions()) != sessions:
        raise Contagion(f"bad queries have ended sessions: {sessions} became {now}")


async def a_query_crashes(service: Service, random: Random) -> None:
    cluster, tenants, deaths = service.cluster, service.tenants, service.supervisor.deaths
    before = len(deaths)

    async def has_died() -> bool:
        await tenants.search(random.choice(tenants.served), k=FATAL_K)
        return len(deaths) > before

    cluster.rig(random.choice(NODES), fatal_k=FATAL_K)
    await until("a node dies", has_died)
    cluster.rig(fatal_k=None)


async def segments_break(service: Service, random: Random) -> None:
    """Every search in one tenant's segments raises or hangs.

    The plain node cannot tell the group, and the agent's engine notices no hang. For them it is
    over before `health` would have to know.
    """
    cluster, (tenant,) = service.cluster, service.tenants.idle(1)
    sessions, began = await service.sessions(), time.monotonic()
    service.health.explained.pop(tenant, None)
    how = random.choice(["raises", "hangs"])
    cluster.rig(bad_search={"collection": tenant.collection_id, "how": how})
    await service.tenants.search(tenant)
    if service.kind == "package" or (service.kind, how) == ("agent", "raises"):
        await until("health explains the failures", lambda: tenant in service.health.explained)
    else:
        await until("searches fail", lambda: tenant.failing and time.monotonic() > began + 5)
    cluster.rig(bad_search=None)
    await service.tenants.answer(tenant, seconds=90)
    if (now := await service.sessions()) != sessions:
        raise Contagion(f"broken segments have ended sessions: {sessions} became {now}")
