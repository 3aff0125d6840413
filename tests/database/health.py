"""Holds `health` against what a client sees: searches that fail, and hand-offs that stand still."""

import asyncio
import contextlib
import re
import time
from collections import deque

from quorate import QuorateError
from quorate.v1.placement_pb2 import Finding

from tenants import Tenant, Tenants

UNEXPLAINED_SECONDS = 15.0
# A finding ends with its cause, and the loads that catch up are only a finding after this long.
CATCH_UP_SECONDS = 10.0
# Within this time a write is published, also on a busy machine.
SEAL_SECONDS = 10.0
# These concern everybody. The other causes count only for a collection that they name.
OF_ALL = {"worker_silent", "no_quorum", "commit_stalled"}
OF_SEARCHES = {"collection_unreadable", "item_quarantined", "load_failing", "on_demand_refused"}
OF_HAND_OFFS = OF_SEARCHES | {"hand_off_stalled", "hand_off_slow", "hand_over_stalled"}


class Unexplained(AssertionError):
    pass


class Health:
    def __init__(self, tenants: Tenants) -> None:
        self.tenants, self.operator = tenants, tenants.operator
        self.looked_at = 0.0
        self.latest: deque[tuple[float, list[Finding]]] = deque()
        # Which segments are searched while newer ones are not, and since when.
        self.waiting: dict[Tenant, tuple[set[int], float]] = {}
        # What was said about each tenant whose trouble lasted.
        self.explained: dict[Tenant, dict[str, str]] = {}

    async def run(self) -> None:
        while True:
            await asyncio.sleep(1)
            with contextlib.suppress(QuorateError):
                await self.look()

    async def look(self) -> None:
        answer = await self.operator.health()
        before, asked = self.looked_at, time.monotonic()
        self.latest.append((asked, answer))
        while asked - self.latest[0][0] > CATCH_UP_SECONDS:
            self.latest.popleft()
        self.looked_at = asked
        for tenant in list(self.tenants.served):
            failed = tenant.failing
            lasted = failed[-1].began - failed[0].began if failed else 0
            if lasted >= UNEXPLAINED_SECONDS and asked - failed[-1].ended < 1:
                self.explain(tenant, OF_SEARCHES, f"searches fail: {failed[-1].error}")
            if tenant in self.waiting or before - tenant.written_at < SEAL_SECONDS:
                await self.look_at_hand_offs(tenant, asked)

    async def look_at_hand_offs(self, tenant: Tenant, asked: float) -> None:
        """It goes by those that are searched, since compactions replace those that wait."""
        listed = await self.operator.segments(tenant.collection_id)
        new = [it for it in listed if not (it.growing or it.in_current or it.until_revision)]
        searched = {it.spec.segment_id for it in listed if it.in_current}
        before, since = self.waiting.pop(tenant, (None, asked))
        if new and (searched or tenant not in self.tenants.on_demand):
            since = since if before == searched else time.monotonic()
            self.waiting[tenant] = searched, since
            if asked - since >= UNEXPLAINED_SECONDS:
                self.explain(tenant, OF_HAND_OFFS, f"{len(new)} segments are not handed off")

    def explain(self, tenant: Tenant, causes: set[str], trouble: str) -> None:
        named = re.compile(rf"\b({tenant.name}|collection {tenant.collection_id})\b")
        said = {
            it.reason: f"{it.text} {it.remedy}"
            for _, findings in self.latest
            for it in findings
            if it.reason in OF_ALL
            or (it.reason in causes and named.search(it.text))
            or (it.reason == "on_demand_waiting" and tenant in self.tenants.on_demand)
        }
        if not said:
            texts = [f"{it.reason}: {it.text}" for it in self.latest[-1][1]]
            raise Unexplained(f"{tenant.name}: {trouble}, but health says {texts}")
        self.explained.setdefault(tenant, {}).update(said)

    async def is_handed_off(self) -> bool:
        """Whether all segments that were published are searched."""
        for tenant in self.tenants.served:
            described = await self.operator.describe(tenant.collection_id)
            if described.HasField("next"):
                return False
        return True
