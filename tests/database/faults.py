"""Faults of the example's machines. Each returns when it has ended."""

import asyncio
import shutil
import signal
from random import Random

from quorate.v1.channel_pb2 import FindOwnerRequest, FindOwnerResponse

from cluster import NODES, Cluster
from harness.waiting import until
from vectordb.processes import MEMBERS


async def kill_query_node(cluster: Cluster, random: Random) -> None:
    """It stays away until the group has ended its session."""
    name = random.choice([name for name, held in (await cluster.placement()).items() if held])
    cluster.kill(name)
    await until(f"the group gives {name} up", lambda: cluster.is_empty(name))
    await cluster.add_nodes(name)


async def kill_and_restart(cluster: Cluster, random: Random) -> None:
    """The leader, a writer and a query node together."""
    names = [await cluster.leader(), await owner(cluster, random), random.choice(NODES)]
    cluster.kill(*names)
    await asyncio.sleep(random.uniform(0, 3))
    for name in names:
        await cluster.restart(name)


async def suspend_writer(cluster: Cluster, random: Random) -> None:
    """Just before it publishes, until its successor has sealed the same rows."""
    name = await owner(cluster, random)
    cluster.rig(name, suspend=True)
    await until(f"{name} suspends", lambda: cluster.events("suspended"))
    cluster.rig(name, suspend=False)
    (channel,) = cluster.events("suspended")
    sealed = cluster.events("sealed").count(channel)
    await until("its successor seals", lambda: cluster.events("sealed").count(channel) > sealed)
    cluster.running[name].send_signal(signal.SIGCONT)
    await until("its publication is refused", lambda: "NOT_OWNER" in cluster.events("refused"))


async def suspend_query_node(cluster: Cluster, random: Random) -> None:
    """A shard leader, which wakes with an old view and old segments."""
    name = random.choice(await cluster.shard_leaders())
    cluster.running[name].send_signal(signal.SIGSTOP)
    await until(f"the group gives {name} up", lambda: cluster.is_empty(name))
    cluster.running[name].send_signal(signal.SIGCONT)


async def drain(cluster: Cluster, random: Random) -> None:
    name = random.choice(await cluster.shard_leaders())
    await cluster.operator.drain(name)
    await until(f"{name} is empty", lambda: cluster.is_empty(name))
    await cluster.operator.undrain(name)


async def cut_router_off(cluster: Cluster, random: Random) -> None:
    """During deletes and a compaction, and then while a shard gets another leader."""
    searches, compactions = len(cluster.judge.searches), len(cluster.events("compacted"))
    for relay in cluster.relays:
        relay.is_silent = True
    if random.random() < 0.5:
        for relay in cluster.relays:
            relay.reset()
    await until("a compaction", lambda: len(cluster.events("compacted")) > compactions)
    await until("a stale answer", lambda: any(it.stale for it in cluster.judge.searches[searches:]))
    await drain(cluster, random)
    for relay in cluster.relays:
        relay.is_silent = False


async def lose_quorum(cluster: Cluster, random: Random) -> None:
    names = random.sample(MEMBERS, 2)
    cluster.kill(*names)
    await asyncio.sleep(random.uniform(6, 14))
    await asyncio.gather(*map(cluster.restart, names))


async def restore(cluster: Cluster, random: Random) -> None:
    """From a backup that lacks the latest compaction."""
    backup = str(cluster.folder / "backup")
    await cluster.cli("backup", "save", backup)
    compactions = len(cluster.events("compacted"))
    await until("a compaction", lambda: len(cluster.events("compacted")) > compactions)
    await asyncio.sleep(random.uniform(0, 2))
    cluster.kill(*MEMBERS)
    for name in MEMBERS:
        shutil.rmtree(cluster.folder / name)
    await asyncio.gather(*map(cluster.restart, MEMBERS))
    await asyncio.sleep(random.choice([0, 10]))
    await cluster.cli("backup", "restore", backup, *cluster.members)


async def owner(cluster: Cluster, random: Random) -> str:
    """Of a channel that has just been sealed, so that it is not about to move."""
    channel = random.choice(cluster.store.channels)
    sealed = cluster.events("sealed").count(channel)
    await until("a seal", lambda: cluster.events("sealed").count(channel) > sealed)
    found = await cluster.client.call(FindOwnerRequest(name=channel), FindOwnerResponse)
    return found.owner.node_name
