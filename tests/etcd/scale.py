"""Memory and times with many keys and with a tenth of them."""

import argparse
import random
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import median

from filling import Watchers, fill, key
from lab.groups import MEMBERS, Group
from lab.processes import Failed, Processes, wait_for
from stores import answers, leader, memory_mib, note, on_each
from wire import Connection, prefix

Sizes = dict[int, dict[str, float]]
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


def put_ms(connection: Connection, endpoint: str, count: int) -> float:
    """Half of the watches are of a key, half of a prefix."""
    keys = [b"watched/%d/" % number for number in range(count)]
    watches = [*({"key": it} for it in keys[::2]), *map(prefix, keys[1::2])]
    with closing(Watchers(endpoint, watches)) as watchers:
        taken = median_ms(501, lambda: connection.call("Put", key=b"watched/5x", value=b"v"))
        watchers.touch(connection)
        watchers.each_hears_once()
    return taken


def start_ms(group: Group, member: int) -> float:
    """Of a killed follower, until it answers a linearizable read. No election is part of it."""

    def is_back() -> bool:
        with closing(Connection(group.endpoint(member))) as connection:
            return answers(connection)

    group.kill(member)
    group.start_member(member)
    return median_ms(1, lambda: wait_for(f"member {member}", 300, is_back))


def measure(group: Group, added: range, changes: int, watches: int) -> dict[str, float]:
    keys, leading = added.stop, leader(group)
    changed = range(0, keys, keys // changes)[:changes]
    with closing(Connection(group.endpoint(leading), 120)) as connection:
        fill(connection, added)
        revision = connection.revision()
        fill(connection, changed)
        for member in MEMBERS:
            group.caught_up(member)
        lines = {
            "memory_mib": median(memory_mib(group)),
            "listing_ms": median_ms(3, partial(listing, connection, keys, revision)),
            "old_key_ms": median_ms(1001, partial(old_key, connection, changed, revision)),
            "put_beside_watches_ms": put_ms(connection, group.endpoint(leading), watches),
        }
    one, other = set(MEMBERS) - {leader(group)}
    lines["start_ms"] = median(start_ms(group, member) for member in (one, other, one))
    note(f"{keys} keys: {lines}")
    return lines


def sizes(keys: int, group: Group) -> Sizes:
    """Only the keys grow: both sizes have as many changes since the old revision, and watches."""
    steps = (range(keys // 10), range(keys // 10, keys))
    return {added.stop: measure(group, added, keys * 9 // 100, keys // 100) for added in steps}


def broken(ours: Sizes, theirs: Sizes | None) -> Iterator[str]:
    small, large = sorted(ours)
    for line, allowed in GROWTH.items():
        if (growth := ours[large][line] / ours[small][line]) > allowed:
            yield f"{line} grows {growth:.1f} times, more than {allowed}"
        if theirs and ours[large][line] > theirs[large][line]:
            yield f"{line} is {ours[large][line]}, on etcd {theirs[large][line]}"


def run(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    if options.keys < 100:
        raise Failed("--keys must be at least 100")
    results = on_each(options.only, processes, data, partial(sizes, options.keys))
    found |= results
    if "quorate" in results and (lines := list(broken(results["quorate"], results.get("etcd")))):
        raise Failed("; ".join(lines))
