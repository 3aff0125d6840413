"""Collections that searches load, and that the group releases when they are cold."""

import asyncio
import re
import sys
import threading
from collections import Counter
from pathlib import Path

import pytest
import quorate
from quorate import _directory
from quorate.v1 import collection_pb2 as pb

from cluster import Cluster
from demand import PATIENT, ROOM, TOTAL_BYTES, Counting, Small, names, on_demand, put_tenants
from harness.paths import ROOT
from harness.waiting import until
from test_package import authority
from vectordb.database import COLLECTION
from vectordb.processes import MEMBERS
from words import SEGMENT_BYTES, Words, add_node, found, refused, segment

# On a busy machine a pause between two searches must not count as idle time.
SLOW_TO_IDLE = {"on_demand_min_idle_ms": 4000}


@pytest.mark.gate
async def test_many_searches_cause_one_load_and_a_release_causes_none(work: Path) -> None:
    async with on_demand(Cluster(work), 2) as it:
        assert await asyncio.gather(*(it.begin("t1") for _ in range(50))) == [["t1"]] * 50
        assert it.engine.loads == {b"t1": 1} and it.client.most[pb.LoadOnDemandRequest] == 1
        assert (await it.operator.describe("t1")).load.demand_decision

        asked = it.client.calls[pb.LoadOnDemandRequest]
        await it.operator.release("t1", wait=PATIENT)
        await it.remembers()
        assert it.client.calls[pb.LoadOnDemandRequest] == asked and not it.engine.held()
        assert await found(it.router, 1, timeout=PATIENT) == ["t1"]


@pytest.mark.gate
async def test_a_tenant_is_woken_ahead_of_its_search(work: Path) -> None:
    async with on_demand(Cluster(work), 2) as it:
        await asyncio.gather(*(it.router.warm("t1", timeout=PATIENT) for _ in range(5)))
        assert it.engine.held() == {"t1"} and (await it.operator.describe("t1")).load.readable
        await until("the leader is told that it is in use", lambda: it.client.reports)
        assert {(*one.searched, 0, *one.in_use) for one in it.client.reports} == {(0, 1)}
        asked = it.client.calls[pb.LoadOnDemandRequest]
        await it.answers("t1")
        assert it.client.calls[pb.LoadOnDemandRequest] == asked

        await it.operator.set_on_demand(False, collection="t2")
        for name, reason in (("t2", "COLLECTION_NOT_LOADED"), ("t3", "COLLECTION_NOT_FOUND")):
            async with refused(reason):
                await it.router.warm(name)


async def test_waking_a_tenant_does_not_make_it_hot(work: Path) -> None:
    async def keep_waking() -> None:
        while True:
            await it.router.warm("t1", timeout=PATIENT)
            await asyncio.sleep(0.05)

    async with on_demand(Cluster(work), 3) as it:
        it.engine.gates["load"].close()
        async with refused("COLLECTION_NOT_FULLY_LOADED"):
            await it.router.warm("t1", timeout=3)
        it.engine.gates["load"].open()
        await it.router.warm("t1", timeout=PATIENT)
        it.cluster.beside(keep_waking())
        await it.heat("t2")
        # Only what is hot counts against the spare memory.
        assert (ROOM - 1) * SEGMENT_BYTES < await it.cluster.spare_bytes() < ROOM * SEGMENT_BYTES


@pytest.mark.gate
async def test_the_program_in_the_manual(work: Path) -> None:
    (code,) = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "docs/on-demand.md").read_text())
    async with Cluster(work).group() as cluster:
        env = {"QUORATE_COORDINATORS": cluster.coordinators}
        cluster.spawn("manual", [sys.executable, "-c", code], env)
        await until("it ends", lambda: cluster.running["manual"].poll() is not None, 120)
        printed = re.findall(r"print\(.*  # (.*)", code)
        assert printed and (work / "manual.log").read_text().splitlines() == printed


async def test_the_marks_of_collections_and_databases(work: Path) -> None:
    async def marks() -> list[bool]:
        (database,) = await it.operator.databases()
        return [database.on_demand, *(one.on_demand for one in await it.operator.collections())]

    async with on_demand(Cluster(work), 2) as it:
        await it.operator.set_on_demand(False, collection="t1")
        assert await marks() == [True, False, True]
        async with refused("COLLECTION_NOT_LOADED"):
            await it.answers("t1")
        await it.operator.load("t1")
        await it.answers("t1")
        assert set(it.client.calls) == {pb.GetShardLeadersRequest}

        await it.operator.set_on_demand(None, collection=1)
        assert await marks() == [True, True, True]
        await it.operator.set_on_demand(True, collection=2)
        await it.operator.set_on_demand(False, database="")
        assert await marks() == [False, False, True]
        await it.answers("t2")
        assert [one.searched for one in it.client.reports] in ([], [[2]])
        async with refused("COLLECTION_NOT_FOUND"):
            await it.operator.set_on_demand(True, collection="nobody")
        with pytest.raises(TypeError):
            await it.operator.set_on_demand(True)


async def test_rows_that_were_written_while_it_was_released(work: Path) -> None:
    async def are_sealed() -> bool:
        return (await cluster.operator.describe(COLLECTION)).rows >= 800

    async with Cluster(work).group() as cluster:
        await asyncio.gather(cluster.add_nodes("a1", "b1"), cluster.fill(400))
        await cluster.operator.set_on_demand(True, collection=COLLECTION)
        judge = cluster.judge
        for sealed in (400, 0, 0):
            query = judge.query()
            answer = await judge.database.search(query, timeout=PATIENT)
            judge.compare(query, answer, judge.ends)
            await cluster.operator.release(COLLECTION, wait=PATIENT)
            judge.insert(sealed + 7)
            await until("the new rows are sealed", are_sealed)
            judge.delete(20)


async def test_a_search_says_what_it_has_waited_for(work: Path) -> None:
    async with on_demand(Cluster(work), 1) as it:
        it.engine.gates["load"].close()
        with pytest.raises(quorate.Unavailable, match=r"t1 is not loaded yet: \w") as late:
            await found(it.router, "t1", timeout=3)
        assert late.value.reason == "COLLECTION_NOT_FULLY_LOADED"
        await it.remembers()
        it.engine.gates["load"].open()
        await it.answers("t1")


@pytest.mark.parametrize("end", ["gives_up", "drop", "release"])
async def test_a_running_load_keeps_its_memory(work: Path, end: str) -> None:
    """Each tenant fills the node, and the first load goes on after its search has ended."""
    async with on_demand(Cluster(work), 0) as it:
        await put_tenants(it.cluster, [1, 2], ROOM * SEGMENT_BYTES)
        gate = it.engine.gates["load"]
        gate.close()
        first = it.begin("t1")
        await gate.holds()
        first.cancel()
        if end != "gives_up":
            await getattr(it.operator, end)(1)
        gate.has_held = False
        with pytest.raises(quorate.Unavailable):
            await found(it.router, "t2", timeout=4)
        assert not gate.has_held, "a second load has begun"
        gate.open()
        await it.answers("t2")
        assert it.engine.most == 1
        if end == "gives_up":
            told = await it.cluster.cli("explain", "collection", "t1")
            assert "released to make room" in told.stdout


async def test_a_router_with_too_many_names_does_not_blame_the_quorum(work: Path) -> None:
    async with on_demand(Cluster(work), 1) as it:
        await it.answers("t1")
        searches = [found(it.router, f"x{number}", timeout=1.5) for number in range(8000)]
        errors = await asyncio.gather(*searches, return_exceptions=True)
        reasons = {error.reason for error in errors if isinstance(error, quorate.QuorateError)}
        assert "TOO_MANY_LOOKUPS" in reasons and "NO_QUORUM" not in reasons


@pytest.mark.parametrize("turns", [0, 1])
@pytest.mark.parametrize("seconds_to_gather", [0, 0.2])
async def test_nor_does_one_whose_event_loop_is_held_up_until_the_deadline(
    work: Path, turns: int, seconds_to_gather: float
) -> None:
    async def hold_up() -> None:
        """As thousands of searches would: before the first read is sent, or right after it."""
        for _ in range(turns):
            await asyncio.sleep(0)
        threading.Event().wait(1.05)

    async with on_demand(Cluster(work), 1) as it:
        await it.answers("t1")
        searches = [found(it.router, f"x{number}", timeout=1) for number in range(100)]
        gathered = asyncio.gather(*searches, hold_up(), return_exceptions=True)
        threading.Event().wait(seconds_to_gather)  # the timers of the first search fall due
        errors = await gathered
        reasons = {error.reason for error in errors if isinstance(error, quorate.QuorateError)}
        assert "TOO_MANY_LOOKUPS" in reasons and "NO_QUORUM" not in reasons


async def test_a_tenant_that_fits_no_node(work: Path) -> None:
    async with on_demand(Cluster(work), 2) as it:
        await put_tenants(it.cluster, [3], TOTAL_BYTES)
        many = [segment(number, "t2") for number in range(2, ROOM + 3)]
        await it.operator.import_segments(2, "t2", many)
        await it.answers("t1")
        for name, reason in (("t3", "SEGMENT_TOO_LARGE"), ("t2", "MEMORY_NOT_ENOUGH")):
            with pytest.raises(quorate.QuorateError) as refusal:
                await it.answers(name)
            assert (type(refusal.value), refusal.value.reason) == (quorate.QuorateError, reason)
            told = await it.cluster.cli("explain", "collection", name)
            assert "more or larger query nodes" in told.stdout
        assert not it.engine.releases
        await it.remembers("t1")


async def test_more_hot_tenants_than_room(work: Path) -> None:
    async with on_demand(Cluster(work), ROOM + 1, **SLOW_TO_IDLE) as it:
        *hot, late = names(1, ROOM + 1)
        searching = [it.keep_hot(name) for name in hot]
        await it.heat(*hot)
        assert 0 < await it.cluster.spare_bytes() < SEGMENT_BYTES
        with pytest.raises(quorate.Unavailable) as refusal:
            await found(it.router, late, timeout=3)
        assert refusal.value.reason == "NO_ROOM"
        waiting = it.begin(late)
        await until("health says so", lambda: it.cluster.health_says("on_demand_waiting"))
        assert not it.engine.releases and not waiting.done()
        assert -SEGMENT_BYTES < await it.cluster.spare_bytes() < 0

        searching[0].cancel()
        assert await waiting == [late]
        assert it.engine.releases == {b"t1": 1}


async def test_floods_of_cold_and_unknown_names(work: Path) -> None:
    async def outcome(name: str) -> str:
        try:
            assert await found(it.router, name, timeout=8) == [name]
        except quorate.QuorateError as error:
            return error.reason
        return "answered"

    settings = SLOW_TO_IDLE | {"on_demand_loads_per_caller": 16}
    async with on_demand(Cluster(work), 200, **settings) as it:
        await it.heat("t1", "t2")
        it.keep_hot("t1", "t2")
        before = await it.revision()
        for at in range(0, 2000, 500):
            unknown = await asyncio.gather(*(outcome(f"x{at + one}") for one in range(500)))
            assert set(unknown) == {"COLLECTION_NOT_FOUND"}
        await it.remembers("t1", "t2")
        assert await it.revision() - before < 10

        cold = Counter(await asyncio.gather(*map(outcome, names(3, 200))))
        print(dict(cold))
        assert cold["answered"] >= ROOM - 2 and cold["TOO_MANY_LOADS"] and cold["NO_ROOM"]
        assert it.client.most[pb.GetShardLeadersRequest] <= _directory.READS_MAX
        assert it.engine.loads[b"t1"] == it.engine.loads[b"t2"] == 1
        await it.answers("t200")
        await until("little is remembered", lambda: len(it.router._directory._entries) <= ROOM)


@pytest.mark.parametrize("has_new_leader", [False, True])
async def test_a_scan_leaves_the_hot_tenants_loaded(work: Path, has_new_leader: bool) -> None:
    """They are idle meanwhile, and were used before all others."""
    async with on_demand(Cluster(work), 4 * ROOM) as it:
        hot = names(1, 3)
        await it.heat(*hot)
        if has_new_leader:
            it.cluster.kill(await it.cluster.leader())
        await it.answers(*names(4, 4 * ROOM))
        assert it.engine.releases.total() >= 3 * ROOM
        assert [it.engine.releases[name.encode()] for name in hot] == [0, 0, 0]
        await until("little is remembered", lambda: len(it.router._directory._entries) <= ROOM)


async def test_collections_without_the_mark_stay_and_get_room(work: Path) -> None:
    async with on_demand(Cluster(work), 3 * ROOM) as it:
        for name in ("t1", "t2"):
            await it.operator.set_on_demand(False, collection=name)
        await it.operator.load("t1")
        await it.answers(*names(3, 3 * ROOM))
        await it.operator.load("t2", wait=PATIENT)
        await it.answers(*names(1, ROOM + 2))
        assert it.engine.loads[b"t1"] == it.engine.loads[b"t2"] == 1


async def test_idle_tenants_are_released_and_then_nothing_is_sent(work: Path) -> None:
    async with on_demand(Cluster(work), 2, on_demand_release_after_ms=4000) as it:
        searching = it.keep_hot("t1")
        await it.answers("t2")
        await until("the idle one is released", lambda: it.engine.releases)
        assert it.engine.held() == {"t1"}
        assert "without a search" in (await it.cluster.cli("explain", "collection", "t2")).stdout
        assert sum(2 in one.searched for one in it.client.reports) == 1

        searching.cancel()
        await until("both are released", lambda: not it.engine.held())
        await it.remembers()
        calls = it.client.calls.copy()
        await asyncio.sleep(2)  # eight times the period of reports
        assert it.client.calls == calls


@pytest.mark.parametrize("call", [pytest.param("search", marks=pytest.mark.gate), "warm"])
async def test_a_load_that_outlasts_its_call_serves_the_next_search(work: Path, call: str) -> None:
    async with on_demand(Cluster(work), 2, on_demand_release_after_ms=1000) as it:
        it.engine.gates["load"].close()
        async with refused("COLLECTION_NOT_FULLY_LOADED"):
            if call == "warm":
                await it.router.warm("t1", timeout=3)
            else:
                await found(it.router, "t1", timeout=3)
        await it.engine.gates["load"].holds()
        it.engine.gates["load"].open()
        await until("the load ends", it.engine.held)
        await it.answers("t2")
        await until("one that was used later is released", lambda: it.engine.releases[b"t2"])
        await it.answers("t1")
        assert it.engine.loads[b"t1"] == 1
        await until("it is released like any other", lambda: it.engine.releases[b"t1"])


async def test_a_steady_group_writes_nothing(work: Path) -> None:
    async with on_demand(Cluster(work), ROOM) as it:
        await it.heat(*names(1, ROOM))
        async with asyncio.timeout(PATIENT):  # the memory that the loads took is recorded later
            async for record in it.operator.events(0):
                if f" {1 + ROOM * SEGMENT_BYTES} bytes" in record.events[0].text:
                    break
        before, reports = await it.revision(), len(it.client.reports)
        it.keep_hot(*names(1, ROOM))
        await until("use is reported for long", lambda: len(it.client.reports) > reports + 48)
        assert await it.revision() == before, (await anext(it.operator.events(before))).events


@pytest.mark.parametrize("stage", ["lead", "search"])
async def test_a_long_search_keeps_its_collection(work: Path, stage: str) -> None:
    async with on_demand(Cluster(work), 2, on_demand_release_after_ms=3000) as it:
        await it.answers("t1")
        it.engine.gates[stage].close()
        search = it.begin("t1")
        await it.engine.gates[stage].holds()
        await it.operator.load("t2")
        await until("one that was used later is released", lambda: it.engine.releases)
        assert (await it.operator.describe("t1")).load.status == pb.LOAD_STATUS_LOADED
        it.engine.gates[stage].open()
        assert await search == ["t1"] and it.engine.loads[b"t1"] == 1


@pytest.mark.parametrize("stage", ["lead", "search"])
async def test_a_release_does_not_cut_off_a_search(work: Path, stage: str) -> None:
    async with on_demand(Cluster(work), 1) as it:
        await it.answers("t1")
        it.engine.gates[stage].close()
        search = it.begin("t1")
        await it.engine.gates[stage].holds()
        await it.operator.release("t1")
        await until("the router hears of it", lambda: not it.router._directory._by_id)
        await until("the node hears of it", lambda: not it.node._holdings.held)
        it.engine.gates[stage].open()
        assert await search == ["t1"]
        await until("the node releases it", lambda: it.engine.releases)
        assert it.engine.loads == {b"t1": 1}


async def test_a_search_that_meets_a_release_on_another_node_loads_again(work: Path) -> None:
    async with on_demand(Cluster(work), 1) as it:
        other = Small()
        other.gates = it.engine.gates
        await add_node(it.cluster, "b1", other, search_timeout=PATIENT)
        words = [f"word{number}" for number in range(2, ROOM + 3)]  # too many for one node
        more = [segment(number, word) for number, word in enumerate(words, 2)]
        await it.operator.import_segments(1, "t1", more)
        assert await it.begin("t1") == sorted(["t1", *words])
        other.gates["lead"].close()
        search = it.begin("t1")
        await other.gates["lead"].holds()
        await it.operator.release("t1")
        await until("one node is empty", lambda: not (it.engine.held() and other.held()))
        other.gates["lead"].open()
        assert await search == sorted(["t1", *words])
        assert set((it.engine.loads + other.loads).values()) == {2}


@pytest.mark.parametrize("change", ["drop", "rename", "to_marked", "to_unmarked"])
async def test_a_name_changes_in_the_middle_of_a_load(work: Path, change: str) -> None:
    async with on_demand(Cluster(work), 2) as it:
        await it.operator.set_alias("live", 1)
        if change == "to_unmarked":
            await it.operator.set_on_demand(False, collection=2)
            await it.operator.load(2)
        it.engine.gates["load"].close()
        search = it.begin("live" if change.startswith("to_") else "t1")
        await it.engine.gates["load"].holds()
        if change == "drop":
            await it.operator.drop(1)
        elif change == "rename":
            await it.operator.rename(1, "retired")
        else:
            await it.operator.set_alias("live", 2)
        it.engine.gates["load"].open()
        if change.startswith("to_"):
            assert await search == await it.begin("live") == ["t2"]
        else:
            async with refused("COLLECTION_NOT_FOUND"):
                await search
            await it.remembers()


@pytest.mark.parametrize("keeps_quorum", [True, False])
async def test_the_leader_dies_in_the_middle_of_a_load(work: Path, keeps_quorum: bool) -> None:
    async with on_demand(Cluster(work), 1) as it:
        it.engine.gates["load"].close()
        search = it.begin("t1")
        await it.engine.gates["load"].holds()
        leader = await it.cluster.leader()
        dead = [leader] if keeps_quorum else [leader, min(set(MEMBERS) - {leader})]
        it.cluster.kill(*dead)
        it.engine.gates["load"].open()
        if not keeps_quorum:
            with pytest.raises(quorate.Unavailable) as refusal:
                await found(it.router, "t1", timeout=3)
            assert refusal.value.reason in ("NO_QUORUM", "NO_LEADER", "NOT_LEADER", "UNREACHABLE")
            assert not search.done()
            await asyncio.gather(*map(it.cluster.restart, dead))
        assert await search == ["t1"]


async def test_the_role_route_loads_within_its_limit(work: Path) -> None:
    cluster = Cluster(work)
    group = await authority(cluster, "group", cluster.host)
    cluster.member_flags = [f"--tls-{kind}={file}" for kind, file in group.items()]
    cluster.cli_flags = [f"--{kind}-file={file}" for kind, file in group.items()]
    cluster.credentials = quorate.Credentials(group["ca"], None, group["cert"], group["key"])

    async def reader(name: str) -> quorate.Client:
        await cluster.cli("user", "add", name, "--role=route", f"--token-out={work / name}")
        return quorate.Client(cluster.coordinators, quorate.Credentials(group["ca"], work / name))

    async def loading() -> int:
        return sum(one.status == pb.LOAD_STATUS_LOADING for one in await it.operator.collections())

    async def are_loading(count: int) -> bool:
        return await loading() == count

    async with (
        on_demand(cluster, 4, on_demand_loads_per_caller=2) as it,
        await reader("greedy") as greedy,
        await reader("modest") as modest,
        quorate.Router(greedy) as router,
        quorate.Router(modest) as other,
    ):
        async with refused("PERMISSION_DENIED"):
            await quorate.Operator(greedy).set_on_demand(False, database="")
        it.engine.gates["load"].close()
        searches = [asyncio.create_task(found(router, one, timeout=PATIENT)) for one in names(1, 2)]
        await until("both are being loaded", lambda: are_loading(2))
        with pytest.raises(quorate.Unavailable) as refusal:
            await found(router, "t3", timeout=2)
        assert refusal.value.reason == "TOO_MANY_LOADS" and await loading() == 2
        for asked, name in ((router, "t3"), (other, "t4")):
            searches.append(asyncio.create_task(found(asked, name, timeout=PATIENT)))
        await until("another user gets a load", lambda: are_loading(3))
        it.engine.gates["load"].open()
        assert await asyncio.gather(*searches) == [[name] for name in names(1, 4)]


async def test_the_work_of_a_router_follows_the_change(work: Path) -> None:
    count = 5 * _directory.READS_MAX
    async with (
        Cluster(work).group(stale_read_ms=600_000) as cluster,
        Counting(cluster.coordinators) as client,
        quorate.Router(client) as router,
    ):
        directory, everybody = router._directory, names(1, count)

        async def search_all(*, accept_stale: bool = False) -> None:
            for name in everybody:
                answer = await found(router, name, accept_stale=accept_stale, timeout=PATIENT)
                assert answer == [name]

        await add_node(cluster, "a1", Words(), keep_segments=True)
        await put_tenants(cluster, range(1, count + 1), 1000)
        for name in everybody:
            await cluster.operator.load(name, wait=0)
        await search_all()
        await until("all are watched", lambda: len(directory._watched) == count)
        before = client.calls[pb.GetShardLeadersRequest]
        await cluster.operator.release(everybody.pop())
        await until("the router forgets it", lambda: len(directory._entries) == count - 1)
        assert client.calls[pb.GetShardLeadersRequest] - before <= 2

        client.most.clear()
        dead = sorted(set(MEMBERS) - {await cluster.leader()})
        cluster.kill(*dead)
        await until("the router tries to catch up", lambda: client.most, 90)
        assert client.most[pb.GetShardLeadersRequest] <= _directory.CATCH_UP_MAX
        await search_all(accept_stale=True)
        assert client.most[pb.GetShardLeadersRequest] <= _directory.READS_MAX
        await asyncio.gather(*map(cluster.restart, dead))
        await until("all are watched again", lambda: len(directory._watched) == count - 1, 90)


async def test_a_node_corrects_its_memory_for_what_has_changed_since_it_measured(
    work: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate._query_node.MEMORY_SECONDS", 3600)
    async with on_demand(Cluster(work), 2) as it:
        await it.answers("t1", "t2")
        assert it.node._holdings._used_bytes() == 1 + 2 * SEGMENT_BYTES
        await it.operator.release("t1", wait=PATIENT)
        assert it.node._holdings._used_bytes() == 1 + SEGMENT_BYTES
