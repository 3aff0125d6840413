"""A router and names that come to stand for another collection."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest
import quorate
from google.protobuf.message import Message
from quorate import _directory
from quorate._search_pb2 import SearchShardRequest
from quorate._transport import Connections
from quorate.v1 import collection_pb2 as pb

from cluster import Cluster
from harness.waiting import until
from vectordb.processes import MEMBERS
from words import Words, add_node, add_tenant, found, refused

Change = Callable[[quorate.Operator], Awaitable[None]]


async def swap_names(operator: quorate.Operator) -> None:
    await operator.rename(1, "retired")
    await operator.rename(2, "old")


async def move_alias(operator: quorate.Operator) -> None:
    await operator.set_alias("live", 2)


async def drop_and_rename(operator: quorate.Operator) -> None:
    await operator.drop(1)
    await operator.rename(2, "old")


EACH_CHANGE = pytest.mark.parametrize(
    ("name", "change"), [("old", swap_names), ("live", move_alias), ("old", drop_and_rename)]
)


class Muffled(quorate.Client):
    """Its watch goes on while its questions for leaders fail, or their answers are held back."""

    is_cut_off = False
    hold: asyncio.Event | None = None
    is_holding = False

    async def call[M: Message](
        self, request: Message, response: type[M], timeout: float | None = None
    ) -> M:
        if not isinstance(request, pb.GetShardLeadersRequest):
            return await super().call(request, response, timeout)
        if self.is_cut_off:
            raise quorate.Unavailable("cut off", "NO_QUORUM")
        answer = await super().call(request, response, timeout)
        if self.hold:
            self.is_holding = True
            await self.hold.wait()
        return answer


class Ear:
    """Follows what routers hear. If `is_deaf`, their watch tells of no change of a name."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *, is_deaf: bool = False) -> None:
        self._renamed: set[tuple[_directory.Directory, int]] = set()
        take = _directory.Directory._take

        def hear(directory: _directory.Directory, news: pb.WatchShardLeadersResponse) -> None:
            if is_deaf:
                news.collection_ids[:] = set(news.collection_ids) - set(news.renamed_ids)
                news.ClearField("renamed_ids")
            self._renamed.update((directory, it) for it in news.renamed_ids)
            take(directory, news)

        monkeypatch.setattr(_directory.Directory, "_take", hear)

    def has_heard(self, router: quorate.Router, collection_id: int) -> bool:
        return (router._directory, collection_id) in self._renamed


async def two_tenants(cluster: Cluster) -> None:
    await add_node(cluster, "a1", Words(), keep_segments=True)
    await add_tenant(cluster, 1, "old")
    await add_tenant(cluster, 2, "new")
    await cluster.operator.set_alias("live", 1)


@pytest.mark.gate
@EACH_CHANGE
async def test_a_change_counts_once_it_has_returned_however_late_the_watch_is(
    work: Path, name: str, change: Change, monkeypatch: pytest.MonkeyPatch
) -> None:
    Ear(monkeypatch, is_deaf=True)
    async with Cluster(work).group() as cluster:
        await two_tenants(cluster)
        assert await found(cluster.router, name) == ["old"]
        await change(cluster.operator)
        assert await found(cluster.router, name) == ["new"]


@pytest.mark.parametrize("is_new_leader", [False, True])
async def test_a_router_that_is_cut_off_answers_under_no_old_name(
    work: Path, is_new_leader: bool
) -> None:
    async with Cluster(work).group(stale_read_ms=60_000) as cluster:
        await two_tenants(cluster)
        assert await found(cluster.router, "live") == ["old"]
        for relay in cluster.relays:
            relay.is_silent = True
        if is_new_leader:
            await cluster.cli("member", "transfer-leader")
        moved = await cluster.cli("collection", "alias", "live", "new")
        assert "the change is stored, but router" in moved.stderr
        async with refused("NO_QUORUM"):
            await found(cluster.router, "live", timeout=0.5)
        assert (await cluster.router.search("live", b"", accept_stale=True)).stale
        for relay in cluster.relays:
            relay.is_silent = False
            relay.reset()
        assert await found(cluster.router, "live", timeout=45) == ["new"]


async def test_a_rename_by_name_outlasts_its_wait_and_a_closed_router_causes_none(
    work: Path,
) -> None:
    async with Cluster(work).group() as cluster:
        await two_tenants(cluster)
        async with quorate.Router(cluster.client) as router:
            await found(router, "old")
        assert "router" not in (await cluster.cli("collection", "rename", "old", "older")).stderr
        for relay in cluster.relays:
            relay.is_silent = True
        request = pb.RenameCollectionRequest(collection={"name": "older"}, name="oldest")
        await cluster.client.call(request, pb.RenameCollectionResponse)
        assert (await cluster.operator.describe(1)).spec.name == "oldest"


@pytest.mark.gate
@EACH_CHANGE
async def test_no_stale_read_by_a_name_that_has_changed(
    work: Path, name: str, change: Change, monkeypatch: pytest.MonkeyPatch
) -> None:
    ear = Ear(monkeypatch)
    async with (
        Cluster(work).group(stale_read_ms=60_000) as cluster,
        Muffled(cluster.coordinators) as client,
        quorate.Router(client) as router,
    ):
        await two_tenants(cluster)
        assert await found(router, name) == ["old"]
        client.is_cut_off = True
        await change(cluster.operator)
        await until("the router hears of it", lambda: ear.has_heard(router, 1))
        with pytest.raises(quorate.Unavailable, match="cut off"):
            await found(router, name, accept_stale=True, timeout=0.2)
        client.is_cut_off = False
        assert await found(router, name) == ["new"]


async def test_an_answer_of_the_group_that_a_change_has_overtaken(
    work: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    Ear(monkeypatch, is_deaf=True)
    async with (
        Cluster(work).group() as cluster,
        Muffled(cluster.coordinators) as client,
        quorate.Router(client) as router,
    ):
        await two_tenants(cluster)
        client.hold = asyncio.Event()
        search = asyncio.create_task(found(router, "live", timeout=45))
        await until("the group has answered", lambda: client.is_holding)
        await move_alias(cluster.operator)
        client.hold.set()
        assert await search == ["new"]


@pytest.mark.parametrize("same_id", [False, True])
async def test_a_search_that_is_retried_mixes_no_collections(
    work: Path, same_id: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def call[M: Message](
        self: Connections, address: str, request: Message, response: type[M], timeout: float
    ) -> M:
        channel = request.channel if isinstance(request, SearchShardRequest) else None
        if channel == "t_1" and not may_go_on.is_set():
            await may_go_on.wait()
            raise quorate.Unavailable("the connection broke", "UNREACHABLE")
        answer = await real_call(self, address, request, response, timeout)
        answered.add(channel)
        return answer

    real_call, answered, may_go_on = Connections.call, set[str | None](), asyncio.Event()
    monkeypatch.setattr(Connections, "call", call)
    async with Cluster(work).group() as cluster:
        await add_node(cluster, "a1", Words())
        await add_tenant(cluster, 1, "t", "old-0", "old-1")
        search = asyncio.create_task(found(cluster.router, "t", timeout=45))
        await until("one shard has answered", lambda: "t_0" in answered)
        await cluster.operator.drop(1)
        await add_tenant(cluster, 1 if same_id else 2, "t", "new-0", "new-1")
        may_go_on.set()
        assert await search == ["new-0", "new-1"]


async def test_stale_reads_by_names_that_were_long_idle(work: Path) -> None:
    async with Cluster(work).group(stale_read_ms=5000) as cluster:
        await two_tenants(cluster)
        for name in ("old", "live"):
            assert await found(cluster.router, name) == ["old"]
        await move_alias(cluster.operator)
        await asyncio.sleep(_directory.SILENCE_SECONDS + 5)  # beyond stale_read_ms, if unwatched
        cluster.kill(*MEMBERS)
        assert await found(cluster.router, "old", accept_stale=True, timeout=2) == ["old"]
        assert await found(cluster.router, "live", accept_stale=True, timeout=2) == ["new"]
