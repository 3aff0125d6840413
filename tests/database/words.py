"""A database of words for tests of the package alone: a segment's metadata is its only row."""

import contextlib
from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import quorate

from cluster import Cluster
from harness.waiting import until

# Simulated memory, by which every node gets its share of the tiny segments.
MEMORY = quorate.Memory(16 << 30, 1 << 30)
SEGMENT_BYTES = 64 << 20


class Words(quorate.Engine[bytes]):
    def __init__(self) -> None:
        self.loads, self.releases = Counter[bytes](), Counter[bytes]()

    def load(self, segment: quorate.Segment) -> bytes:
        self.loads[segment.metadata] += 1
        return segment.metadata

    def release(self, loaded: bytes) -> None:
        self.releases[loaded] += 1

    def search(self, loaded: bytes, query: bytes) -> bytes:
        return loaded

    def memory(self) -> quorate.Memory:
        return MEMORY


def segment(segment_id: int, word: str) -> quorate.NewSegment:
    return quorate.NewSegment(
        segment_id=segment_id, rows=1, memory_bytes=SEGMENT_BYTES, metadata=word.encode()
    )


async def add_node(
    cluster: Cluster,
    name: str,
    engine: Words,
    **options: Any,  # noqa: ANN401
) -> quorate.QueryNode[bytes]:
    """In this process, so that the test can look into its engine."""

    async def has_joined() -> bool:
        return any(it.name == name and it.resource_group for it in await cluster.operator.nodes())

    node = quorate.QueryNode(cluster.client, name, engine, **options)
    cluster.beside(node.run())
    await until("it can take items", has_joined)
    return node


@contextlib.asynccontextmanager
async def word_nodes(work: Path, *names: str, **settings: str | float) -> AsyncIterator[Cluster]:
    """A group whose nodes are processes of `word_node`."""

    async def have_joined() -> bool:
        return all(it.resource_group and it.memory_bytes for it in await cluster.operator.nodes())

    cluster = Cluster(work)
    cluster.worker_module = "word_node"
    async with cluster.group(**settings):
        await cluster.add_nodes(*names)
        await until("they can take items", have_joined)
        yield cluster


async def add_tenant(
    cluster: Cluster, collection_id: int, name: str, *words: str, replicas: int = 1
) -> None:
    """A loaded collection with one shard for each word; by default its name is its only word."""
    channels = [f"{name}_{it}" for it in range(len(words) or 1)]
    await cluster.operator.create_collection(collection_id, name, channels, writers=False)
    for number, (channel, word) in enumerate(zip(channels, words or [name], strict=True), 1):
        await cluster.operator.import_segments(collection_id, channel, [segment(number, word)])
    await cluster.operator.load(collection_id, replicas=replicas, wait=45)


async def found(
    router: quorate.Router,
    collection: str | int,
    **options: Any,  # noqa: ANN401
) -> list[str]:
    answer = await router.search(collection, b"", **options)
    return sorted(it.decode() for it in answer.parts)


async def sessions(cluster: Cluster) -> dict[str, int]:
    return {it.name: it.node_id for it in await cluster.operator.nodes()}


@contextlib.asynccontextmanager
async def refused(reason: str) -> AsyncIterator[None]:
    try:
        yield
    except quorate.QuorateError as error:
        assert error.reason == reason, error
    else:
        raise AssertionError(f"it was not refused with {reason}")
