"""Findings about collections are caused, and the commands in their remedies are run as they are
printed. Then the finding must be gone, and a search must find every row."""

import asyncio
from pathlib import Path

import pytest
import quorate

from cluster import Cluster
from harness.processes import Processes
from harness.remedies import NAMES, Shell, finished, printed
from harness.waiting import until
from words import Words, add_node, add_tenant, found, segment

PATIENCE = 120
LARGE_BYTES = 32 << 30  # more than a node of `Words` has


async def remedy(cluster: Cluster, reason: str) -> str:
    await until(f"health says {reason}", lambda: cluster.health_says(reason), PATIENCE)
    return next(it.remedy for it in await cluster.operator.health() if it.reason == reason)


async def follow(cluster: Cluster, processes: Processes, said: str, begins: str) -> str:
    shell = Shell(processes, {"QUORATE_COORDINATORS": cluster.coordinators})
    process = shell.start(printed(said, begins))
    # The nodes run in this event loop, so it must not block.
    return await asyncio.to_thread(finished, process)


async def is_mended(cluster: Cluster, reason: str, *words: str) -> None:
    async def is_gone() -> bool:
        return not await cluster.health_says(reason)

    async def finds_all() -> bool:
        return await found(cluster.router, "books") == sorted(words)

    await until(f"the end of {reason}", is_gone, PATIENCE)
    # A router learns of new segments a moment after the group.
    await until("a search finds every row", finds_all, PATIENCE)


async def test_hand_off_stalled_by_a_paused_checker(processes: Processes, work: Path) -> None:
    async with Cluster(work).group() as cluster:
        await add_node(cluster, "a1", Words())
        await add_tenant(cluster, 1, "books", "old")
        await cluster.cli("checker", "deactivate", "segment")
        await cluster.operator.import_segments(1, "books_0", [segment(2, "new")], wait=0)
        said = await remedy(cluster, "hand_off_stalled")
        assert await found(cluster.router, "books") == ["old"]
        await follow(cluster, processes, said, "quorate checker activate")
        await is_mended(cluster, "hand_off_stalled", "old", "new")


@pytest.mark.parametrize("name", ["gold", *NAMES])
async def test_hand_off_stalled_in_a_full_group(
    name: str, processes: Processes, work: Path
) -> None:
    """The node with room runs already, and the limit of the resource group keeps it out."""

    class Large(Words):
        def memory(self) -> quorate.Memory:
            return quorate.Memory(4 * LARGE_BYTES, 1 << 30)

    async with Cluster(work).group() as cluster:
        await serve_in_a_group_of_one(cluster, name)
        await add_node(cluster, "b1", Large())
        new = quorate.NewSegment(segment_id=2, rows=1, memory_bytes=LARGE_BYTES, metadata=b"new")
        await cluster.operator.import_segments(1, "books_0", [new], wait=0)
        said = await remedy(cluster, "hand_off_stalled")
        assert await found(cluster.router, "books") == ["old"]
        await follow(cluster, processes, said, "quorate rg update")
        await is_mended(cluster, "hand_off_stalled", "old", "new")


async def test_collection_unreadable_by_a_paused_checker(processes: Processes, work: Path) -> None:
    """Its remedy only explains, and the explanation has the command that mends."""
    async with Cluster(work).group() as cluster:
        await add_node(cluster, "a1", Words())
        await add_tenant(cluster, 1, "books", "old")
        await cluster.cli("checker", "deactivate", "channel")
        await cluster.cli("node", "revoke", "a1")
        # Only now, or the balancer could move the shard leader to it before a1 is gone.
        await add_node(cluster, "b1", Words())
        said = await remedy(cluster, "collection_unreadable")
        explained = await follow(cluster, processes, said, "quorate explain")
        await follow(cluster, processes, explained, "quorate checker activate")
        await is_mended(cluster, "collection_unreadable", "old")


async def serve_in_a_group_of_one(cluster: Cluster, name: str) -> None:
    await cluster.cli("rg", "create", "--requests=1", "--limits=1", "--", name)
    await add_node(cluster, "a1", Words())
    await cluster.operator.create_collection(1, "books", ["books_0"], writers=False)
    await cluster.operator.import_segments(1, "books_0", [segment(1, "old")])
    await cluster.cli("collection", "load", "books", f"--group={name}")
    await cluster.operator.wait_loaded("books", PATIENCE)
