"""Rows move between shards and rewrites race compactions, while every search must find each row
once. A segment's metadata lists its rows, and a search returns them all."""

import asyncio
import contextlib
import re
import shlex
from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path
from random import Random

import pytest
import quorate
from google.protobuf.message import Message
from quorate.v1 import collection_pb2 as pb

from cluster import Cluster
from harness.waiting import until
from words import Words, add_node, add_tenant, found, refused, segment

ROWS = sorted(f"r{it}" for it in range(24))


class LateViews(quorate.Client):
    """Of a node that hears of each target after a drawn time, and of some shards not at all."""

    random = Random(0)
    frozen: frozenset[str] = frozenset()

    async def call[M: Message](
        self, request: Message, response: type[M], timeout: float | None = None
    ) -> M:
        answer = await super().call(request, response, timeout)
        if isinstance(request, pb.GetShardViewRequest):
            await asyncio.sleep(self.random.choice((0, 0.02, 0.1)))
            await until("it thaws", lambda: request.channel not in self.frozen, 600)
        return answer


class Service:
    def __init__(self, cluster: Cluster, views: LateViews, seed: int) -> None:
        self.cluster, self.operator = cluster, cluster.operator
        self.views, self.random = views, Random(seed)
        self.channels = ["t_0", "t_1"]
        self.owned: dict[str, quorate.OwnedChannel] = {}
        self.seen = Counter[str]()

    async def consume(self, channel: quorate.OwnedChannel) -> None:
        self.owned[channel.name] = channel
        while True:
            channel.check()
            await asyncio.sleep(0.1)

    async def rows(self) -> list[str]:
        parts = await found(self.cluster.router, "t", timeout=60)
        return sorted(row for part in parts for row in part.split())

    async def judge(self) -> None:
        while True:
            assert await self.rows() == ROWS
            self.seen["answers"] += 1

    async def some_segment(self, channels: list[str]) -> pb.Segment | None:
        present = [it for it in await self.operator.segments(1) if not it.until_revision]
        among = [it for it in present if it.spec.channel in channels]
        return self.random.choice(among) if among else None

    async def copy_of(self, old: pb.Segment) -> quorate.NewSegment:
        return segment((await self.operator.allocate_ids(1))[0], old.metadata.decode())

    async def replace(self, old: pb.Segment, new: quorate.NewSegment, channel: str) -> None:
        spec = pb.CollectionSpec(collection_id=1, name="t", channels=[channel])
        swap = pb.SegmentChange(collection_id=1, put=[new._spec(channel)])
        swap.remove.append(old.spec.segment_id)
        metadata = pb.SegmentMetadata(collection_id=1, metadata={new.segment_id: new.metadata})
        changes = [pb.CatalogChange(segments=swap), pb.CatalogChange(metadata=metadata)]
        if channel not in self.channels:
            changes.insert(0, pb.CatalogChange(collection=spec))
            self.channels.append(channel)
        await self.operator.put_catalog(changes, wait=self.random.choice((0, 60, 60)))

    async def move(self, to_new_shard: bool) -> None:
        old = await self.some_segment(self.channels)
        assert old
        others = [it for it in self.channels if it != old.spec.channel]
        to = f"t_{len(self.channels)}" if to_new_shard else self.random.choice(others)
        await self.replace(old, await self.copy_of(old), to)
        self.seen["moves"] += 1

    async def race(self) -> None:
        while not (old := await self.some_segment([*self.owned])):
            await self.move(False)
        rewritten, compacted = await self.copy_of(old), await self.copy_of(old)
        channel = self.owned[old.spec.channel]
        delays = self.random.choice(((0, 0), (0, 0.05), (0.05, 0)))

        async def rewrite() -> None:
            await asyncio.sleep(delays[0])
            await self.replace(old, rewritten, self.random.choice(self.channels))

        async def compact() -> None:
            await asyncio.sleep(delays[1])
            await channel.publish(b"0", put=[compacted], remove=[old.spec.segment_id])

        outcomes = await asyncio.gather(rewrite(), compact(), return_exceptions=True)
        (lost,) = (it for it in outcomes if it)
        assert isinstance(lost, quorate.QuorateError) and lost.reason == "SEGMENT_GONE", lost
        self.seen["rewrites refused" if outcomes[0] else "compactions refused"] += 1


@contextlib.asynccontextmanager
async def service(work: Path, seed: int, replicas: int = 1) -> AsyncIterator[Service]:
    async def have_joined() -> bool:
        return sum(bool(it.resource_group) for it in await cluster.operator.nodes()) == 3

    async with Cluster(work).group() as cluster, LateViews(cluster.coordinators) as views:
        views.random = Random(seed)
        running = Service(cluster, views, seed)
        for name in ("a1", "b1", "a2"):
            cluster.beside(quorate.QueryNode(views, name, Words()).run())
        cluster.beside(quorate.Writer(cluster.client, "w1", running.consume).run())
        await until("the nodes have joined", have_joined)
        await cluster.operator.create_collection(1, "t", running.channels)
        for at, channel in enumerate(running.channels):
            parts = [segment(it + 1, " ".join(ROWS[it::8])) for it in range(at, 8, 2)]
            await cluster.operator.import_segments(1, channel, parts)
        await cluster.operator.load(1, replicas=replicas, wait=60)
        await until("the writer has both", lambda: len(running.owned) == 2)
        yield running


async def play(work: Path, seed: int, moves: int, races: int) -> Counter[str]:
    async with service(work, seed, replicas=1 + seed % 2) as running:
        for _ in range(3):
            running.cluster.beside(running.judge())
        steps = ["move"] * (moves - 2) + ["split"] * 2 + ["race"] * races
        running.random.shuffle(steps)
        for step in steps:
            await (running.race() if step == "race" else running.move(step == "split"))
        await running.operator.wait_loaded(1)
        assert await running.rows() == ROWS
        print(f"seed {seed}: {dict(running.seen)}")
        assert running.seen["answers"]
        return running.seen


@pytest.mark.gate
async def test_a_few_moves_and_races(work: Path) -> None:
    await play(work, 2, moves=10, races=5)


async def test_many_moves_and_races(work: Path, seed: int) -> None:
    seen = await play(work, seed, moves=300, races=100)
    assert seen["rewrites refused"] and seen["compactions refused"]


@pytest.mark.gate
async def test_publications_wait_for_no_other_shard_and_begin_at_the_position(work: Path) -> None:
    async def is_found() -> bool:
        return "new1" in await running.rows()

    async with service(work, 1) as running:
        await running.operator.wait_loaded(1)
        running.views.frozen = frozenset({"t_1"})
        for number in range(1, 11):
            for name, word in (("t_0", f"new{number}"), ("t_1", f"late{number}"))[: min(number, 2)]:
                new = segment((await running.operator.allocate_ids(1))[0], word)
                await running.owned[name].publish(b"%d" % number, put=[new])
            await until("one shard is ahead of the other", is_found)
            assert [it for it in await running.rows() if not it.startswith("new")] == ROWS
        async with refused("WRONG_POSITION"):
            await running.owned["t_0"].publish(b"12", start=b"11")


class OneDamaged(Words):
    def load(self, segment: quorate.Segment) -> bytes:
        if segment.metadata == b"damaged":
            raise OSError("the file is cut off")
        return super().load(segment)


@pytest.mark.gate
async def test_the_advice_for_a_damaged_segment_removes_nothing_else(work: Path) -> None:
    async def advice() -> list[str]:
        said = await cluster.cli("explain", "collection", "t")
        return re.findall(r"`quorate (collection remove-segment [^`]*)`", said.stdout)

    async with Cluster(work).group() as cluster:
        await add_node(cluster, "a1", OneDamaged())
        await add_tenant(cluster, 1, "t", "sound")
        await cluster.operator.import_segments(1, "t_0", [segment(2, "damaged")], wait=0)
        await until("it is explained", advice)
        words = shlex.split((await advice())[0])
        await cluster.operator.import_segments(1, "t_0", [segment(3, "later")], wait=0)
        assert "has 1 rows" in (await cluster.cli(*words, check=False)).stderr
        await cluster.cli(*words, "--yes")
        await cluster.operator.wait_loaded(1, wait=60)
        assert await found(cluster.router, "t") == ["later", "sound"]
