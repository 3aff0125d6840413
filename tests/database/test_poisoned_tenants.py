"""Among thousands of tenants, each kind of poison ends few processes, and only it is blamed."""

import asyncio
import contextlib
import re
import time
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from callers import at_rate, clients
from cluster import WRITERS
from crowd import PATIENT, Crowd, crowd, errors
from harness.waiting import until
from row_judge import Tenant
from rows import FATAL
from supervisor import Supervisor

DEATHS_MAX, WATCH_SECONDS = 4, 20


def assert_only_accused(it: Crowd, culprit: Tenant) -> None:
    accusing = {one.text for one in it.findings if one.reason == "item_quarantined"}
    assert all(map(culprit.is_named_in, accusing)), accusing


@contextlib.asynccontextmanager
async def watched(it: Crowd, names: Sequence[str], culprit: Tenant) -> AsyncIterator[None]:
    """From the start of the block. Others are searched and loaded meanwhile, to be blamed."""
    others = [one for one in it.tenants if one is not culprit]
    supervisor, blamed = Supervisor(it.cluster, names, seconds=0.2), set[int]()

    async def note_blame() -> None:
        blamed.update(
            one.collection_id for one in await it.operator.suspects() if one.failed_trials
        )

    async def search_another() -> None:
        await it.search(it.any_of(others[:30], others).name, timeout=PATIENT)

    await it.heat(others[:30])
    it.searches.clear()
    it.cluster.beside(supervisor.run())
    async with at_rate(10, search_another), clients(1, note_blame, pause=0.2):
        began = time.monotonic()
        yield
        await asyncio.sleep(began + WATCH_SECONDS - time.monotonic())
    deaths = [round(at - began, 1) for at, _ in supervisor.deaths]
    of_others = [one for one in it.searches if one.name != culprit.name]
    print(f"deaths after {deaths} s; of {len(of_others)} others failed {dict(errors(of_others))}")
    assert 0 < sum(at <= WATCH_SECONDS for at in deaths) <= DEATHS_MAX
    assert blamed <= {culprit.collection_id} and not errors(of_others)
    assert_only_accused(it, culprit)


@pytest.mark.parametrize("replicas", [1, 2])
async def test_a_query(work: Path, crowd_size: int, replicas: int) -> None:
    async with crowd(work, crowd_size, replace_dead_query_nodes=True) as it:
        culprit = it.new_tenant()
        await it.put({culprit: [culprit.new_rows(40)]}, replicas)
        await it.heat([culprit])
        async with watched(it, it.nodes, culprit):
            done = await it.search(culprit.name, b"fatal 0", timeout=WATCH_SECONDS)
        assert done.error.startswith("QUERY_QUARANTINED") and culprit.is_named_in(done.error)


@pytest.mark.parametrize(
    ("nodes", "replicas", "fatal"), [(4, 1, 1), (4, 1, 8), (7, 2, 1), (7, 2, 8)]
)
async def test_files(work: Path, crowd_size: int, nodes: int, replicas: int, fatal: int) -> None:
    """So many of the tenant's eight. Its application repeats the search after each error."""
    async with crowd(work, crowd_size, nodes, replace_dead_query_nodes=True) as it:
        culprit = it.new_tenant()
        files = [culprit.new_rows(5, FATAL if number < fatal else "") for number in range(8)]
        await it.put({culprit: files}, replicas)
        async with (
            watched(it, it.nodes, culprit),
            clients(1, lambda: it.search(culprit.name, timeout=2), pause=0.2),
        ):
            await asyncio.sleep(WATCH_SECONDS)
        assert "item_quarantined" in it.said_of(culprit), it.findings[-3:]
        broken = {one.segment.segment_id for one in culprit.imports[:fatal]}
        suspects = await it.operator.suspects(culprit.name)
        assert {one.segment_id for one in suspects if one.failed_trials} <= broken


async def test_a_search_of_a_quarantined_tenant_fails_at_once(work: Path) -> None:
    async with crowd(work, 0, replace_dead_query_nodes=True, quarantine_pause_ms=600_000) as it:
        culprit = it.new_tenant()
        await it.put({culprit: [culprit.new_rows(40, FATAL)]})
        it.cluster.beside(Supervisor(it.cluster, it.nodes, seconds=0.2).run())
        await it.operator.load(culprit.name, wait=0)
        await until("health names it", lambda: "item_quarantined" in it.said_of(culprit))
        for _ in ("loaded", "released"):
            done = await it.search(culprit.name, timeout=10)
            print(f"after {done.ended - done.began:.2f} s: {done.error}")
            assert done.error.startswith("ITEM_QUARANTINED") and done.ended - done.began < 5
            assert not re.search(r"\d{13}", done.error), "a raw time"
            await it.operator.release(culprit.name, wait=PATIENT)


@pytest.mark.parametrize("writers", [1, 2])
async def test_a_channel(work: Path, crowd_size: int, writers: int) -> None:
    """Sealing it ends the writer. Others are being sealed too, and finding it takes minutes."""

    async def write_to_another() -> None:
        tenant = it.any_of(busy)
        it.write(tenant, *tenant.new_rows(1))

    async def are_sealed() -> bool:
        described = [await it.operator.describe(one.name) for one in busy]
        return [one.rows for one in described] == [one.made for one in busy]

    async def have_writers() -> bool:
        return sum((await it.channels_by_writer()).values()) == crowd_size - 1

    async with crowd(work, crowd_size) as it:
        culprit, *busy = it.random.sample(it.tenants, 41)
        await it.add_writers(it.tenants, WRITERS[:writers])
        async with watched(it, WRITERS[:writers], culprit), at_rate(10, write_to_another):
            it.write(culprit, *culprit.new_rows(1, FATAL))
            await asyncio.sleep(WATCH_SECONDS)
        await until("health names it", lambda: "item_quarantined" in it.said_of(culprit), 450)
        print(f"health named it after {time.monotonic() - culprit.written_at[0]:.0f} s")
        await until("the rows of the others are sealed", are_sealed, 2 * PATIENT)
        await until("every other channel has a writer", have_writers, 2 * PATIENT)
        assert_only_accused(it, culprit)
        # Its advice, to give each worker a name of its own, would lead the operator astray.
        assert "worker_contested" not in {one.reason for one in it.findings}
