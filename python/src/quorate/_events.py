"""Follows the group's history.

It reads pages instead of the stream: a member that is cut off keeps a stream open and silent, while
a linearizable read fails there and goes to the next member.
"""

import asyncio
from collections.abc import AsyncGenerator

from ._client import Client
from ._errors import QuorateError, Unavailable
from ._runtime import log
from .v1.event_pb2 import EventRecord, ListEventsRequest, ListEventsResponse

POLL_SECONDS = 0.2


async def follow(client: Client, after: int | None, channel: str) -> AsyncGenerator[EventRecord]:
    if after is None:
        after = (await _read(client, ListEventsRequest(page_size=1))).header.revision
    request = ListEventsRequest(from_revision=after + 1 if after else 0, channel=channel)
    while True:
        page = await _read(client, request)
        # Who asks for the oldest that is kept misses nothing before the first record.
        first = request.from_revision or (page.records[0].revision if page.records else None)
        gaps = [it for it in page.missing if first and it.last >= first]
        gap = min(gaps, key=lambda it: it.first, default=None)
        for record in page.records:
            if gap is None or record.revision < gap.first:
                yield record
        if gap:
            message = f"the records {gap.first} to {gap.last} are not kept"
            raise QuorateError(message, "PAST_GONE", {"revision": str(gap.last)})
        read = max([page.header.revision, *(it.revision for it in page.records)])
        request.from_revision = page.next_revision or max(read + 1, request.from_revision)
        if not page.next_revision:
            await asyncio.sleep(POLL_SECONDS)


async def _read(client: Client, request: ListEventsRequest) -> ListEventsResponse:
    is_told = False
    while True:
        try:
            return await client.call(request, ListEventsResponse)
        except Unavailable as error:
            if not is_told:
                log.warning("events wait for the group: %s", error)
            is_told = True
            await asyncio.sleep(POLL_SECONDS)
