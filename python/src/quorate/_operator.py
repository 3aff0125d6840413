"""The calls that a database's control plane needs. `Client.call` makes any other."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from ._client import Client
from ._errors import QuorateError, Unavailable
from ._runtime import now
from .v1 import admin_pb2, channel_pb2, node_pb2, placement_pb2
from .v1 import collection_pb2 as pb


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


def reference(collection: str | int) -> pb.CollectionRef:
    if isinstance(collection, str):
        return pb.CollectionRef(name=collection)
    return pb.CollectionRef(collection_id=collection)


class Operator:
    """A collection is given by its id, or by its name in the default database."""

    def __init__(self, client: Client) -> None:
        self._call = client.call

    async def create_collection(
        self, collection_id: int, name: str, channels: Sequence[str], *, writers: bool = True
    ) -> None:
        """Adds it with partition 1, and has its channels given to `writers`. May be repeated."""
        spec = pb.CollectionSpec(collection_id=collection_id, name=name, channels=channels)
        spec.partitions.add(partition_id=1, name="default")
        await self._put(pb.CatalogChange(collection=spec))
        if writers:
            specs = [channel_pb2.ChannelSpec(name=it, collection=collection_id) for it in channels]
            request = channel_pb2.WatchChannelsRequest(channels=specs)
            await self._call(request, channel_pb2.WatchChannelsResponse)

    async def import_segments(
        self, collection_id: int, channel: str, segments: Sequence[NewSegment]
    ) -> None:
        """Adds segments whose rows never were in the channel. A writer must `publish` instead."""
        specs = [it._spec(channel) for it in segments]
        changes = [pb.CatalogChange(segments={"collection_id": collection_id, "put": specs})]
        if metadata := {it.segment_id: it.metadata for it in segments if it.metadata}:
            change = pb.SegmentMetadata(collection_id=collection_id, metadata=metadata)
            changes.append(pb.CatalogChange(metadata=change))
        await self._put(*changes)

    async def allocate_ids(self, count: int) -> range:
        """Ids that nobody else gets, not even after a restore."""
        answer = await self._call(pb.AllocateIdsRequest(count=count), pb.AllocateIdsResponse)
        return range(answer.first, answer.first + count)

    async def load(self, collection: str | int, *, replicas: int = 0, wait: float = 600.0) -> None:
        """Has it served, and waits that many seconds for it; the load goes on after a timeout."""
        request = pb.LoadCollectionRequest(collection=reference(collection))
        request.replica_number = replicas
        await self._call(request, pb.LoadCollectionResponse)
        deadline = now() + wait
        while wait:
            load = (await self.describe(collection)).load
            if load.status == pb.LOAD_STATUS_LOADED and load.readable:
                return
            if load.status == pb.LOAD_STATUS_NOT_LOADED:
                message = f"{collection} is not loaded: {load.failure or 'it was released'}"
                raise QuorateError(message, "COLLECTION_NOT_LOADED")
            if now() > deadline:
                message = f"{collection} is at {load.percent} %: {load.waiting_for}"
                raise Unavailable(message, "COLLECTION_NOT_FULLY_LOADED")
            await asyncio.sleep(0.2)

    async def release(self, collection: str | int) -> None:
        request = pb.ReleaseCollectionRequest(collection=reference(collection))
        await self._call(request, pb.ReleaseCollectionResponse)

    async def describe(self, collection: str | int) -> pb.DescribeCollectionResponse:
        request = pb.DescribeCollectionRequest(collection=reference(collection))
        return await self._call(request, pb.DescribeCollectionResponse)

    async def segments(self, collection: str | int) -> list[pb.Segment]:
        """Also removed ones that may still be loaded: those have an `until_revision`."""
        request = pb.ListSegmentsRequest(collection=reference(collection))
        found: list[pb.Segment] = []
        while True:
            page = await self._call(request, pb.ListSegmentsResponse)
            found += page.segments
            if not page.next_page_token:
                return found
            request.page_token = page.next_page_token

    async def nodes(self) -> list[node_pb2.Node]:
        pages = [await self._call(node_pb2.ListNodesRequest(), node_pb2.ListNodesResponse)]
        while token := pages[-1].next_page_token:
            request = node_pb2.ListNodesRequest(page_token=token)
            pages.append(await self._call(request, node_pb2.ListNodesResponse))
        return [node for page in pages for node in page.nodes]

    async def drain(self, node: str) -> None:
        """Begins to move everything off the node."""
        await self._call(node_pb2.DrainNodeRequest(node={"name": node}), node_pb2.DrainNodeResponse)

    async def undrain(self, node: str) -> None:
        request = node_pb2.UndrainNodeRequest(node={"name": node})
        await self._call(request, node_pb2.UndrainNodeResponse)

    async def check_stop(self, *nodes: str, zone: str = "") -> node_pb2.CheckStopResponse:
        """Its `can_stop` says whether all shards stay readable without these nodes."""
        request = node_pb2.CheckStopRequest(nodes=[{"name": it} for it in nodes], zone=zone)
        return await self._call(request, node_pb2.CheckStopResponse)

    async def health(self) -> list[placement_pb2.Finding]:
        """What is wrong, gravest first."""
        request = placement_pb2.ListFindingsRequest()
        return list((await self._call(request, placement_pb2.ListFindingsResponse)).findings)

    async def configure(self, **settings: str | float | bool) -> None:
        """Changes all of these settings, or none."""
        request = admin_pb2.SetSettingsRequest()
        for name, value in settings.items():
            request.values[name] = value if isinstance(value, str) else str(value).lower()
        await self._call(request, admin_pb2.SetSettingsResponse)

    async def _put(self, *changes: pb.CatalogChange) -> None:
        await self._call(pb.PutCatalogRequest(changes=changes), pb.PutCatalogResponse)
