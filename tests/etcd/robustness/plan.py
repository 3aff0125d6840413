"""What a seed decides about a round. Consecutive seeds go through every fault and variant."""

import random
from dataclasses import dataclass

# Their number shares no factor with the periods below, so that all pairs come up in time.
FAULTS = (
    "kill",
    "isolate",
    "hang_all_disks",
    "delay",
    "stop",
    "minority",
    "pause",
    "split",
    "hang_disk",
    "transfer",
    "one_way",
    "lose_majority",
    "thin",
    "cut_and_hang",
    "slow_disks",
    "cut_link",
    "star",
)
WITHOUT_MAJORITY = ("hang_all_disks", "split", "lose_majority")
# What can come on top. A transfer and a clean stop must succeed, so they need a sound group.
EXTRAS = ("kill", "pause", "isolate", "one_way", "cut_link", "delay", "thin", "hang_disk")
CHANGES = ("add", "replace_disk", "remove", "replace_machine")


@dataclass(frozen=True)
class Plan:
    size: int
    faults: list[str]
    change: str | None
    by_snapshot: bool  # how a new member catches up
    tls: bool
    old: dict[int, int]  # for some members, which of the released binaries they run
    workers: int
    traffic: str


def draw(seed: int, releases: int) -> Plan:
    chance = random.Random(seed)
    first = FAULTS[seed % len(FAULTS)]
    change = CHANGES[seed // 3 % len(CHANGES)] if seed % 3 == 0 else None
    least = 4 if change == "remove" or first == "minority" else 3
    size = chance.randint(least, 4 if change == "add" else 5)
    old = chance.sample(range(1, size + 1), chance.randint(1, size - 1))
    is_mixed = releases and seed % 5 == 2
    return Plan(
        size=size,
        faults=[first, *chance.sample(EXTRAS, chance.choice([0, 0, 1, 1, 2]))],
        change=change,
        by_snapshot=change not in (None, "remove") and chance.random() < 0.5,
        tls=seed % 7 in (1, 4),
        old={it: (seed + at) % releases for at, it in enumerate(old)} if is_mixed else {},
        workers=chance.randint(2, 4),
        traffic=chance.choice(["put", "leases", "leases", "kubernetes"]),
    )
