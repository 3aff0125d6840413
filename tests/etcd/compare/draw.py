"""Draws requests: few keys, so that calls meet, and now and then something malformed."""

import random
from typing import Protocol

from compare.known import HAS_NEGATIVE_STARTS, steps
from compare.pair import EVERYTHING
from wire import Fields, get, prefix, request

LARGEST = 2**63 - 1
PREFIXES = [b"a", b"b/", b"\0", b"\xff\xfe"]
OPERANDS = ["version", "create_revision", "mod_revision", "value", "lease"]
BOUNDS = [f"{end}_{field}_revision" for end in ("min", "max") for field in ("mod", "create")]
UNKNOWN = 7  # in any enum


def rewrites(txn: Fields) -> list[bool]:
    """For each put of a key that the transaction may also delete, whether it needs that key."""
    all_steps = list(steps(request("Txn", **txn)))
    deletes = [it.request_delete_range for it in all_steps if it.HasField("request_delete_range")]
    puts = [it.request_put for it in all_steps if it.HasField("request_put")]
    return [
        put.ignore_value or put.ignore_lease
        for put in puts
        for it in deletes
        if it.key == put.key
        or (it.key < put.key and (it.range_end == b"\0" or put.key < it.range_end))
    ]


class Progress(Protocol):
    revision: int
    compactions: list[int]


class Draw:
    def __init__(self, store: Progress, seed: int) -> None:
        self.store, self.dice = store, random.Random(seed)
        # etcd's sort keeps ties in order up to 12 keys, so no prefix has more.
        endings = [b"", b"\0", b"\xff", b"1", b"10", *map(self.dice.randbytes, (1, 2, 40))]
        self.keys = [start + ending for start in PREFIXES for ending in endings]
        self.leases = list[int]()

    def chance(self, percent: float) -> bool:
        return self.dice.random() * 100 < percent

    def one_of[T](self, *choices: T) -> T:
        return self.dice.choice(choices)

    def flags(self, **percents: float) -> Fields:
        return {name: True for name, percent in percents.items() if self.chance(percent)}

    def key(self) -> bytes:
        return b"" if self.chance(1) else self.dice.choice(self.keys)

    def value(self) -> bytes:
        if self.chance(0.1):
            return b"x" * self.one_of(70_000, 1_600_000, 2_200_000)
        if self.chance(70):
            return self.one_of(b"", b"\0", b"x", b"y", b"xy", b"\xff")
        return self.dice.randbytes(self.one_of(1, 5, 20, 300))

    def lease(self) -> int:
        if self.leases and self.chance(85):
            return self.dice.choice(self.leases)
        return self.one_of(0, 1, 2, 3, -1, LARGEST, -LARGEST - 1)

    def revision(self) -> int:
        now, compacted = self.store.revision, self.store.compactions[-1]
        if self.chance(65):
            return self.dice.randint(max(compacted, now - 80, 1), now)
        edges = (edge + step for edge in (now, compacted, 0) for step in (-1, 0, 1))
        return self.one_of(*edges, -2, LARGEST)

    def span(self, single: float) -> Fields:
        if self.chance(single):
            return {"key": self.key()}
        if self.chance(50):
            return prefix(self.dice.choice(PREFIXES))
        ends = (self.key(), self.key(), b"\0")
        return self.one_of({**EVERYTHING}, *({"key": self.key(), "range_end": it} for it in ends))

    def read(self) -> Fields:
        fields = self.span(25) | self.flags(serializable=15, keys_only=15, count_only=8)
        fields |= {name: self.revision() for name in BOUNDS if self.chance(7)}
        if self.chance(30):
            fields["revision"] = self.revision()
        if self.chance(40):
            fields["limit"] = self.one_of(1, 1, 2, 3, 5, -1, LARGEST)
        if self.chance(40):
            fields["sort_order"] = UNKNOWN if self.chance(3) else self.dice.randrange(3)
            fields["sort_target"] = self.dice.randrange(5)  # any other crashes etcd
            if fields["sort_target"] and fields.keys() & {"limit", "keys_only"}:
                # Ties that are cut off, or whose values are left out, cannot be ordered later.
                fields |= prefix(self.dice.choice(PREFIXES))
        return fields

    def put(self) -> Fields:
        fields = {"key": self.key()} | self.flags(prev_kv=40, ignore_value=5, ignore_lease=5)
        if self.chance(15 if "ignore_value" in fields else 100):
            fields["value"] = self.value()
        if self.chance(20):
            fields["lease"] = self.lease()
        return fields

    def delete(self) -> Fields:
        return self.span(80) | self.flags(prev_kv=50)

    def compare(self) -> Fields:
        target = self.dice.randrange(5)
        fields = self.span(80) | {
            "target": UNKNOWN if self.chance(2) else target,
            "result": UNKNOWN if self.chance(2) else self.dice.randrange(4),
        }
        operand = self.dice.randrange(5) if self.chance(5) else target
        revision = self.one_of(0, self.revision())
        values = (self.dice.randint(-1, 3), revision, revision, self.value()[:300], self.lease())
        return fields if self.chance(3) else fields | {OPERANDS[operand]: values[operand]}

    def step(self, depth: int) -> Fields:
        if self.chance(0.5):
            return {}
        if depth and self.chance(15):
            return {"request_txn": self.txn(depth - 1)}
        if self.chance(45):
            return {"request_put": self.put()}
        return get(**self.read()) if self.chance(65) else {"request_delete_range": self.delete()}

    def txn(self, depth: int) -> Fields:
        while True:
            fields = {
                "compare": [self.compare() for _ in range(self.one_of(0, 1, 1, 1, 2, 3))],
                "success": [self.step(depth) for _ in range(self.dice.randrange(5))],
                "failure": [self.step(depth) for _ in range(self.dice.randrange(4))],
            }
            if self.chance(0.5):
                fields[self.one_of("success", "failure")] += [get(self.key())] * 129
            # etcd crashes on a put that keeps the value or lease of a key that was just deleted.
            if not any(rewrites(fields)):
                return fields

    def grant(self) -> Fields:
        """Long enough not to expire during a run."""
        ttl = self.one_of(9_000_000_000, 9_000_000_001) if self.chance(10) else 86_400
        lease = self.dice.randint(-3, 30) if self.chance(70) else self.one_of(0, self.lease())
        return {"TTL": ttl, "ID": lease}

    def watch(self) -> Fields:
        fields = self.span(25) | self.flags(prev_kv=50, fragment=20, progress_notify=20)
        if self.chance(55):
            start = min(self.revision(), self.store.revision + 5)
            if self.chance(15):
                start = self.one_of(-1, -self.dice.randint(2, 100), -LARGEST - 1)
            fields["start_revision"] = start if HAS_NEGATIVE_STARTS else max(start, 0)
        if self.chance(30):
            fields["filters"] = self.one_of([0], [1], [0, 1], [1, 1], [UNKNOWN])
        if self.chance(30):
            fields["watch_id"] = self.one_of(1, 2, 3, 5, -2, LARGEST)
        return fields
