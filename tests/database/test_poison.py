"""A query that ends the process which runs it ends few, and other deaths blame no query."""

import asyncio
import contextlib
import itertools
from collections import Counter
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest
import quorate
from quorate._search_pb2 import SearchResponse, SearchShardRequest

from cluster import NODES, Cluster
from flood import outcome
from harness.waiting import until
from words import add_tenant, found, segment, word_nodes

DEATHS_MAX, PATIENT = 4, 60
FATAL, REFUSED = b"fatal 0", "QUERY_QUARANTINED"


@dataclass
class Ward:
    """Its nodes are started again as soon as they die."""

    cluster: Cluster
    deaths: list[str] = field(default_factory=list)
    others: Counter[str] = field(default_factory=Counter)

    async def revive(self) -> None:
        while True:
            for name in list(self.cluster.workers):
                if self.cluster.running[name].poll() is not None:
                    self.deaths.append(name)
                    assert len(self.deaths) <= DEATHS_MAX, self.deaths
                    await self.cluster.restart(name)
            await asyncio.sleep(0.02)

    async def search_other(self, router: quorate.Router, name: str) -> None:
        """One of them is under way at nearly any moment, and so dies with each node."""
        for number in itertools.count():
            self.others[await outcome(router, name, b"sleep 0.02 %d" % number, PATIENT)] += 1

    async def refusal(self, query: bytes, timeout: float = PATIENT) -> quorate.QuorateError:
        with pytest.raises(quorate.QuorateError) as raised:
            await self.cluster.router.search("bad", query, timeout=timeout)
        return raised.value

    async def repeat(self, query: Callable[[], bytes], timeout: float, refused: str) -> None:
        """As an application does that tries again after each error."""
        async with asyncio.timeout(2 * PATIENT):
            while (await self.refusal(query(), timeout)).metadata.get("refused") != refused:
                await asyncio.sleep(0.02)


@contextlib.asynccontextmanager
async def ward(work: Path, nodes: int, *words: str, replicas: int) -> AsyncIterator[Ward]:
    """The collection `bad` has a shard for each word. Two others are searched all the time, one
    of them by a router that knows nothing of `bad`.
    """
    async with (
        word_nodes(work, *NODES[:nodes], replace_dead_query_nodes=True) as cluster,
        quorate.Router(cluster.client) as stranger,
    ):
        it = Ward(cluster)
        await add_tenant(cluster, 1, "bad", *words, replicas=replicas)
        cluster.beside(it.revive())
        for number, router in enumerate((cluster.router, stranger), 2):
            await add_tenant(cluster, number, f"t{number}", replicas=replicas)
            cluster.beside(it.search_other(router, f"t{number}"))
        try:
            yield it
            for name in ("t2", "t3"):
                assert await found(cluster.router, name, timeout=PATIENT) == [name]
        finally:
            for task in cluster.background:
                task.cancel()
        print(f"deaths: {it.deaths}; searches of others: {dict(it.others)}")
        assert it.deaths and set(it.others) == {"answered"}
        assert not any(one.failed_trials for one in await cluster.operator.suspects())


@pytest.mark.parametrize(
    ("nodes", "replicas", "shards"), [(1, 1, 1), (4, 1, 1), (4, 4, 1), (4, 2, 2), (3, 1, 3)]
)
async def test_one_fatal_query(work: Path, nodes: int, replicas: int, shards: int) -> None:
    words = [f"w{it}" for it in range(shards)]
    async with ward(work, nodes, *words, replicas=replicas) as it:
        error = await it.refusal(FATAL)
        assert error.reason == REFUSED and "collection bad " in str(error)
        assert not isinstance(error, quorate.Unavailable)
        assert await found(it.cluster.router, "bad", timeout=PATIENT) == words
        ran = it.cluster.events("fatal")
        for _ in range(100):
            assert (await it.refusal(FATAL)).metadata["refused"] == "query"
        assert it.cluster.events("fatal") == ran


async def test_it_ends_a_node_behind_the_shard_leader(work: Path) -> None:
    async def is_spread() -> bool:
        await it.cluster.router.search("bad", b"")
        held = [set(it.cluster.events("plain", name)) - {"t2", "t3"} for name in NODES[:2]]
        return all(held) and len(set.union(*held)) == 9

    async with ward(work, 2, "w", replicas=1) as it:
        segments = [segment(number, f"x{number}") for number in range(2, 10)]
        await it.cluster.operator.import_segments(1, "bad_0", segments)
        await until("both nodes have some of it", is_spread)
        (replica,) = (await it.cluster.operator.describe(1)).replicas
        word = next(
            one.metadata
            for one in await it.cluster.operator.segments(1)
            if {copy.node_id for copy in one.copies}.isdisjoint([replica.shards[0].leader])
        )
        assert (await it.refusal(FATAL + b" " + word)).reason == REFUSED


@pytest.mark.parametrize("query", [FATAL, b"fatal 1.5"], ids=["at_once", "after_its_timeout"])
async def test_an_application_repeats_it(work: Path, query: bytes) -> None:
    async with ward(work, 4, "w", replicas=2) as it:
        await asyncio.gather(*(it.repeat(lambda: query, 1, "query") for _ in range(4)))
        assert await found(it.cluster.router, "bad", timeout=PATIENT) == ["w"]


@pytest.mark.parametrize(("replicas", "shards"), [(1, 1), (2, 1), (2, 2)])
async def test_every_query_of_a_tenant_is_fatal(work: Path, replicas: int, shards: int) -> None:
    numbers = itertools.count()
    async with ward(work, 4, *["toxic"] * shards, replicas=replicas) as it:
        await it.repeat(lambda: b"any %d" % next(numbers), 1, "collection")
        error = await it.refusal(b"")
        assert error.reason == REFUSED and "collection bad " in str(error)


@pytest.mark.parametrize(("nodes", "timeout"), [(4, PATIENT), (1, 0.5)])
async def test_new_fatal_queries_among_sound_ones(work: Path, nodes: int, timeout: float) -> None:
    """With the short timeout, no search is still there for its trial when the node is back."""
    async with ward(work, nodes, "w", replicas=1) as it:
        for number in itertools.count():
            sound = await outcome(it.cluster.router, "bad", b"", PATIENT)
            if sound != "answered":
                break
            await it.refusal(FATAL + b" w %d" % number, timeout)
        assert (await it.refusal(b"")).metadata["refused"] == "collection" and number > 1


async def test_it_is_tried_again_after_a_pause(work: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def is_answered() -> bool:
        return await outcome(it.cluster.router, "bad", b"", PATIENT) == "answered"

    monkeypatch.setattr("quorate._suspects.PAUSE_SECONDS", 2.0)
    async with ward(work, 3, "toxic", replicas=2) as it:
        assert (await it.refusal(b"")).reason == REFUSED
        while int((await it.refusal(b"")).metadata["retry_after_ms"]) <= 2000:
            await asyncio.sleep(0.1)
        (work / "mended").touch()
        await until("it is answered", is_answered)


async def test_a_node_runs_the_trial_of_one_router_at_a_time(work: Path) -> None:
    async def ask(shard: int, trial: int, query: bytes) -> str:
        request = SearchShardRequest(collection_id=1, replica_id=replica.replica_id, query=query)
        request.channel, request.care.trial = f"t_{shard}", trial
        try:
            await cluster.router._nodes.call(node.address, request, SearchResponse, PATIENT)
        except quorate.Unavailable as error:
            return error.reason
        return "answered"

    async with word_nodes(work, "a1") as cluster:
        await add_tenant(cluster, 1, "t", "x", "y")
        (replica,) = (await cluster.operator.describe(1)).replicas
        (node,) = await cluster.operator.nodes()
        first = asyncio.create_task(ask(0, 7, b"hold"))
        await until("it runs", lambda: cluster.events("hold"))
        assert [await ask(1, it, b"") for it in (0, 7, 8)] == ["answered", "answered", "OVERLOADED"]
        (work / "go").touch()
        assert [await first, await ask(1, 8, b"")] == ["answered"] * 2


@pytest.mark.parametrize("deaths", [pytest.param(1, marks=pytest.mark.gate), 2])
async def test_searches_survive_nodes_that_die_under_them(work: Path, deaths: int) -> None:
    names = list(NODES[: deaths + 1])
    async with word_nodes(work, *names) as cluster:
        await add_tenant(cluster, 1, "t", replicas=len(names))
        queries = [b"hold %d" % it for it in range(8)]
        searches = [asyncio.create_task(outcome(cluster.router, "t", it, 600)) for it in queries]
        for _ in range(deaths):
            await until("all run", lambda: len(cluster.events("hold", *names)) == len(queries))
            names.sort(key=lambda name: len(cluster.events("hold", name)))
            cluster.kill(names.pop())
        (work / "go").touch()
        assert set(await asyncio.gather(*searches)) == {"answered"}
