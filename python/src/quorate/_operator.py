"""The calls that a database's control plane needs. `Client.call` makes any other."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass

from . import _events, _garbage
from ._catalog import Catalog, reference
from ._client import Client
from ._errors import QuorateError, Unavailable
from ._runtime import now
from .v1 import admin_pb2, event_pb2, garbage_pb2, node_pb2, placement_pb2
from .v1 import collection_pb2 as pb

POLL_SECONDS = 0.2
TASKS_MAX = 10_000


@dataclass(frozen=True, kw_only=True)
class NewSegment:
    """A sealed segment to publish. `metadata`, up to 4,096 bytes, goes to whoever loads it."""

    segment_id: int
    rows: int
    memory_bytes: int
    metadata: bytes = b""
    partition_id: int = 1
    level_zero: bool = False
    """It holds deletions only."""
    index: pb.IndexState = pb.INDEX_STATE_NONE

    def _spec(self, channel: str) -> pb.SegmentSpec:
        return pb.SegmentSpec(
            segment_id=self.segment_id,
            partition_id=self.partition_id,
            channel=channel,
            rows=self.rows,
            bytes=self.memory_bytes,
            level=pb.SEGMENT_LEVEL_L0 if self.level_zero else pb.SEGMENT_LEVEL_L1,
            index=self.index,
        )


class Operator:
    """A collection is given by its id, or by its name or an alias in the default database.

    `wait` is in seconds. After that, Unavailable says what is missing, and the work goes on.
    """

    def __init__(self, client: Client) -> None:
        self._client, self._call, self._catalog = client, client.call, Catalog(client)

    async def create_collection(
        self, collection_id: int, name: str, channels: Sequence[str], *, writers: bool = True
    ) -> None:
        """Adds it with partition 1, and has its channels given to `writers`.

        A repetition changes nothing. If the id has another name or other channels, it is refused
        with COLLECTION_EXISTS.
        """
        if isinstance(channels, str):
            raise TypeError(f"channels is a list of names, such as [{channels!r}]")
        spec = pb.CollectionSpec(collection_id=collection_id, name=name, channels=channels)
        spec.partitions.add(partition_id=1, name="default")
        await self._catalog.create(spec, writers=writers)

    async def rename(self, collection: str | int, name: str) -> None:
        await self._catalog.rename(reference(collection), name)

    async def set_alias(self, alias: str, collection: str | int) -> None:
        """In one step, also if the alias stood for another collection."""
        await self._catalog.set_alias(alias, reference(collection))

    async def remove_alias(self, alias: str) -> None:
        """One that does not exist is no error."""
        await self._catalog.set_alias(alias, None)

    async def drop(
        self, collection: str | int, *, channels: bool = True, wait: float = 0.0
    ) -> None:
        """Releases and removes it, and with `channels` takes its channels from the writers.

        Waits until no node holds a copy, and no writer has one of those channels.
        """
        spec = await self._catalog.drop(reference(collection), channels=channels)

        async def obstacle() -> Unavailable | None:
            for name in spec.channels if channels else ():
                if await self._catalog.is_being_dropped(name):
                    return Unavailable(f"a writer still has {name}", "STILL_HELD")
            return await self._held_after_drop(spec.collection_id)

        if wait:
            await _wait_out(obstacle, wait)

    async def collections(self) -> list[pb.CollectionSummary]:
        """Of all databases. `on_demand` is set by its own mark, or by that of its database."""
        pages = await self._client._pages(pb.ListCollectionsRequest(), pb.ListCollectionsResponse)
        return [it for page in pages for it in page.collections]

    async def databases(self) -> list[pb.DatabaseSummary]:
        """The default database has an empty name."""
        pages = await self._client._pages(pb.ListDatabasesRequest(), pb.ListDatabasesResponse)
        return [it for page in pages for it in page.databases]

    async def set_on_demand(
        self,
        on_demand: bool | None,
        *,
        collection: str | int | None = None,
        database: str | None = None,
    ) -> None:
        """Has a collection, or all of a database, loaded by searches and released when cold.

        None removes a collection's own mark, so that it follows its database. The default
        database is "".
        """
        if (collection is None) == (database is None):
            raise TypeError("give either a collection or a database")
        which = None if collection is None else reference(collection)
        request = pb.SetOnDemandRequest(collection=which, database=database, on_demand=on_demand)
        await self._call(request, pb.SetOnDemandResponse)

    async def import_segments(
        self,
        collection_id: int,
        channel: str,
        segments: Sequence[NewSegment],
        *,
        wait: float = 600.0,
    ) -> None:
        """Adds segments whose rows never were in the channel. A writer must `publish` instead.

        It waits as `put_catalog` does.
        """
        specs = [it._spec(channel) for it in segments]
        changes = [pb.CatalogChange(segments={"collection_id": collection_id, "put": specs})]
        if metadata := {it.segment_id: it.metadata for it in segments if it.metadata}:
            change = pb.SegmentMetadata(collection_id=collection_id, metadata=metadata)
            changes.append(pb.CatalogChange(metadata=change))
        await self.put_catalog(changes, wait=wait)

    async def put_catalog(
        self, changes: Sequence[pb.CatalogChange], *, wait: float = 600.0
    ) -> None:
        """Makes all of these changes or none, and waits until no search can miss them.

        After a timeout they are stored, and the call can be repeated. Raises SEGMENT_GONE if they
        add segments in place of one that somebody else has removed.
        """
        revision = await self._catalog.put(changes)
        parts = [(it.collection, it.segments, it.drop_partition) for it in changes]
        ids = list({it.collection_id for part in parts for it in part} - {0})

        async def obstacle() -> Unavailable | None:
            why = await self._catalog.unserved(ids, revision)
            return Unavailable(why, "COLLECTION_NOT_FULLY_LOADED") if why else None

        try:
            if wait and ids:
                await _wait_out(obstacle, wait)
        except Unavailable as error:
            message = f"the change is stored, but searches may not see it yet: {error}"
            raise Unavailable(message, error.reason) from None

    async def allocate_ids(self, count: int) -> range:
        """Ids that nobody else gets, not even after a restore."""
        answer = await self._call(pb.AllocateIdsRequest(count=count), pb.AllocateIdsResponse)
        return range(answer.first, answer.first + count)

    async def load(self, collection: str | int, *, replicas: int = 0, wait: float = 600.0) -> None:
        """Has it served, and waits that many seconds for it; the load goes on after a timeout."""
        request = pb.LoadCollectionRequest(collection=reference(collection))
        request.replica_number = replicas
        await self._call(request, pb.LoadCollectionResponse)
        if wait:
            await self.wait_loaded(collection, wait=wait)

    async def wait_loaded(self, collection: str | int, wait: float = 600.0) -> None:
        """Until it can be searched, with all that was put before this call.

        Raises COLLECTION_NOT_LOADED if no load is under way.
        """
        revision = 0

        async def obstacle() -> Unavailable | None:
            nonlocal revision
            found = await self.describe(collection)
            load, revision = found.load, revision or found.header.revision
            if load.status == pb.LOAD_STATUS_LOADED and load.readable:
                why = await self._catalog.unserved([load.collection_id], revision)
                return Unavailable(why, "COLLECTION_NOT_FULLY_LOADED") if why else None
            if load.status == pb.LOAD_STATUS_NOT_LOADED:
                message = f"{collection} is not loaded: {load.failure or 'it was released'}"
                raise QuorateError(message, "COLLECTION_NOT_LOADED")
            message = f"{collection} is at {load.percent} %: {load.waiting_for}"
            return Unavailable(message, "COLLECTION_NOT_FULLY_LOADED")

        await _wait_out(obstacle, wait)

    async def release(self, collection: str | int, *, wait: float = 0.0) -> None:
        """Has it served no more, and waits until no node holds a copy."""
        if wait:  # meanwhile its name may go to another
            collection = (await self.describe(collection)).spec.collection_id
        request = pb.ReleaseCollectionRequest(collection=reference(collection))
        await self._call(request, pb.ReleaseCollectionResponse)

        async def obstacle() -> Unavailable | None:
            found = await self.describe(collection)
            if found.load.status != pb.LOAD_STATUS_NOT_LOADED:
                message = f"{found.spec.name} was loaded again meanwhile"
                raise QuorateError(message, "COLLECTION_STILL_LOADED")
            return _still_held(found.spec.collection_id, found.load.leaving_copies)

        if wait:
            await _wait_out(obstacle, wait)

    async def describe(self, collection: str | int) -> pb.DescribeCollectionResponse:
        return await self._catalog.describe(reference(collection))

    async def segments(self, collection: str | int) -> list[pb.Segment]:
        """Those of the catalogue, and with an `until_revision` removed ones that a target has.

        Nodes may still search one that is not listed. Only `garbage` says what may be deleted.
        """
        request = pb.ListSegmentsRequest(collection=reference(collection))
        pages = await self._client._pages(request, pb.ListSegmentsResponse)
        return [it for page in pages for it in page.segments]

    async def suspects(self, collection: str | int | None = None) -> list[pb.Suspect]:
        """Items that a node was loading when it died: at most 1,000, quarantined ones first."""
        which = None if collection is None else reference(collection)
        request = pb.ListSuspectsRequest(collection=which)
        return list((await self._call(request, pb.ListSuspectsResponse)).suspects)

    async def retry_quarantined(self, collection: str | int) -> None:
        """Has its quarantined items tried again now, each alone on one node."""
        request = pb.RetryQuarantinedRequest(collection=reference(collection))
        await self._call(request, pb.RetryQuarantinedResponse)

    async def garbage(self) -> _garbage.Garbage:
        """What may be deleted. It needs the setting `collect_garbage`."""
        return await _garbage.listed(self._client)

    async def confirm_garbage(
        self,
        segments: Iterable[garbage_pb2.GarbageSegment] = (),
        channels: Iterable[garbage_pb2.GarbageChannel] = (),
    ) -> None:
        """Takes what was deleted off the list. May be repeated; NOT_GARBAGE if any is needed.

        Without `collect_garbage`, a dropped channel is given by its name alone, which frees it.
        """
        await _garbage.confirm(self._client, segments, channels)

    async def report_stored_segments(self, segments: Iterable[garbage_pb2.GarbageSegment]) -> None:
        """Names segments found in storage. Those that nobody publishes become garbage."""
        await _garbage.report(self._client, segments)

    async def nodes(self) -> list[node_pb2.Node]:
        pages = await self._client._pages(node_pb2.ListNodesRequest(), node_pb2.ListNodesResponse)
        return [node for page in pages for node in page.nodes]

    async def drain(self, node: str) -> None:
        """Begins to move everything off the node."""
        await self._call(node_pb2.DrainNodeRequest(node={"name": node}), node_pb2.DrainNodeResponse)

    async def wait_drained(self, node: str, wait: float = 600.0) -> None:
        """Until nothing is left on it. Raises NOT_DRAINING if it is not being emptied."""

        async def obstacle() -> Unavailable | None:
            request = node_pb2.DescribeNodeRequest(node={"name": node})
            found = await self._call(request, node_pb2.DescribeNodeResponse)
            if not found.HasField("drain"):
                raise QuorateError(f"{node} is not being drained", "NOT_DRAINING")
            if found.drain.drained:
                return None
            why = found.drain.waiting_for or "its items are moving"
            return Unavailable(f"{node} is not empty: {why}", "STILL_HELD")

        await _wait_out(obstacle, wait)

    async def undrain(self, node: str) -> None:
        request = node_pb2.UndrainNodeRequest(node={"name": node})
        await self._call(request, node_pb2.UndrainNodeResponse)

    async def check_stop(self, *nodes: str, zone: str = "") -> node_pb2.CheckStopResponse:
        """Its `can_stop` says whether all shards stay readable without these nodes."""
        request = node_pb2.CheckStopRequest(nodes=[{"name": it} for it in nodes], zone=zone)
        return await self._call(request, node_pb2.CheckStopResponse)

    async def health(self, by_cause: bool = False) -> list[placement_pb2.Finding]:
        """What is wrong, gravest first.

        `by_cause`: one finding for all collections with the same trouble.
        """
        request = placement_pb2.ListFindingsRequest()
        found = await self._call(request, placement_pb2.ListFindingsResponse)
        return list(found.causes if by_cause else found.findings)

    def events(
        self, after: int | None = None, *, channel: str = ""
    ) -> AsyncGenerator[event_pb2.EventRecord]:
        """The history, each record once and in order, without end; it outlasts any outage.

        after: a revision; 0: from the oldest that is kept; None: from when the iteration begins.
        channel: only records that speak of it.

        Where records are not kept, it raises PAST_GONE. Go on after that error's `revision`.
        """
        return _events.follow(self._client, after, channel)

    async def configure(self, **settings: str | float | bool) -> None:
        """Changes all of these settings, or none."""
        request = admin_pb2.SetSettingsRequest()
        for name, value in settings.items():
            request.values[name] = value if isinstance(value, str) else str(value).lower()
        await self._call(request, admin_pb2.SetSettingsResponse)

    async def _held_after_drop(self, collection_id: int) -> Unavailable | None:
        """A dropped collection cannot be described, so only the tasks show its copies."""
        request = placement_pb2.ListTasksRequest(limit=TASKS_MAX)
        listed = await self._call(request, placement_pb2.ListTasksResponse)
        own = (it for it in listed.tasks if it.collection_id == collection_id)
        copies = sum(it.state == "leaving" for it in own)
        if not copies and listed.total > TASKS_MAX:
            message = f"copies may be among the {listed.total} tasks of the nodes"
            return Unavailable(message, "STILL_HELD")
        return _still_held(collection_id, copies)


def _still_held(collection_id: int, copies: int) -> Unavailable | None:
    message = f"nodes still hold {copies} items of collection {collection_id}"
    return Unavailable(message, "STILL_HELD") if copies else None


async def _wait_out(obstacle: Callable[[], Awaitable[Unavailable | None]], seconds: float) -> None:
    deadline = now() + seconds
    while True:
        try:
            error = await obstacle()
        except Unavailable as outage:
            error = outage
        if error is None:
            return
        if now() > deadline:
            raise error
        await asyncio.sleep(POLL_SECONDS)
