"""A search service for many tenants, with all that watches it."""

import contextlib
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from cluster import EVEN, NODES, Cluster
from health import Health
from supervisor import Supervisor
from tenants import Tenants
from vectordb.store import Config

# The module of each kind of query node.
KINDS = {"package": "rigged", "plain": "plain_node", "agent": "agent_node"}
# Files go soon after their last use, so that one which is listed too early is missed.
CONFIG = Config(64, shards=1, segment_rows=20, seal_seconds=1.5, keep_files_seconds=3)
SETTINGS: dict[str, str | float] = {"zone_label": "zone", "replace_dead_query_nodes": True}


@dataclass
class Service:
    kind: str
    cluster: Cluster
    tenants: Tenants
    health: Health
    supervisor: Supervisor

    async def sessions(self) -> dict[str, int]:
        return {it.name: it.node_id for it in await self.cluster.operator.nodes()}

    async def has_no_suspects(self) -> bool:
        return not await self.cluster.operator.suspects()


@contextlib.asynccontextmanager
async def service(
    folder: Path,
    count: int,
    kind: str = "package",
    seed: int = 0,
    config: Config = CONFIG,
    replicas: Callable[[int], int] = lambda _: 2,
    settings: Mapping[str, str | float] | None = None,
) -> AsyncIterator[Service]:
    async with (
        Cluster(folder, config, seed).group(**dict(settings or {})) as cluster,
        serving(cluster, count, kind, replicas) as running,
    ):
        yield running


@contextlib.asynccontextmanager
async def serving(
    cluster: Cluster,
    count: int,
    kind: str = "package",
    replicas: Callable[[int], int] = lambda _: 2,
) -> AsyncIterator[Service]:
    """Four nodes in two zones. Loads take 0.3 s, and up to four tenants are busy."""
    kinds = [*KINDS, *KINDS][cluster.seed % 3 :] if kind == "mixed" else [kind] * len(NODES)
    cluster.modules = {name: KINDS[it] for name, it in zip(NODES, kinds, strict=False)}
    cluster.rig(load_seconds=0.3, overheads=EVEN["overheads"], segment_bytes=4 << 20)
    await cluster.operator.configure(**SETTINGS)
    tenants = Tenants(cluster)
    running = Service(kind, cluster, tenants, Health(tenants), Supervisor(cluster))
    await cluster.add_nodes(*NODES)
    cluster.beside(running.supervisor.run())
    await tenants.serve(count, min(count // 2, 4), replicas)
    cluster.beside(tenants.keep_writing())
    cluster.beside(tenants.keep_searching())
    cluster.beside(running.health.run())
    yield running
    running.supervisor.check_events()
