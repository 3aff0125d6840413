"""Heavy clients, one kind after the other: what they cost the members and a bystander."""

import argparse
import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

import pytest

from bystander import Bystander
from harness.checks import Failed
from harness.groups import MEMBERS, Group
from harness.processes import Processes
from harness.speed import IS_JUDGED
from loads import Loads
from stores import calm_disk, leader, memory_mib, note, on_each, reset_peaks, term

WAIT_MS = 250
GROWTH_MIB = 512
# Beyond a third of the machine's memory a member is killed, before the kernel picks a victim.
KILL_MIB = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 3 >> 20


@dataclass
class Cost:
    outcome: str
    seconds: float
    put_ms: int
    renewal_ms: int
    growth_mib: list[int]
    elections: int | None
    faults: list[str]


def measure(group: Group, loads: Loads, load: Callable[[], str], base: list[int]) -> Cost:
    first_term, bystander = term(group), Bystander([loads.leader, loads.follower])
    reset_peaks(group)
    begin, running, swollen = time.monotonic(), ThreadPoolExecutor(1).submit(load), False
    while not swollen and wait([running], 0.1).not_done:
        swollen = max(memory_mib(group)) > KILL_MIB
    seconds = round(time.monotonic() - begin, 1)
    waits = bystander.stop(finish=not swollen)
    growth = [peak - it for peak, it in zip(memory_mib(group, "VmHWM"), base, strict=True)]
    faults = [f"the bystander: {fault}" for fault in waits.faults]
    cost = Cost("failed", seconds, waits.put_ms, waits.renewal_ms, growth, None, faults)
    if swollen:
        faults.append(f"a member was killed at {KILL_MIB} MiB")
    else:
        cost.elections = term(group) - first_term
        try:
            cost.outcome = running.result()
            return cost
        except Failed as error:
            faults.append(str(error))
    # A member may still be working on the load, and the next one would be blamed for that.
    group.stop()
    wait([running])
    group.start()
    for member in MEMBERS:
        group.caught_up(member)
    return cost


def costs(options: argparse.Namespace, group: Group) -> dict[str, Cost]:
    loads, found, base = Loads(options.keys), dict[str, Cost](), list[int]()
    for name, load in loads.all.items():
        if options.load not in name:
            continue
        leading = leader(group)
        loads.leader, loads.follower = group.endpoint(leading), group.endpoint(leading % 3 + 1)
        loads.prepare()
        for member in MEMBERS:
            group.caught_up(member)
        if IS_JUDGED:
            calm_disk(group.data)
        # From before the first load: what the allocator kept of one would hide the next.
        base = base or memory_mib(group)
        found[name] = measure(group, loads, load, base)
        note(f"{name}: {found[name]}")
    if not found:
        raise Failed(f"no such load; there are: {', '.join(loads.all)}")
    return found


def broken(ours: Cost, theirs: Cost | None) -> Iterator[str]:
    yield from ours.faults
    if ours.elections:
        yield f"the term rose by {ours.elections}"
    if max(ours.growth_mib) > GROWTH_MIB:
        yield f"a member grew by {max(ours.growth_mib)} MiB"
    if not IS_JUDGED:
        return
    if ours.put_ms > max(WAIT_MS, theirs.put_ms if theirs else 0):
        yield f"a put waited {ours.put_ms} ms"
    if ours.renewal_ms > max(WAIT_MS, theirs.renewal_ms if theirs else 0):
        yield f"a renewal waited {ours.renewal_ms} ms"


@pytest.mark.defaults(keys=300_000)
def test_heavy_clients_hold_up_nobody(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found["keys"] = options.keys
    results = on_each(options.only, processes, work, partial(costs, options))
    for store, loads in results.items():
        found[store] = {name: asdict(cost) for name, cost in loads.items()}
    ours, theirs = results.get("quorate", {}), results.get("etcd", {})
    if lines := [f"{it}: {why}" for it in ours for why in broken(ours[it], theirs.get(it))]:
        raise Failed("; ".join(lines))
