"""The Strong queries and searches after a step, each compared with the model."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from lab.meter import Wrong
from lab.stories import rows
from lab.stories.client import Client, Handler
from lab.stories.model import VECTOR, Collection, Model, Rows, keys, partition
from lab.stories.steps import Step

HITS = 5
# How far a distance may be off. Those of IVF_PQ say too little: only their order is checked.
SLACK = {"IVF_SQ8": 0.05, "SCANN": 0.05, "IVF_PQ": float("inf")}
# Milvus tries a read again for some tenths of a second before it refuses it, so reads that are to
# be refused follow only the steps that change what is loaded.
CHANGES_LOAD = ("load", "release", "load_and_release", "at_once", "create_partition", "refresh")


@dataclass(frozen=True)
class Read:
    name: str
    call: Callable[[int], object]  # takes a timeout; raises Wrong
    served: bool  # else it must be refused


@dataclass(frozen=True)
class Scope:
    """Some partitions of a collection, and the rows that they may give."""

    handler: Handler
    name: str
    it: Collection
    named: list[str] | None
    expected: Rows
    revenants: set[tuple[int, int]]  # deleted rows, where Milvus' compaction can lose deletes

    def compare(self, found: set[tuple[int, int]], expected: Rows) -> int:
        """How many deleted rows came back."""
        wanted = set(expected.items())
        back = found & self.revenants
        excused = self.it.imported | {key for key, _ in back}  # a query gives a key only once
        missing = sorted(row for row in wanted - found if row[0] not in excused)
        extra = sorted(found - wanted - back)
        if missing or extra:
            raise Wrong(
                f"{len(found)} rows, expected {len(wanted)}; as (key, version), "
                f"{len(missing)} are missing {missing[:3]} and {len(extra)} too many {extra[:3]}"
            )
        return len(back)

    def ask(self, expression: str, fields: list[str], timeout: int) -> list[dict[str, int]]:
        how = {"consistency_level": "Strong", "timeout": timeout}
        return list(self.handler.query(self.name, expression, fields, self.named, **how))

    def query(self, timeout: int) -> int:
        found = self.ask("id >= 0", ["version"], timeout)
        return self.compare({(row["id"], row["version"]) for row in found}, self.expected)

    def filtered(self, first: int, timeout: int) -> None:
        """Goes through the partition key and the scalar indexes, where there are any."""
        shelves = sorted({first, first + 1, min(self.expected, default=0)})
        found = self.ask(
            f"shelf in {shelves} and tag != 't0' and version > 0", ["version"], timeout
        )
        fitting = {key: it for key, it in self.expected.items() if key in shelves and key % 3}
        self.compare({(row["id"], row["version"]) for row in found}, fitting)

    def count(self, timeout: int) -> None:
        """Unlike a query, it shows a row that is served twice."""
        found = self.ask("", ["count(*)"], timeout)[0]["count(*)"]
        least = len(self.expected.keys() - self.it.imported)
        if not least <= found <= len(self.expected) + len(self.revenants):
            raise Wrong(f"{found} rows, expected {len(self.expected)}")

    def search(self, number: int, timeout: int) -> None:
        index = self.it.indexes[VECTOR]
        metric, asked = index["metric_type"], rows.vector(number, 0, self.it.binary)
        how = {"params": {"nprobe": 4, "ef": 64, "reorder_k": 64, "search_list": 64}}
        how |= {"metric_type": metric} if number % 2 else {}
        more = {"partition_names": self.named, "output_fields": ["version"], "timeout": timeout}
        (hits,) = self.handler.search(
            self.name, [asked], VECTOR, how, HITS, consistency_level="Strong", **more
        )
        found = [(hit.id, hit.entity.get("version")) for hit in hits]
        self.compare(set(found), {k: self.expected[k] for k, _ in found if k in self.expected})
        if len(found) < min(HITS, len(self.expected.keys() - self.it.imported)):
            raise Wrong(f"{len(found)} hits among {len(self.expected)} rows")
        given = list(hits.distances)
        right = [rows.distance(metric, asked, rows.vector(*row, self.it.binary)) for row in found]
        slack = SLACK.get(index["index_type"], 0.001)
        if any(abs(one - other) > slack for one, other in zip(given, right, strict=True)):
            raise Wrong(f"distances {given}, but by {metric} they are {right}")
        if given != sorted(given, reverse=metric in ("IP", "COSINE")):
            raise Wrong(f"distances {given} are not in the order of {metric}")


def scope(client: Client, model: Model, step: Step, named: list[str] | None) -> Scope:
    it = model.collections[step.on]
    within = set(named or (it.load.partitions if it.load else []))
    deleted = {(key, version) for name, key, version in it.deleted if name in within}
    revenants = deleted if model.compaction else set()
    name = model.address(step)[1]
    return Scope(client[it.database], name, it, named, it.rows(within), revenants)


def at_once(client: Client, model: Model, step: Step) -> Read | None:
    """After a refresh. A Strong query waits for the next time tick, which would give a load that
    is late more time; imported rows are sealed, and need no tick."""
    it = model.collections.get(step.on)
    if not (step.args.get("then_refresh") and it and it.load):
        return None
    expected = len(keys(step)) if partition(step) in it.load.partitions else 0

    def count(timeout: int) -> None:
        these, how = f"version == {step.args['version']}", {"consistency_level": "Eventually"}
        (found,) = client[it.database].query(it.name, these, ["count(*)"], timeout=timeout, **how)
        if found["count(*)"] != expected:
            raise Wrong(f"{found['count(*)']} of {expected} imported rows")

    return Read(f"{it.name}.count(imported)", count, True)


def reads(client: Client, model: Model, step: Step, number: int) -> list[Read]:
    """All rows of all that is loaded; and of the step's collections, much more."""
    made = list[Read]()
    for on, it in model.collections.items():
        whole = scope(client, model, Step("query", on), None)
        refusals = on in step.collections and step.kind in CHANGES_LOAD
        if it.load or refusals:
            made.append(Read(f"{it.name}.query()", whole.query, it.load is not None))
        if it.load is None:
            continue
        made.append(Read(f"{it.name}.count()", whole.count, True))
        if on not in step.collections:
            continue
        made.append(Read(f"{it.name}.search()", partial(whole.search, number), True))
        filtered = partial(whole.filtered, step.args.get("keys", [number])[0])
        made.append(Read(f"{it.name}.query(filter)", filtered, True))
        for alias in [name for (_, name), target in model.aliases.items() if target == on]:
            aliased = scope(client, model, Step("query", on, {"through": alias}), None)
            made.append(Read(f"{alias}.count()", aliased.count, True))
        for name in [] if it.keyed else it.partitions:
            part, served = (
                scope(client, model, Step("query", on), [name]),
                name in it.load.partitions,
            )
            if served or refusals:
                made.append(Read(f"{it.name}.query([{name!r}])", part.query, served))
            if refusals:
                search = partial(part.search, number + 1)
                made.append(Read(f"{it.name}.search([{name!r}])", search, served))
    return made
