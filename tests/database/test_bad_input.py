"""Bad files, queries and callbacks, and segments that are gone."""

import asyncio
import dataclasses
import signal
import time
from functools import partialmethod
from pathlib import Path

import numpy as np
import pytest
import quorate

from cluster import CONFIG, EVEN, SHORT_SESSIONS, Cluster
from harness.waiting import until
from vectordb import vectors
from vectordb.database import COLLECTION, Database
from vectordb.messages import Query
from vectordb.store import Array

GOOD = np.arange(40, dtype="<f4").reshape(10, 4)
EITHER_WAY = pytest.mark.parametrize("how", ["raises", "hangs"])


def fvecs(rows: Array) -> bytes:
    return b"".join(len(it).to_bytes(4, "little") + it.tobytes() for it in rows)


@pytest.mark.gate
def test_files_that_are_cut(work: Path) -> None:
    np.save(work / "a.npy", np.asfortranarray(GOOD, ">f8"))
    (work / "a.FVECS").write_bytes(fvecs(GOOD))
    for file in work.iterdir():
        assert (vectors.read(file) == GOOD).all()
        whole = file.read_bytes()
        for size in range(len(whole)):
            file.write_bytes(whole[:size])
            if file.suffix == ".npy" or size % 20 or not size:  # else it is a shorter file
                with pytest.raises(ValueError, match=f"{file.name}: the file (is cut|is emp|does)"):
                    vectors.read(file)


@pytest.mark.gate
def test_files_of_something_else(work: Path) -> None:
    arrays: dict[str, Array] = {
        "3 dimensions, not 4": GOOD[:, :3],
        "no vectors": GOOD[:0],
        "rows of numbers": GOOD[0],
        "vector 2 has a NaN": np.where(GOOD == 9, np.nan, GOOD),
        "no NumPy array of numbers": GOOD.astype(object),
    }
    for words, array in arrays.items():
        np.save(work / "a.npy", array)
        with pytest.raises(ValueError, match=words):
            vectors.read(work / "a.npy", 4)
    (work / "a.npy").write_bytes((work / "a.npy").read_bytes().replace(b"}", b"("))
    with pytest.raises(ValueError, match="no NumPy array"):
        vectors.read(work / "a.npy")
    (work / "a.fvecs").write_bytes(fvecs(GOOD) + fvecs(GOOD[:, :3]))
    with pytest.raises(ValueError, match="vector 10 has 3 dimensions, not 4"):
        vectors.read(work / "a.fvecs")


async def test_bad_queries_cost_no_node(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        await cluster.serve(1)
        for query in (b"", b"\xff" * 99, Query(GOOD[0], 1).encode()):
            with pytest.raises(quorate.InvalidQuery):
                await cluster.router.search(COLLECTION, query)
        with pytest.raises(quorate.QuorateError) as refused:
            await cluster.router.search("unknown", b"")
        assert refused.value.reason == "COLLECTION_NOT_FOUND"
        with pytest.raises(ValueError, match="4 dimensions, not 64"):
            cluster.judge.database.insert(GOOD)
        await cluster.answers()
        assert not cluster.judge.failures()


async def test_slow_and_poisonous_queries_cost_no_node(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        cluster.rig(poison_k=1, slow_k=2)
        await cluster.serve(2, replicas=2)
        await cluster.answers(20)
        cluster.background[0].cancel()  # no good query comes between the bad ones
        for k in [1] * 15 + [2]:
            with pytest.raises(quorate.QuorateError, match="query is rigged|a search hangs"):
                await cluster.judge.database.search(cluster.judge.data[0], k, timeout=20)
            await asyncio.sleep(0.2)
        assert not (await cluster.judge.search()).error
        assert not cluster.events("released")


async def test_one_query_that_blocks_the_engine_costs_no_node(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        cluster.rig(blocking_k=1)
        await cluster.serve(1)
        cluster.background[0].cancel()
        assert not (await cluster.judge.search()).error
        with pytest.raises(quorate.QuorateError, match="a search hangs"):
            await cluster.judge.database.search(cluster.judge.data[0], 1, timeout=20)
        cluster.rig(blocking_k=None)
        await until("the query ends", lambda: cluster.events("unblocked"))
        assert not (await cluster.judge.search()).error
        assert "gives up" not in (work / "a1.log").read_text()


@EITHER_WAY
@pytest.mark.parametrize("has_answered", [True, False])
@pytest.mark.parametrize("patience", [1, 10])
async def test_health_says_why_within_5_s(
    work: Path, how: str, has_answered: bool, patience: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Database, "search", partialmethod(Database.search, timeout=patience))
    async with Cluster(work).group() as cluster:
        cluster.rig("a1", search=None if has_answered else how)
        serving = cluster.beside(cluster.serve(1))
        if has_answered:
            await serving
            await cluster.answers(2)
            cluster.rig("a1", search=how)
        why = "search is rigged" if how == "raises" else "a search hangs"
        await until("health says why", lambda: cluster.health_says(why))
        seconds = time.monotonic() - cluster.judge.failures()[0].ended
        print(f"health said why {seconds:.1f} s after the first failure")
        assert seconds < 5


async def test_a_broken_segment_costs_no_other_collection(work: Path) -> None:
    async def all_have_tried_it() -> bool:
        with pytest.raises(quorate.QuorateError):
            await cluster.router.search(2, Query(cluster.judge.data[0], 1).encode(), timeout=1)
        return cluster.events("released").count("1") == 2

    async with Cluster(work).group() as cluster:
        cluster.rig(broken_collection=2, **EVEN)
        await cluster.serve(2)
        (cluster.store.root / "broken_0").mkdir()
        (cluster.store.root / "broken_0/log").touch()
        file = (await cluster.operator.segments(COLLECTION))[0].metadata
        segment = quorate.NewSegment(segment_id=1, rows=100, memory_bytes=1, metadata=file)
        await cluster.operator.create_collection(2, "broken", ["broken_0"], writers=False)
        await cluster.operator.import_segments(2, "broken_0", [segment])
        await cluster.operator.load(2)
        await until("both nodes give it up", all_have_tried_it)
        await until("health says why", lambda: cluster.health_says("segment is rigged"), 5)
        await cluster.answers()
        assert not cluster.judge.failures()
        assert len(cluster.events("loaded")) == 8 + 2
        print(f"longest search: {max(it.ended - it.began for it in cluster.judge.searches):.1f} s")


@EITHER_WAY
async def test_a_load_that_fails(work: Path, how: str) -> None:
    async with Cluster(work).group() as cluster:
        cluster.rig("a1", load=how, memory=how, QueryNode={"load_timeout": 1})
        serving = cluster.beside(cluster.serve(1))
        why = "load is rigged" if how == "raises" else "the load hangs"
        await until("health says why", lambda: cluster.health_says(why))
        await cluster.add_nodes("b1")
        await serving
        await cluster.answers()
        cluster.rig("a1", load=None)
        if how == "hangs":
            await until("late loads are released", lambda: len(cluster.events("released")) >= 8)


@EITHER_WAY
@pytest.mark.parametrize("nodes", [1, 2])
async def test_a_search_that_fails(work: Path, how: str, nodes: int) -> None:
    async with Cluster(work).group() as cluster:
        # So long does a segment that moves to the new node wait for the searches that hang in it.
        cluster.rig("a1", QueryNode={"load_timeout": 5})
        await cluster.serve(nodes)
        cluster.rig("a1", search=how)
        await until("searches fail", cluster.judge.failures)
        if nodes == 1:
            why = "search is rigged" if how == "raises" else "a search hangs"
            await until("health says why", lambda: cluster.health_says(why), 15)
            await cluster.add_nodes("b1")
        await cluster.answers()
        assert "gives up" not in (work / "b1.log").read_text()
        cluster.running["a1"].terminate()
        await until("it exits", lambda: cluster.running["a1"].poll() == 0, 15)


@EITHER_WAY
async def test_a_release_that_fails(work: Path, how: str) -> None:
    async with Cluster(work).group() as cluster:
        cluster.rig("a1", release=how, QueryNode={"load_timeout": 3})
        await cluster.serve(2)
        cluster.running["a1"].terminate()
        await until("it drains and exits", lambda: cluster.running["a1"].poll() == 0, 20)
        await cluster.answers()
        assert cluster.events("misbehaved") and not cluster.judge.failures()


@EITHER_WAY
async def test_a_consumer_that_fails(work: Path, how: str) -> None:
    async with Cluster(work).group() as cluster:
        cluster.rig("w1", write=how, Writer={"stall_timeout": 2})
        await cluster.serve(1, writers=2)
        await cluster.answers()
        events = (await cluster.cli("events")).stdout
        assert ("write is rigged" if how == "raises" else "the consumer hangs") in events


async def test_a_damaged_segment_file(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        await cluster.serve(1)
        file = min(cluster.store.root.glob("*/*.npz"))
        whole = file.read_bytes()
        file.write_bytes(whole[:-1000] + b"\x01" * 4 + whole[-996:])
        cluster.kill("a1")
        await cluster.restart("a1")
        await until("health says why", lambda: cluster.health_says("Bad CRC"))
        assert (await cluster.judge.search()).error
        file.write_bytes(whole)
        await cluster.answers()


async def test_a_node_claims_segments_that_are_gone(work: Path) -> None:
    config = dataclasses.replace(CONFIG, keep_files_seconds=0)
    async with Cluster(work, config).group(**SHORT_SESSIONS) as cluster:
        await cluster.serve(2)
        claimed, files = set(cluster.events("loaded", "a1")), list(work.glob("store/*/*.npz"))
        assert claimed and files
        cluster.running["a1"].send_signal(signal.SIGSTOP)
        cluster.beside(cluster.judge.keep_writing())
        await until("their files are deleted", lambda: not any(it.exists() for it in files))
        cluster.running["a1"].send_signal(signal.SIGCONT)
        await until("it releases them", lambda: claimed <= set(cluster.events("released", "a1")))
        await cluster.answers()
