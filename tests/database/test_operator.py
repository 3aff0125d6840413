"""The operator's calls."""

import asyncio
import contextlib
import threading
from pathlib import Path

import pytest
import quorate
from quorate.v1 import channel_pb2
from quorate.v1 import collection_pb2 as pb
from quorate.v1.garbage_pb2 import GarbageChannel

from cluster import Cluster
from harness.waiting import until
from words import Words, add_node, add_tenant, refused


async def data_channels(cluster: Cluster) -> list[str]:
    request = channel_pb2.ListChannelsRequest()
    listed = await cluster.client.call(request, channel_pb2.ListChannelsResponse)
    return [it.spec.name for it in listed.channels]


async def furnish(cluster: Cluster, collection_id: int) -> pb.CollectionSpec:
    """Sets what `create_collection` cannot."""
    spec = (await cluster.operator.describe(collection_id)).spec
    spec.schema, spec.replica_number = b"schema", 2
    spec.aliases.append("alias")
    request = pb.PutCatalogRequest(changes=[pb.CatalogChange(collection=spec)])
    await cluster.client.call(request, pb.PutCatalogResponse)
    return spec


@pytest.mark.gate
async def test_a_creation_creates_changes_nothing_or_refuses(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        operator = cluster.operator
        await operator.create_collection(1, "one", ["one_0", "one_1"])
        spec = await furnish(cluster, 1)
        await operator.create_collection(1, "one", ["one_1", "one_0"])
        assert (await operator.describe(1)).spec == spec
        for name, channels in (
            ("two", ["two_0"]),
            ("two", ["one_0", "one_1"]),
            ("alias", ["one_0", "one_1"]),
            ("one", ["one_0"]),
            ("one", ["one_0", "one_1", "one_2"]),
        ):
            async with refused("COLLECTION_EXISTS"):
                await operator.create_collection(1, name, channels)
        for name, channel in (("one", "two_0"), ("alias", "two_0"), ("two", "one_0")):
            with pytest.raises(quorate.QuorateError):
                await operator.create_collection(2, name, [channel])
        assert (await operator.describe(1)).spec == spec
        assert [it.name for it in await operator.collections()] == ["one"]
        assert await data_channels(cluster) == ["one_0", "one_1"]

        await operator.drop(1, channels=False)
        async with refused("CATALOG"):
            await operator.create_collection(2, "two", ["one_0"])
        stray = channel_pb2.WatchChannelsRequest(channels=[{"name": "two_0", "collection": 9}])
        await cluster.client.call(stray, channel_pb2.WatchChannelsResponse)
        async with refused("CONFLICT"):
            await operator.create_collection(2, "two", ["two_0"])
        assert not await operator.collections()


async def test_names_and_aliases(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        operator = cluster.operator
        await operator.create_collection(1, "one", ["one_0"])
        await operator.create_collection(2, "two", ["two_0"])
        spec = await furnish(cluster, 1)
        await operator.rename("alias", "first")
        spec.name = "first"
        assert (await operator.describe(1)).spec == spec
        for taken in ("first", "alias"):
            with pytest.raises(quorate.QuorateError):
                await operator.rename(2, taken)
        for name in ("first", "two"):
            with pytest.raises(quorate.QuorateError):
                await operator.set_alias(name, 2)
        for _ in range(2):
            await operator.set_alias("alias", "two")
            assert (await operator.describe("alias")).spec.collection_id == 2
        spec.ClearField("aliases")
        assert (await operator.describe(1)).spec == spec
        for _ in range(2):
            await operator.remove_alias("alias")
        for name in ("one", "alias"):
            async with refused("COLLECTION_NOT_FOUND"):
                await operator.describe(name)
        assert [it.name for it in await operator.collections()] == ["first", "two"]


@pytest.mark.parametrize("call", ["release", "drop"])
async def test_waiting_until_no_node_holds_a_copy(work: Path, call: str) -> None:
    class Clinging(Words):
        def release(self, loaded: bytes) -> None:
            may_release.wait(45)
            super().release(loaded)

    may_release, engine = threading.Event(), Clinging()
    async with Cluster(work).group() as cluster:
        await add_node(cluster, "a1", engine)
        await add_tenant(cluster, 1, "one")
        await add_tenant(cluster, 2, "two")
        let_go = getattr(cluster.operator, call)
        async with refused("STILL_HELD"):
            await let_go("one", wait=0.5)
        may_release.set()
        await let_go("two", wait=45)
        assert engine.releases[b"two"] == 1
        assert len(await cluster.operator.collections()) == (2 if call == "release" else 0)


async def test_a_drop_takes_its_own_channels_along(work: Path) -> None:
    async def consume(channel: quorate.OwnedChannel) -> None:
        consumed.add(channel.name)
        try:
            while True:
                channel.check()
                await asyncio.sleep(0.1)
        finally:
            consumed.remove(channel.name)

    consumed: set[str] = set()
    async with Cluster(work).group() as cluster:
        cluster.beside(quorate.Writer(cluster.client, "w1", consume).run())
        await cluster.operator.create_collection(1, "one", ["one_0", "one_1"])
        await cluster.operator.create_collection(2, "two", ["two_0"])
        await until("all are consumed", lambda: len(consumed) == 3)
        await cluster.operator.drop("one", wait=45)
        assert await data_channels(cluster) == ["two_0"] and consumed == {"two_0"}
        async with refused("COLLECTION_NOT_FOUND"):
            await cluster.operator.drop("one")
        await cluster.operator.confirm_garbage(channels=[GarbageChannel(channel="one_0")])
        await cluster.operator.create_collection(1, "one", ["one_0"])
        await until("the name is used again", lambda: "one_0" in consumed)


async def test_waiting_for_a_load_and_a_drain(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        operator, first, second = cluster.operator, Words(), Words()
        await add_node(cluster, "a1", first)
        await add_tenant(cluster, 1, "one")
        await operator.release(1, wait=45)
        async with refused("COLLECTION_NOT_LOADED"):
            await operator.wait_loaded(1)
        await operator.load(1, wait=0)
        await operator.wait_loaded(1, wait=45)
        await add_node(cluster, "b1", second)
        async with refused("NOT_DRAINING"):
            await operator.wait_drained("a1")
        await operator.drain("a1")
        await operator.wait_drained("a1", wait=45)
        assert first.releases[b"one"] == 2 and second.loads[b"one"] == 1


async def test_events_go_on_over_a_change_of_leader(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        operator = cluster.operator
        revisions, channels = list[int](), list[str]()

        async def follow() -> None:
            async with contextlib.aclosing(operator.events(0)) as records:
                async for record in records:
                    revisions.append(record.revision)
                    channels.extend(it.channel for it in record.events if it.kind == "ChannelAdded")

        cluster.beside(follow())
        for number in range(1, 4):
            await operator.create_collection(number, f"c{number}", [f"c{number}_0"])
            cluster.kill(leader := await cluster.leader())
            await until("the event comes", lambda: len(channels) == number)  # noqa: B023
            await cluster.restart(leader)
        assert channels == ["c1_0", "c2_0", "c3_0"]
        assert revisions == list(range(revisions[0], revisions[-1] + 1))
        async with contextlib.aclosing(operator.events(revisions[0], channel="c2_0")) as records:
            assert [it.channel for it in (await anext(records)).events] == ["c2_0"]


async def test_health_by_cause(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        await cluster.operator.create_collection(1, "one", ["one_0"])
        await until("no writer is a finding", cluster.operator.health)
        causes = await cluster.operator.health(by_cause=True)
        assert {it.reason for it in causes} == {it.reason for it in await cluster.operator.health()}


async def test_no_suspects(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        await add_node(cluster, "a1", Words())
        await add_tenant(cluster, 1, "one")
        await cluster.operator.retry_quarantined("one")
        assert await cluster.operator.suspects() == await cluster.operator.suspects("one") == []
        for call in (cluster.operator.suspects, cluster.operator.retry_quarantined):
            async with refused("COLLECTION_NOT_FOUND"):
                await call("two")
