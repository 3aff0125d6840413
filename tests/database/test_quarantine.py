"""A segment that kills its loaders stays one segment, and a sound one is not set aside for good."""

import asyncio
import itertools
import json
import signal
import time
from pathlib import Path

from cluster import NODES
from harness.waiting import until
from service import Service, service
from tenants import Tenant

WATCH_SECONDS = 120


async def test_a_segment_that_kills_every_loader(work: Path) -> None:
    async with service(work, 12) as running:
        cluster, tenants, operator = running.cluster, running.tenants, running.cluster.operator
        others, culprit = list(tenants.served), await tenants.create()
        *_, after, fatal = await tenants.sealed(culprit)
        await tenants.answer()
        bad = {"collection": culprit.collection_id, "after": after, "how": "crashes"}
        cluster.rig(bad_load=bad)
        began = time.monotonic()
        await operator.load(culprit.name, replicas=2, wait=0)
        await asyncio.sleep(WATCH_SECONDS)

        deaths = [round(at - began, 1) for at, _ in running.supervisor.deaths]
        searches = tenants.searches(others, since=began)
        share = sum(not it.error for it in searches) / len(searches)
        print(f"deaths after {deaths} s; {share:.1%} of {len(searches)} other searches succeeded")
        assert 2 <= len(deaths) <= 4
        # Those of one round come within a load's time of each other.
        assert all(later - at > 0.6 for at, later in itertools.pairwise(deaths[1:]))
        assert share >= 0.95

        assert (await tenants.search(culprit)).error
        (suspect,) = await operator.suspects()
        assert suspect.segment_id == fatal and suspect.quarantined_until_ms
        (finding,) = (it for it in await operator.health() if it.reason == "item_quarantined")
        explained = (await cluster.cli("explain", "collection", culprit.name)).stdout
        for said in (finding.text, explained):
            assert str(fatal) in said and suspect.deaths[-1].worker in said, said

        listed = await cluster.cli("collection", "suspects", culprit.name, "--output=json")
        assert [it["segment_id"] for it in json.loads(listed.stdout)] == [fatal]
        assert f"segment {fatal}" in (await cluster.cli("collection", "suspects")).stdout

        cluster.rig(bad_load=None)
        await cluster.follow_advice("item_quarantined", "collection retry")
        await is_served(running, culprit)


async def test_nodes_die_for_their_own_reasons(work: Path) -> None:
    """Twice with the same sound segment, so that it is set aside. Nobody asks for another trial."""
    async with service(work, 2, settings={"quarantine_pause_ms": 5000}) as running:
        cluster, operator = running.cluster, running.cluster.operator
        tenant = await begin_a_load_that_hangs(running)
        for _ in range(2):
            await kill(running, (await loaders(running, tenant))[:1])
        await until("it is set aside", lambda: cluster.health_says("item_quarantined"))
        assert [it.collection_id for it in await operator.suspects(tenant.name) if it.failed_trials]
        cluster.rig(bad_load=None)
        await is_served(running, tenant)


async def test_a_zone_dies_in_a_load(work: Path) -> None:
    async def nothing_is_held_against_it() -> bool:
        suspects = await running.cluster.operator.suspects()
        assert not any(it.failed_trials for it in suspects)
        return not suspects

    async with service(work, 2) as running:
        tenant = await begin_a_load_that_hangs(running)
        zone = (await loaders(running, tenant))[0][0]
        await kill(running, [it for it in NODES if it[0] == zone])
        # The load still hangs, so no success can have cleared the segment.
        await until("the loss of the zone counts nothing", nothing_is_held_against_it)
        running.cluster.rig(bad_load=None)
        await is_served(running, tenant)


async def test_an_announced_stop_counts_nothing(work: Path) -> None:
    async with service(work, 2) as running:
        tenant = await begin_a_load_that_hangs(running)
        process = running.cluster.running[(await loaders(running, tenant))[0]]
        process.send_signal(signal.SIGUSR1)
        await until("it has left", lambda: process.poll() == 0)
        assert not await running.cluster.operator.suspects()
        running.cluster.rig(bad_load=None)
        await is_served(running, tenant)


async def begin_a_load_that_hangs(running: Service) -> Tenant:
    """In one segment of a tenant with one replica. Nobody else loads anything meanwhile."""
    tenants = running.tenants
    tenants.stop_writing()
    await until("all is handed off", running.health.is_handed_off)
    tenant = await tenants.create()
    after = (await tenants.sealed(tenant))[-2]
    running.cluster.rig(
        bad_load={"collection": tenant.collection_id, "after": after, "how": "hangs"}
    )
    await running.cluster.operator.load(tenant.name, replicas=1, wait=0)
    return tenant


async def loaders(running: Service, tenant: Tenant) -> list[str]:
    """Waits until a node that is up loads the tenant's last segment."""
    operator, names = running.cluster.operator, list[str]()

    async def is_loading() -> bool:
        sealed = [it for it in await operator.segments(tenant.name) if not it.growing]
        last = max(sealed, key=lambda it: it.spec.segment_id)
        ids = {it.node_id for it in last.copies if it.state == "loading"}
        names.extend(it.name for it in await operator.nodes() if it.node_id in ids)
        return bool(names)

    await until("a node loads the segment", is_loading)
    return names


async def kill(running: Service, names: list[str]) -> None:
    async def have_ended() -> bool:
        now = await running.sessions()
        return all(now.get(it) != before[it] for it in names)

    before = await running.sessions()
    running.cluster.kill(*names)
    await until(f"the sessions of {names} end", have_ended)


async def is_served(running: Service, tenant: Tenant) -> None:
    await running.cluster.operator.wait_loaded(tenant.name, 45)
    await running.tenants.answer(tenant, *running.tenants.served)
    await until("nothing is a suspect", running.has_no_suspects)
