"""The lease under which a router may use what it has cached.

A change of a name waits until each router has confirmed it, or has lost this lease.
"""

import asyncio
import contextlib
import math
import secrets
from collections.abc import Callable

from ._client import PAUSE_SECONDS_MAX, Client
from ._errors import QuorateError, Unavailable
from ._runtime import now
from .v1 import collection_pb2 as pb

# A lease counts from the start of its call, so one that took longer would be over already.
CALL_SECONDS = 4.5
LEAVE_SECONDS = 0.5


class RouterLease:
    def __init__(
        self, client: Client, name: str, act_on: Callable[[pb.WatchShardLeadersResponse], None]
    ) -> None:
        self._client, self._act_on = client, act_on
        self._request = pb.RenewRouterLeaseRequest(name=name)
        self.until = -math.inf
        self._refusal: QuorateError | None = None
        self._answered = asyncio.Event()

    def is_held(self) -> bool:
        return now() < self.until

    async def wait(self, deadline: float) -> bool:
        """Whether it is held by then. Raises a refusal that waiting would not end."""
        while not self.is_held() and now() < deadline:
            if self._refusal:
                raise QuorateError(str(self._refusal), self._refusal.reason, self._refusal.metadata)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._answered.wait(), deadline - now())
        return self.is_held()

    async def run(self) -> None:
        self._request.router_id = secrets.randbits(64)
        while True:
            pause = await self._renew()
            self._answered.set()
            self._answered = asyncio.Event()
            await asyncio.sleep(pause)

    async def leave(self) -> None:
        """Otherwise the next change of a name would wait until the lease is over."""
        was_held, self.until = self.is_held(), -math.inf
        if was_held:
            request = pb.RenewRouterLeaseRequest(leaving=True)
            request.MergeFrom(self._request)
            with contextlib.suppress(QuorateError):
                await self._client.call(request, pb.RenewRouterLeaseResponse, LEAVE_SECONDS)

    async def _renew(self) -> float:
        """Returns the seconds to wait before the next one."""
        sent = now()
        try:
            answer = await self._client.call(
                self._request, pb.RenewRouterLeaseResponse, CALL_SECONDS
            )
        except QuorateError as error:
            is_unknown = error.reason == "UNIMPLEMENTED"
            self._refusal = None if is_unknown or isinstance(error, Unavailable) else error
            if is_unknown:  # during an upgrade: the last release waits for no router
                self.until = now() + CALL_SECONDS
            return 0.0 if isinstance(error, Unavailable) else PAUSE_SECONDS_MAX
        self._act_on(answer.changes)
        self._request.revision, self._refusal = answer.changes.revision, None
        self.until = sent + answer.lease_ms / 1000
        return 0.0
