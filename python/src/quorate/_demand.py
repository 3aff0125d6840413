"""A router's part in loading on demand: it asks for loads, and says what is in use."""

import asyncio
import contextlib
import random
from collections import Counter
from collections.abc import Callable, Iterator

from ._catalog import reference
from ._client import ATTEMPT_SECONDS, PAUSE_SECONDS_MAX, Client
from ._errors import QuorateError, Unavailable
from ._runtime import log, now
from .v1 import collection_pb2 as pb

# How long the leader is asked to wait for a load, and how much longer its answer may take.
WAIT_SECONDS, LATE_SECONDS = 0.5, 1.0
PAUSE_SECONDS = 0.02
REPORT_IDS_MAX = 20_000
# The reasons of a search whose time ran out while it waited for a load.
WAITS = ("NO_ROOM", "COLLECTION_NOT_FULLY_LOADED", "TOO_MANY_LOADS")


def is_on_demand(refusal: QuorateError) -> bool:
    """Whether a load on demand would end this refusal of GetShardLeaders."""
    return refusal.metadata.get("on_demand") == "true"


class Load:
    """One request for all searches that wait under a name. The group forgets it unless repeated."""

    def __init__(self, client: Client, collection: str | int) -> None:
        self._client, self._collection = client, collection
        self._obstacle = Unavailable(f"{collection} is being loaded", "COLLECTION_NOT_FULLY_LOADED")
        self._asked_at = now()

    def obstacle(self) -> Unavailable | None:
        """What it waits for. None: the leader has stopped answering."""
        return self._obstacle if now() - self._asked_at < WAIT_SECONDS + LATE_SECONDS else None

    async def run(self, deadlines: list[float]) -> pb.GetShardLeadersResponse:
        """Goes on while `deadlines`, those of the searches that wait, is not empty."""
        request, pause = pb.LoadOnDemandRequest(collection=reference(self._collection)), 0.0
        # Even a search with little time is to learn what it waits for.
        seconds = (min(deadlines, default=0.0) - now()) / 2
        while deadlines:
            request.wait_ms = int(1000 * min(max(seconds, 0.0), WAIT_SECONDS))
            self._asked_at, seconds = now(), WAIT_SECONDS
            try:
                # With time for a member that hangs, and for the next.
                answer = await self._client.call(
                    request, pb.LoadOnDemandResponse, 2 * ATTEMPT_SECONDS
                )
            except QuorateError as error:
                if error.reason != "TOO_MANY_LOADS":
                    raise
                self._obstacle = Unavailable(str(error), error.reason, error.metadata)
                pause = min(2 * pause + PAUSE_SECONDS, PAUSE_SECONDS_MAX)
                await asyncio.sleep(pause * random.uniform(0.7, 1.0))
                continue
            if answer.HasField("leaders"):
                return answer.leaders
            message = f"{self._collection} is not loaded yet: {answer.waiting_for}"
            reason = "NO_ROOM" if answer.lacks_room else "COLLECTION_NOT_FULLY_LOADED"
            self._obstacle = Unavailable(message, reason)
            await asyncio.sleep(self._asked_at + PAUSE_SECONDS - now())
        raise self._obstacle


class Use:
    """Tells the leader which marked collections are searched, so that it releases others."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._running: Counter[int] = Counter()
        # Of which a search has begun, or ended, since the last report.
        self._begun: set[int] = set()
        self._ended: set[int] = set()
        # How long those took that have ended.
        self._micros: Counter[int] = Counter()
        self._seconds = 0.0
        self._has_news = asyncio.Event()

    @contextlib.contextmanager
    def search(self) -> Iterator[Callable[[pb.GetShardLeadersResponse], None]]:
        """Call the result before each try. A search counts once, however many it takes."""
        used: dict[int, float] = {}

        def asks(known: pb.GetShardLeadersResponse) -> None:
            if known.report_use_ms and known.collection_id not in used:
                used[known.collection_id] = now()
                self._begun.add(known.collection_id)
                self._running[known.collection_id] += 1
                self._seconds = known.report_use_ms / 1000
                self._has_news.set()

        try:
            yield asks
        finally:
            self._ended.update(used)
            for it, began in used.items():
                self._micros[it] += int((now() - began) * 1e6)
                self._running[it] -= 1
                if not self._running[it]:
                    del self._running[it]

    def keep(self, known: pb.GetShardLeadersResponse) -> None:
        """It is in use this moment, though not by a search."""
        if known.report_use_ms:
            self._ended.add(known.collection_id)
            self._seconds = known.report_use_ms / 1000
            self._has_news.set()

    async def run(self) -> None:
        while await self._has_news.wait():
            began = now()
            searched, in_use = [*self._begun], [*{*self._running, *self._ended} - self._begun]
            micros, self._micros = self._micros, Counter()
            self._begun, self._ended = set(), set()
            if not self._running:
                self._has_news.clear()
            for at in range(0, max(len(searched), len(in_use)), REPORT_IDS_MAX):
                part = slice(at, at + REPORT_IDS_MAX)
                request = pb.ReportUseRequest(searched=searched[part], in_use=in_use[part])
                for it in (*request.searched, *request.in_use):
                    request.search_micros[it] = micros[it]
                try:
                    await self._client.call(request, pb.ReportUseResponse, 2 * ATTEMPT_SECONDS)
                except QuorateError as error:  # what is still in use is in the next report
                    log.warning("the use of collections was not reported: %s", error)
            await asyncio.sleep(began + self._seconds - now())
