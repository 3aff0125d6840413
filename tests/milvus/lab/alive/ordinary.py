"""Ordinary use of a Milvus, during which `health --milvus` must raise no alarm."""

import itertools
import random
import time
from collections import Counter
from collections.abc import Callable, Iterator

from pymilvus import utility

from harness.checks import require
from lab import story
from lab.alive.fleet import Fleet

SIDE_BY_SIDE, PATIENCE = 3, 120


def life(name: str, draw: random.Random) -> Iterator[str]:
    """Does one step at a time. Half of the collections are dropped in the middle of their life."""
    it = story.create(name, draw.randint(1, 3))
    yield "create"
    steps: list[tuple[str, Callable[[], object]]] = [
        ("insert", lambda: story.insert(it, range(1500), "p1")),
        ("flush", lambda: it.flush(timeout=PATIENCE)),
        ("index", lambda: it.create_index("v", story.INDEX, timeout=PATIENCE)),
        ("load", lambda: it.load(timeout=PATIENCE)),
        ("insert", lambda: story.insert(it, range(1500, 2000), "p2")),
        ("delete", lambda: it.delete(f"id in {list(range(500))}")),
        ("flush", lambda: it.flush(timeout=PATIENCE)),
        ("compact", lambda: it.compact(timeout=PATIENCE)),
        ("search", lambda: story.nearest(it, 1000)),
        ("alias", lambda: (utility.create_alias(name, "other"), utility.drop_alias("other"))),
        ("release", lambda: it.release(timeout=PATIENCE)),
        ("drop partition", lambda: it.drop_partition("p2")),
        ("load", lambda: it.load(timeout=PATIENCE)),
    ]
    for step, do in steps[: draw.randrange(2 * len(steps))]:
        do()
        yield step
    it.drop()
    yield "drop"


def use(fleet: Fleet, draw: random.Random, seconds: int) -> Counter[str]:
    """For at least so long. Returns how often it took each kind of step."""
    leases, done = fleet.leases(), Counter[str]()
    lives = (life(f"used_{number}", draw) for number in itertools.count())
    users = [itertools.chain.from_iterable(lives) for _ in range(SIDE_BY_SIDE)]
    until = time.monotonic() + seconds
    while time.monotonic() < until or not (done["drop"] and done["release"]):
        done[next(draw.choice(users))] += 1
        time.sleep(draw.random())
    require(leases <= fleet.leases(), "a lease has ended")
    fleet.milvus.check()
    for name in utility.list_collections():
        if name.startswith("used_"):
            utility.drop_collection(name, timeout=PATIENCE)
    return done
