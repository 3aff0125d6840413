"""Creates, names and drops collections.

Below level 9 a group can only replace a collection's whole entry. There each change reads the entry
first, so two operators who change the same collection at the same moment can overwrite each other.
"""

import contextlib
import unicodedata
from collections.abc import Iterator

from google.protobuf.message import Message

from ._client import Client
from ._errors import TOO_OLD, QuorateError
from .v1 import channel_pb2
from .v1 import collection_pb2 as pb

CHANNEL_IS_GONE = ("UNKNOWN_CHANNEL", "DROPPED")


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

    async def put(self, *changes: pb.CatalogChange, validate_only: bool = False) -> None:
        request = pb.PutCatalogRequest(changes=changes, write={"validate_only": validate_only})
        await self._client.call(request, pb.PutCatalogResponse)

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
        old = spec.name
        request = pb.RenameCollectionRequest(collection=reference(spec.collection_id), name=name)
        if not await self._is_done_by(request, pb.RenameCollectionResponse):
            spec.name = name
            await self._replace(spec)
        self._client._names_changed(old, name)

    async def set_alias(self, alias: str, collection: pb.CollectionRef | None) -> None:
        request = pb.SetAliasRequest(alias=alias, collection=collection)
        if not await self._is_done_by(request, pb.SetAliasResponse):
            await self._move_alias(alias, collection)
        self._client._names_changed(alias)

    async def drop(self, collection: pb.CollectionRef, *, channels: bool) -> pb.CollectionSpec:
        """Returns what it was."""
        spec = (await self.describe(collection)).spec
        by_id = reference(spec.collection_id)
        request = pb.DropCollectionRequest(collection=by_id, with_channels=channels)
        if not await self._is_done_by(request, pb.DropCollectionResponse):
            release = pb.ReleaseCollectionRequest(collection=by_id)
            await self._client.call(release, pb.ReleaseCollectionResponse)
            # The entry goes last, so that a drop which was cut short can be repeated.
            for name in spec.channels if channels else ():
                with _unless(*CHANNEL_IS_GONE):
                    if (await self._channel(name)).spec.collection == spec.collection_id:
                        drop = channel_pb2.DropChannelRequest(name=name)
                        await self._client.call(drop, channel_pb2.DropChannelResponse)
            await self.put(pb.CatalogChange(drop_collection=spec.collection_id))
        self._client._names_changed(spec.collection_id, spec.name, *spec.aliases)
        return spec

    async def is_being_dropped(self, channel: str) -> bool:
        with _unless(*CHANNEL_IS_GONE):
            return (await self._channel(channel)).dropping
        return False

    async def _channel(self, name: str) -> channel_pb2.Channel:
        request = channel_pb2.DescribeChannelRequest(name=name)
        return (await self._client.call(request, channel_pb2.DescribeChannelResponse)).channel

    async def _create(self, spec: pb.CollectionSpec, *, validate_only: bool = False) -> None:
        request = pb.CreateCollectionRequest(spec=spec, write={"validate_only": validate_only})
        if await self._is_done_by(request, pb.CreateCollectionResponse):
            return
        there = await self._find(reference(spec.collection_id))
        if there is None:
            await self.put(pb.CatalogChange(collection=spec), validate_only=validate_only)
        elif _identity(there) != _identity(spec):
            message = (
                f"collection {spec.collection_id} exists already, as {there.name!r} "
                f"with the channels {', '.join(there.channels)}"
            )
            raise QuorateError(message, "COLLECTION_EXISTS")

    async def _move_alias(self, alias: str, collection: pb.CollectionRef | None) -> None:
        taker = (await self.describe(collection)).spec if collection else None
        database = taker.database if taker else ""
        holder = await self._find(pb.CollectionRef(name=alias, database=database))
        changed = []
        if holder:
            others = [it for it in holder.aliases if _normal(it) != _normal(alias)]
            if len(others) == len(holder.aliases):
                raise QuorateError(f"{alias!r} is the name of a collection, no alias", "CATALOG")
            if taker and taker.collection_id == holder.collection_id:
                return
            holder.aliases[:] = others
            changed.append(holder)
        if taker:
            taker.aliases.append(alias)
            changed.append(taker)
        if changed:
            await self._replace(*changed)

    async def _replace(self, *specs: pb.CollectionSpec) -> None:
        """Brings back no collection or partition that was dropped since it was read."""
        changes = []
        for spec in specs:
            spec.ClearField("partitions")
            must_exist = pb.CatalogChange(segments={"collection_id": spec.collection_id})
            changes += [must_exist, pb.CatalogChange(collection=spec)]
        await self.put(*changes)

    async def _find(self, collection: pb.CollectionRef) -> pb.CollectionSpec | None:
        with _unless("COLLECTION_NOT_FOUND"):
            return (await self.describe(collection)).spec
        return None

    async def _is_done_by(self, request: Message, response: type[Message]) -> bool:
        """False: the group does not have this call."""
        with _unless(*TOO_OLD):
            await self._client.call(request, response)
            return True
        return False


@contextlib.contextmanager
def _unless(*reasons: str) -> Iterator[None]:
    try:
        yield
    except QuorateError as error:
        if error.reason not in reasons:
            raise


def _identity(spec: pb.CollectionSpec) -> tuple[str, str, list[str]]:
    return _normal(spec.name), spec.database, sorted(map(_normal, spec.channels))


def _normal(name: str) -> str:
    """As the group stores it."""
    return unicodedata.normalize("NFC", name.strip())
