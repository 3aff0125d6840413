"""Memory and times with many keys and with a tenth of them."""

import argparse
import random
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from statistics import median

import pytest

from filling import Watchers, fill, key
from harness.checks import Failed
from harness.groups import MEMBERS, Group
from harness.processes import Processes
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from stores import STORES, answers, leader, memory_mib, note
from wire import Connection, prefix

Lines = dict[str, float]
Sizes = dict[int, Lines]
PAGE = 2000
# How much a line may grow for ten times the keys: deeper trees and colder caches have their price.
LINEAR, CONSTANT = 15, 2
GROWTH = {
    "memory_mib": LINEAR,
    "start_ms": LINEAR,
    "listing_ms": LINEAR,
    "old_key_ms": CONSTANT,
    "put_beside_watches_ms": CONSTANT,
}
ENOUGH_MS = 30_000  # what has taken so long has averaged out its noise


def median_ms(times: int, work: Callable[[], object]) -> float:
    taken = list[float]()
    while len(taken) < times and sum(taken) < ENOUGH_MS:
        begin = time.perf_counter()
        work()
        taken.append(1000 * (time.perf_counter() - begin))
    return round(median(taken), 3)


def listing(connection: Connection, keys: int, revision: int) -> None:
    start, listed, more = key(0), 0, True
    while more:
        page = connection.call(
            "Range", key=start, range_end=key(keys), limit=PAGE, revision=revision
        )
        if page.count != keys - listed or page.kvs[0].mod_revision > revision:
            raise Failed(f"the page after {listed} keys is not that of revision {revision}")
        start, listed, more = page.kvs[-1].key + b"\0", listed + len(page.kvs), page.more
    if listed != keys:
        raise Failed(f"{listed} of {keys} keys were listed")


def old_key(connection: Connection, changed: range, revision: int) -> None:
    found = connection.call("Range", key=key(random.choice(changed)), revision=revision).kvs
    if len(found) != 1 or found[0].mod_revision > revision:
        raise Failed(f"a key is not as it was at revision {revision}")


def in_turns(calls: Mapping[str, Callable[[], object]]) -> dict[str, float]:
    """The machine's speed changes from second to second by more than these calls differ."""
    rounds = [{name: median_ms(101, call) for name, call in calls.items()} for _ in range(21)]
    return {name: median(it[name] for it in rounds) for name in calls}


def put_ms(leaders: dict[str, str], count: int) -> dict[str, float]:
    """Half of the watches are of a key, half of a prefix."""
    keys = [b"watched/%d/" % number for number in range(count)]
    watches = [*({"key": it} for it in keys[::2]), *map(prefix, keys[1::2])]
    with ExitStack() as stack:
        puts = dict[str, Callable[[], object]]()
        for name, endpoint in leaders.items():
            connection = stack.enter_context(closing(Connection(endpoint)))
            watchers = stack.enter_context(closing(Watchers(endpoint, watches)))
            stack.callback(watchers.each_hears_once)
            stack.callback(watchers.touch, connection)
            puts[name] = partial(connection.call, "Put", key=b"watched/5x", value=b"v")
        return in_turns(puts)


def start_ms(group: Group, member: int) -> float:
    """Of a killed follower, until it answers a linearizable read. No election is part of it."""

    def is_back() -> bool:
        with closing(Connection(group.endpoint(member))) as connection:
            return answers(connection)

    group.kill(member)
    group.start_member(member)
    return median_ms(1, lambda: wait_for(f"member {member}", 300, is_back))


def measure(groups: dict[str, Group], added: range, changes: int, watches: int) -> dict[str, Lines]:
    """While one store works, the other is idle."""
    keys, lines, reads = added.stop, dict[str, Lines](), dict[str, Callable[[], object]]()
    changed = range(0, keys, keys // changes)[:changes]
    with ExitStack() as stack:
        revisions = dict[str, int]()
        for name, group in groups.items():
            connection = stack.enter_context(closing(Connection(at_leader(group), 120)))
            fill(connection, added)
            revisions[name] = connection.revision()
            fill(connection, changed)
            for member in MEMBERS:
                group.caught_up(member)
            lines[name] = {
                "memory_mib": median(memory_mib(group)),
                "listing_ms": median_ms(3, partial(listing, connection, keys, revisions[name])),
            }
        leaders = {name: at_leader(group) for name, group in groups.items()}
        for name, endpoint in leaders.items():
            connection = stack.enter_context(closing(Connection(endpoint)))
            reads[name] = partial(old_key, connection, changed, revisions[name])
        old, puts = in_turns(reads), put_ms(leaders, watches)
    for name, group in groups.items():
        one, other = set(MEMBERS) - {leader(group)}
        lines[name] |= {"old_key_ms": old[name], "put_beside_watches_ms": puts[name]}
        lines[name]["start_ms"] = median(start_ms(group, member) for member in (one, other, one))
        group.check()
    note(f"{keys} keys: {lines}")
    return lines


def at_leader(group: Group) -> str:
    return group.endpoint(leader(group))


def sizes(keys: int, groups: dict[str, Group]) -> dict[str, Sizes]:
    """Only the keys grow: both sizes have as many changes since the old revision, and watches."""
    steps = (range(keys // 10), range(keys // 10, keys))
    found = {it.stop: measure(groups, it, keys * 9 // 100, keys // 100) for it in steps}
    return {name: {size: lines[name] for size, lines in found.items()} for name in groups}


def broken(ours: Sizes, theirs: Sizes | None) -> Iterator[str]:
    small, large = sorted(ours)
    for line, allowed in GROWTH.items():
        if line.endswith("_ms") and not IS_JUDGED:
            continue
        if (growth := ours[large][line] / ours[small][line]) > allowed:
            yield f"{line} grows {growth:.1f} times, more than {allowed}"
        if IS_JUDGED and theirs and ours[large][line] > theirs[large][line]:
            yield f"{line} is {ours[large][line]}, on etcd {theirs[large][line]}"


@pytest.mark.defaults(keys=1_000_000)
def test_memory_and_times_at_two_sizes(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    if options.keys < 100:
        raise Failed("--keys must be at least 100")
    groups = dict[str, Group]()
    for number, name in enumerate([options.only] if options.only else STORES):
        groups[name] = STORES[name](processes, work / name, False)
        groups[name].port += 1000 * number
        groups[name].start()
    results = sizes(options.keys, groups)
    found |= results
    if "quorate" in results and (lines := list(broken(results["quorate"], results.get("etcd")))):
        raise Failed("; ".join(lines))
