"""Creates, names and drops collections."""

from collections.abc import Sequence

from ._client import Client
from ._errors import QuorateError
from .v1 import channel_pb2
from .v1 import collection_pb2 as pb

CHANNEL_IS_GONE = ("UNKNOWN_CHANNEL", "DROPPED")
SERVED_WAIT_MS = 500


def reference(collection: str | int) -> pb.CollectionRef:
    if isinstance(collection, str):
        return pb.CollectionRef(name=collection)
    return pb.CollectionRef(collection_id=collection)


class Catalog:
    def __init__(self, client: Client) -> None:
        self._client = client

    async def describe(self, collection: pb.CollectionRef) -> pb.DescribeCollectionResponse:
        request = pb.DescribeCollectionRequest(collection=collection)
        return await self._client.call(request, pb.DescribeCollectionResponse)

    async def put(self, changes: Sequence[pb.CatalogChange]) -> int:
        """Returns the revision from which on the catalogue has them."""
        answer = await self._client.call(
            pb.PutCatalogRequest(changes=changes), pb.PutCatalogResponse
        )
        return answer.receipt.revision

    async def unserved(self, collection_ids: list[int], revision: int) -> str:
        """Waits a moment for searches to see what was put by then. Returns why they may not yet."""
        request = pb.AwaitServedRequest(collection_ids=collection_ids, revision=revision)
        request.wait_ms = SERVED_WAIT_MS
        try:
            answer = await self._client.call(request, pb.AwaitServedResponse)
        except QuorateError as error:
            if error.reason != "UNIMPLEMENTED":  # the last release, during an upgrade
                raise
            return ""
        return answer.waiting_for

    async def create(self, spec: pb.CollectionSpec, *, writers: bool) -> None:
        if not writers:
            await self._create(spec)
            return
        watch = channel_pb2.WatchChannelsRequest(write={"validate_only": True})
        for name in spec.channels:
            watch.channels.add(name=name, collection=spec.collection_id)
        try:  # a channel that an earlier collection left behind must not leave this one half made
            await self._client.call(watch, channel_pb2.WatchChannelsResponse)
        except QuorateError as error:
            if error.reason == "CONFLICT":  # the catalogue's refusal says more, if it has one
                await self._create(spec, validate_only=True)
            raise
        await self._create(spec)
        watch.write.validate_only = False
        await self._client.call(watch, channel_pb2.WatchChannelsResponse)

    async def rename(self, collection: pb.CollectionRef, name: str) -> None:
        spec = (await self.describe(collection)).spec
        request = pb.RenameCollectionRequest(collection=reference(spec.collection_id), name=name)
        await self._client.call(request, pb.RenameCollectionResponse)

    async def set_alias(self, alias: str, collection: pb.CollectionRef | None) -> None:
        request = pb.SetAliasRequest(alias=alias, collection=collection)
        await self._client.call(request, pb.SetAliasResponse)

    async def drop(self, collection: pb.CollectionRef, *, channels: bool) -> pb.CollectionSpec:
        """Returns what it was."""
        spec = (await self.describe(collection)).spec
        by_id = reference(spec.collection_id)
        request = pb.DropCollectionRequest(collection=by_id, with_channels=channels)
        await self._client.call(request, pb.DropCollectionResponse)
        return spec

    async def is_being_dropped(self, channel: str) -> bool:
        request = channel_pb2.DescribeChannelRequest(name=channel)
        try:
            found = await self._client.call(request, channel_pb2.DescribeChannelResponse)
        except QuorateError as error:
            if error.reason in CHANNEL_IS_GONE:
                return False
            raise
        return found.channel.dropping

    async def _create(self, spec: pb.CollectionSpec, *, validate_only: bool = False) -> None:
        request = pb.CreateCollectionRequest(spec=spec, write={"validate_only": validate_only})
        await self._client.call(request, pb.CreateCollectionResponse)
