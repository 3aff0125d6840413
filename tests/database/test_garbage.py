"""Collectors that do not keep to the list of garbage."""

import dataclasses
import math
from functools import partial
from pathlib import Path

import pytest
import quorate
from quorate.v1.garbage_pb2 import GarbageChannel, GarbageSegment

from cluster import WRITERS
from harness.waiting import until
from service import CONFIG, Service, service
from vectordb.collector import Collector

# The writers' own collectors do nothing with this.
KEEPING = dataclasses.replace(CONFIG, keep_files_seconds=math.inf)
COLLECTING: dict[str, str | float] = {"collect_garbage": True, "garbage_retention_ms": 1000}


async def listed(running: Service) -> set[bytes]:
    """None of these is in a target or on a node."""
    operator = running.cluster.operator
    files = {it.metadata for it in (await operator.garbage()).segments}
    for tenant in running.tenants.served:
        assert not files & {it.metadata for it in await operator.segments(tenant.collection_id)}
    return files


async def test_a_collector_that_never_confirms(work: Path) -> None:
    async with service(
        work, 8, config=KEEPING, settings=COLLECTING | {"garbage_max": 100}
    ) as running:
        cluster = running.cluster
        await until("something is listed", lambda: listed(running))
        first, leader = await listed(running), await cluster.leader()
        cluster.kill(leader)
        await cluster.restart(leader)
        for reason in ("garbage_unconfirmed", "garbage_full"):
            await until(f"health says {reason}", partial(cluster.health_says, reason), 90)
        assert first <= await listed(running)
        await running.tenants.answer()
        await cluster.follow_advice("garbage_full", "settings set")
        assert not await cluster.health_says("garbage_full")

        # Nothing was forgotten to make room: in the end only the files in use are left.
        async def only_those_in_use_are_left() -> bool:
            await collector.report_files()
            await collector.delete_garbage()
            return not await running.tenants.unneeded_files()

        collector, compactions = (
            Collector(cluster.store, cluster.client),
            cluster.events("compacted"),
        )
        await collector.delete_garbage()
        await until("compactions go on", lambda: cluster.events("compacted") != compactions)
        running.tenants.stop_writing()
        await until("all garbage is deleted", only_those_in_use_are_left)
        await running.tenants.answer()
        assert not await cluster.health_says("garbage_")


async def test_sealing_goes_on_while_the_list_is_full(work: Path) -> None:
    async with service(
        work, 2, config=KEEPING, settings=COLLECTING | {"garbage_max": 1}
    ) as running:
        cluster, logs = running.cluster, [work / f"{it}.log" for it in WRITERS]

        def refusals() -> int:
            return sum(it.read_text().count("is not compacted") for it in logs)

        await until("a compaction is refused", refusals)
        sealed = len(cluster.events("sealed"))
        await until("more is sealed", lambda: len(cluster.events("sealed")) >= sealed + 3)
        assert not cluster.events("compacted")
        await cluster.operator.configure(garbage_max=1000)
        await until("a compaction", lambda: cluster.events("compacted"))
        await running.tenants.answer()
        assert not any("under term" in it.read_text() for it in logs)


async def test_a_confirmation_of_what_is_in_use(work: Path) -> None:
    async with service(work, 2, config=KEEPING, settings=COLLECTING) as running:
        operator, tenant = running.cluster.operator, running.tenants.served[-1]
        running.tenants.spared.add(tenant)
        await until("something is listed", lambda: listed(running))
        garbage = (await operator.garbage()).segments
        described = await operator.describe(tenant.name)
        needed = next(it for it in await operator.segments(tenant.name) if it.copies)
        segment = GarbageSegment(
            collection_id=tenant.collection_id,
            segment_id=needed.spec.segment_id,
            metadata=needed.metadata,
        )
        channel = GarbageChannel(channel=described.spec.channels[0], unneeded_since_ms=1 << 50)
        for segments, channels in (([*garbage, segment], []), (garbage, [channel])):
            with pytest.raises(quorate.QuorateError) as refused:
                await operator.confirm_garbage(segments, channels)
            assert refused.value.reason == "NOT_GARBAGE"
            assert {it.metadata for it in garbage} <= await listed(running)

        # Reported together, the orphan shows when the other would have been listed.
        orphan = GarbageSegment(collection_id=tenant.collection_id, segment_id=7, metadata=b"lost")
        await operator.report_stored_segments([segment, orphan])

        async def is_listed() -> bool:
            return orphan.metadata in await listed(running)

        await until("the orphan is listed", is_listed)
        await running.tenants.answer()
