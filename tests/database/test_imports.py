"""A search that begins after an import has returned finds its rows; old data brings none back."""

import asyncio
import json
import re
import shlex
from pathlib import Path

import pytest
import quorate
from google.protobuf.message import Message
from quorate import _directory
from quorate.v1 import collection_pb2 as pb

from cluster import Cluster
from demand import Small
from harness.waiting import until
from vectordb.database import COLLECTION
from words import Words, add_node, add_tenant, found, refused, segment


class SlowViews(quorate.Client):
    """Of a node that hears late of each new target."""

    async def call[M: Message](
        self, request: Message, response: type[M], timeout: float | None = None
    ) -> M:
        answer = await super().call(request, response, timeout)
        if isinstance(request, pb.GetShardViewRequest):
            await asyncio.sleep(0.2)
        return answer


async def put_file(cluster: Cluster, collection: dict[str, object], *flags: str) -> str:
    """Returns why it failed, if it did."""
    file = cluster.folder / "catalog.json"
    file.write_text(json.dumps({"collections": [collection]}))
    done = await cluster.cli("collection", "put", f"--file={file}", *flags, check=False)
    return done.stderr if done.returncode else ""


def file_of(spec: pb.CollectionSpec, *segments: pb.SegmentSpec) -> dict[str, object]:
    fields = ("segment_id", "partition_id", "channel", "rows", "bytes")
    return {
        "collection_id": spec.collection_id,
        "name": spec.name,
        "partitions": [
            {"partition_id": it.partition_id, "name": it.name} for it in spec.partitions
        ],
        "channels": [*spec.channels],
        "segments": [{field: getattr(it, field) for field in fields} for it in segments],
    }


@pytest.mark.gate
async def test_imports_and_new_channels_are_found_by_the_next_search(
    work: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with Cluster(work).group() as cluster, SlowViews(cluster.coordinators) as slow:
        await add_node(cluster, "a1", Words())
        cluster.beside(quorate.QueryNode(slow, "b1", Words()).run())
        await until("both have joined", lambda: has_nodes(cluster, 2))
        await add_tenant(cluster, 1, "t", "0", replicas=2)
        assert await found(cluster.router, "t") == ["0"]
        monkeypatch.setattr(_directory.Directory, "_take", lambda *_: None)
        spec = (await cluster.operator.describe(1)).spec
        for number in range(1, 5):
            if number % 2 == 0:
                spec.channels.append(f"t_{number}")
                await cluster.operator.put_catalog([pb.CatalogChange(collection=spec)])
                assert spec.channels[-1] in (await cluster.router.search("t", b"")).positions
            new = segment(number + 1, str(number))
            await cluster.operator.import_segments(1, spec.channels[-1], [new])
            answers = await asyncio.gather(*(found(cluster.router, "t") for _ in range(8)))
            assert answers == [[*map(str, range(number + 1))]] * 8


async def has_nodes(cluster: Cluster, count: int) -> bool:
    return sum(bool(it.resource_group) for it in await cluster.operator.nodes()) == count


async def test_nothing_is_done_while_an_import_is_not_served(work: Path) -> None:
    engine, new = Small(), segment(2, "new")
    async with Cluster(work).group() as cluster:
        await add_node(cluster, "a1", engine)
        await add_tenant(cluster, 1, "t", "old")
        engine.gates["load"].close()
        with pytest.raises(quorate.Unavailable, match="is stored, but"):
            await cluster.operator.import_segments(1, "t_0", [new], wait=0.1)
        async with refused("COLLECTION_NOT_FULLY_LOADED"):
            await cluster.operator.load("t", wait=0.1)
        loaded = await cluster.cli("collection", "load", "t", "--wait=1s", check=False)
        assert loaded.returncode == 5 and "is stored, but" in loaded.stderr
        file = file_of((await cluster.operator.describe(1)).spec, new._spec("t_0"))
        assert "is stored, but" in await put_file(cluster, file, "--timeout=1s")
        assert not await put_file(cluster, file, "--no-wait")
        engine.gates["load"].open()
        await cluster.operator.import_segments(1, "t_0", [new])
        assert await found(cluster.router, "t") == ["new", "old"]


async def test_an_old_file_takes_nothing_away_and_brings_nothing_back(work: Path) -> None:
    async with Cluster(work).group() as cluster:
        operator = cluster.operator
        await cluster.serve(nodes=1, rows=200)
        sealed = [it.spec for it in await operator.segments(COLLECTION) if not it.growing]
        file = file_of((await operator.describe(COLLECTION)).spec, *sealed)
        await operator.set_alias("live", COLLECTION)
        assert not await put_file(cluster, file)
        assert (await operator.describe("live")).spec.name == COLLECTION
        assert not await put_file(cluster, file | {"aliases": []})
        assert not (await operator.describe(COLLECTION)).spec.aliases

        async def is_compacted() -> bool:
            """While a node holds a replaced segment, its id is refused in other words."""
            return "would count twice" in await put_file(cluster, file, "--dry-run")

        writing = cluster.beside(cluster.judge.keep_writing())
        await until("a segment of the file is replaced", is_compacted, 90)
        writing.cancel()
        assert "collection 1: segment" in await put_file(cluster, file)
        await cluster.answers()


@pytest.mark.gate
async def test_the_name_of_a_dropped_channel_is_refused_until_its_rows_are_deleted(
    work: Path,
) -> None:
    async with Cluster(work).group() as cluster:
        operator, channels = cluster.operator, ["-it's $shop"]
        await operator.configure(collect_garbage=False)
        await operator.create_collection(1, "shop", channels)
        await cluster.cli("collection", "drop", "shop")
        for collection_id in (1, 2):
            with pytest.raises(quorate.QuorateError, match="may still have its rows") as refusal:
                await operator.create_collection(collection_id, "shop", channels)
        (advice,) = re.findall(r"`quorate ([^`]*)`", str(refusal.value))
        await cluster.cli(*shlex.split(advice))
        await operator.create_collection(2, "shop", channels)
        assert (await cluster.cli(*shlex.split(advice), check=False)).returncode == 4
