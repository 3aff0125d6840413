"""Calls to a group: which member to ask, retries, and request ids."""

import asyncio
import copy
import os
import random
import secrets
from collections.abc import Sequence
from typing import Any, Self

from google.protobuf.message import Message

from ._errors import QuorateError, Unavailable
from ._runtime import now
from ._transport import Connections, Credentials

ATTEMPT_SECONDS = 2.0
PAUSE_SECONDS_MAX = 0.5


def generation_of(revision: int) -> int:
    return revision >> 48


class Client:
    """The way to one group, which all roles in one event loop may share.

    Without arguments it reads the same variables as the command line: QUORATE_COORDINATORS,
    QUORATE_CA_FILE and so on. `timeout` is in seconds, for one call with all its retries.
    """

    def __init__(
        self,
        coordinators: str | Sequence[str] | None = None,
        credentials: Credentials | None = None,
        *,
        timeout: float = 10.0,
        actor: str = "",
    ) -> None:
        if coordinators is None:
            coordinators = os.environ.get("QUORATE_COORDINATORS") or "127.0.0.1:7420"
        if isinstance(coordinators, str):
            coordinators = coordinators.replace(",", " ").split()
        if not coordinators or not all(_is_address(it) for it in coordinators):
            raise ValueError(f"coordinators must be one or more HOST:PORT, not {coordinators}")
        self.addresses = tuple(coordinators)
        self.timeout = timeout
        self._actor = actor
        self._connections = Connections(credentials or Credentials.from_env())
        self._preferred = self.addresses[0]
        self._generation = 0

    async def call[M: Message](
        self, request: Message, response: type[M], timeout: float | None = None
    ) -> M:
        """Makes the unary call of `quorate.v1` that takes this request. A write is applied once."""
        began, tour = now(), Tour(self)
        deadline = began + (self.timeout if timeout is None else timeout)
        request = copy.deepcopy(request)
        if (write := getattr(request, "write", None)) is not None:
            write.request_id = write.request_id or secrets.token_bytes(16)
            write.actor = write.actor or self._actor
        while True:
            if write is not None:
                write.age_ms = int((now() - began) * 1000)
            # A member that hangs costs little at first, and a slow call gets its time later.
            limit = min(max(ATTEMPT_SECONDS, now() - began), deadline - now())
            try:
                answer = await self._connections.call(tour.address, request, response, limit)
                origin = getattr(answer, "header", None) or getattr(answer, "receipt", None)
                tour.answered(origin.revision if origin else 0)
                return answer
            except Unavailable as error:
                pause = tour.failed(error)
                if now() + pause >= deadline:
                    raise tour.obstacle or error from None
                await asyncio.sleep(pause)

    async def close(self) -> None:
        await self._connections.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _pages[M: Message](self, request: Message, response: type[M]) -> list[M]:
        """All pages of a list."""
        asked: Any = copy.deepcopy(request)
        pages: list[Any] = [await self.call(asked, response)]
        while pages[-1].next_page_token:
            asked.page_token = pages[-1].next_page_token
            pages.append(await self.call(asked, response))
        return pages


class Tour:
    """The member to ask next: the leader if one was named, else each in turn."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._asked: set[str] = set()
        self._pause = 0.0
        self.address = client._preferred
        self.obstacle: QuorateError | None = None

    def answered(self, revision: int) -> None:
        """Refuses the answer if it is from a group that a restore has replaced."""
        client, generation = self._client, generation_of(revision)
        if revision and generation < client._generation:
            message = f"{self.address} is of generation {generation}, not {client._generation}"
            raise Unavailable(message, "GENERATION_TOO_LOW")
        client._preferred, client._generation = self.address, max(generation, client._generation)
        self._asked, self._pause, self.obstacle = set(), 0.0, None

    def failed(self, error: QuorateError) -> float:
        """Moves on, and returns the seconds to wait first."""
        # What one member says tells more than that another is down.
        if not self.obstacle or error.reason not in ("UNREACHABLE", "NOT_LEADER"):
            self.obstacle = error
        self._asked.add(self.address)
        for address in (error.metadata.get("leader_address"), *self._client.addresses):
            if address and address not in self._asked:
                if self._client._preferred == self.address:
                    self._client._preferred = address
                self.address = address
                return 0.0
        self._asked.clear()
        self.address = random.choice(self._client.addresses)
        self._pause = min(2 * self._pause + 0.05, PAUSE_SECONDS_MAX)
        return self._pause * random.uniform(0.7, 1.0)


def _is_address(text: str) -> bool:
    host, _, port = text.rpartition(":")
    return bool(host) and "/" not in host and port.isdecimal() and 0 < int(port) < 65536
