"""What may be deleted, in pages and batches of the sizes that the group takes."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice, zip_longest

from ._client import Client
from .v1 import garbage_pb2 as pb

CONFIRMED_MAX, REPORTED_MAX = 10_000, 500
# Of channels, whose names make a confirmation larger.
CONFIRMED_CHANNELS_MAX = 1000


@dataclass(frozen=True, kw_only=True)
class Garbage:
    """What nothing has needed for the retention time. It stays listed until it is confirmed."""

    segments: list[pb.GarbageSegment]
    """Their files may be deleted."""
    channels: list[pb.GarbageChannel]
    """Each may be trimmed up to its `position`, or deleted if it is `dropped`."""
    enabled: bool
    """The setting `collect_garbage`."""
    retention_ms: int
    unconfirmed_segments: int
    """Those listed, and those that will be."""


async def listed(client: Client) -> Garbage:
    pages = await client._pages(pb.ListGarbageRequest(), pb.ListGarbageResponse)
    return Garbage(
        segments=[it for page in pages for it in page.segments],
        channels=[it for page in pages for it in page.channels],
        enabled=pages[-1].enabled,
        retention_ms=pages[-1].retention_ms,
        unconfirmed_segments=pages[-1].unconfirmed_segments,
    )


async def confirm(
    client: Client, segments: Iterable[pb.GarbageSegment], channels: Iterable[pb.GarbageChannel]
) -> None:
    """Sends only what identifies them: with metadata and positions, a batch would be too large."""
    ids = (
        pb.GarbageSegment(collection_id=it.collection_id, segment_id=it.segment_id)
        for it in segments
    )
    names = (
        pb.GarbageChannel(channel=it.channel, unneeded_since_ms=it.unneeded_since_ms)
        for it in channels
    )
    batches = zip_longest(_batches(ids, CONFIRMED_MAX), _batches(names, CONFIRMED_CHANNELS_MAX))
    for some_ids, some_names in batches:
        request = pb.ConfirmGarbageRequest(segments=some_ids, channels=some_names)
        await client.call(request, pb.ConfirmGarbageResponse)


async def report(client: Client, segments: Iterable[pb.GarbageSegment]) -> None:
    for batch in _batches(segments, REPORTED_MAX):
        request = pb.ReportStoredSegmentsRequest(segments=batch)
        await client.call(request, pb.ReportStoredSegmentsResponse)


def _batches[T](items: Iterable[T], size: int) -> Iterator[list[T]]:
    rest = iter(items)
    while batch := list(islice(rest, size)):
        yield batch
