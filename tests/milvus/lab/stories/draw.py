"""Draws a story. It depends on the seed and the model alone, never on an answer."""

import random
from collections.abc import Callable, Iterable, Iterator

from lab.stories.model import DEFAULT_GROUP, DEFAULT_PARTITION, VECTOR, Collection, Model
from lab.stories.rules import LONGEST_NAME, Verdict, verdict
from lab.stories.steps import Json, Step, Story

Steps = Iterator[Step]

# The Milvus of PyPI is built without DISKANN.
FLOAT_INDEXES: dict[str, Json] = {
    "FLAT": {},
    "IVF_FLAT": {"nlist": 4},
    "IVF_SQ8": {"nlist": 4},
    "IVF_PQ": {"nlist": 4, "m": 4, "nbits": 8},
    "HNSW": {"M": 8, "efConstruction": 32},
    "SCANN": {"nlist": 4},
    "AUTOINDEX": {},
}
BINARY_INDEXES: dict[str, Json] = {"BIN_FLAT": {}, "BIN_IVF_FLAT": {"nlist": 4}}
SCALAR_INDEXES = {"version": "STL_SORT", "tag": "Trie"}
INDEXED_ROWS = 1100  # in a shard: a segment under 1,024 rows gets no index files
MOST_COLLECTIONS, MOST_PARTITIONS, MOST_ROWS = 3, 5, 5000


def story(seed: int, length: int, nodes: int, compaction: bool, kills: bool) -> Story:
    author = Author(seed, Model(nodes, compaction), kills)
    steps = list[Step]()
    while len(steps) < length:
        for step in author.episode():
            expected = verdict(author.model, step)
            if expected is not Verdict.UNFIT:
                steps.append(step)
            if expected is Verdict.TAKEN:
                author.model.apply(step)
    return Story(seed, nodes, compaction, kills, tuple(steps[:length]))


class Author:
    """An episode is a few steps that belong together; the model follows each as it is yielded.
    Episodes need not mind the rules: a step that does not fit is left out."""

    def __init__(self, seed: int, model: Model, kills: bool) -> None:
        self.random, self.model, self.kills = random.Random(seed), model, kills
        self.last_collection = self.last_version = self.next_key = 0
        self.shards = dict[int, int]()
        # Every story opens with what has given wrong rows before, so that a short one has it too.
        opening = ["partitions", "bulk", "new_partition", "write"]
        self.decks = {"episodes": self.random.sample(opening, 4), "imports": ["refreshed"]}

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick[T](self, among: Iterable[T]) -> T:
        return self.random.choice(list(among))

    def some(self, among: Iterable[str]) -> list[str]:
        names = sorted(among)
        return self.random.sample(names, min(len(names), self.pick([1, 1, 2])))

    def deal(self, deck: str, cards: Iterable[str]) -> str:
        """Each card once before any comes again, so that a short story has much of everything."""
        if not self.decks.get(deck):
            self.decks[deck] = list(cards)
            self.random.shuffle(self.decks[deck])
        return self.decks[deck].pop()

    def name(self, letter: str) -> str:
        if self.chance(0.12):
            return letter * LONGEST_NAME
        return f"{letter}{self.random.randint(1, 4)}"

    def episode(self) -> Steps:
        if not self.model.collections:
            return self.found(plain=True)
        weights = {
            "another": 2,
            "partitions": 4,
            "new_partition": 2,
            "old_partition": 2,
            "bulk": 2,
            "write": 5,
            "seal": 2,
            "reload": 2,
            "reindex": 2,
            "overlap": 2,
            "naming": 2,
            "groups": 2 if self.model.nodes == 1 else 4,
            "replicas": 1 if self.model.nodes == 1 else 3,
            "balance": 1 if self.model.nodes == 1 else 2,
            "look": 3,
            "bad": 4,
            "kill": 6 * self.kills,
        }
        name = self.deal("episodes", [it for it, n in weights.items() for _ in range(n)])
        episode: Callable[[int, Collection], Steps] = getattr(self, name)
        among = self.model.collections
        if name.endswith(("partition", "partitions")):
            among = {on: it for on, it in among.items() if not it.keyed} or among
        return episode(*self.pick(among.items()))

    def found(self, plain: bool) -> Steps:
        self.last_collection = on = self.last_collection + 1
        if self.chance(0.3):
            yield Step("create_database", 0, {"name": self.name("d")})
        self.shards[on] = self.pick([1, 2])
        args = {"database": self.model.databases[-1], "name": self.name("c")}
        kinds = {"keyed": not plain and self.chance(0.4), "binary": self.chance(0.25)}
        yield Step("create_collection", on, {**args, **kinds, "shards_num": self.shards[on]})
        if (it := self.model.collections.get(on)) is None:
            return
        for name in [] if it.keyed else ["p1", "p2"]:
            yield Step("create_partition", on, {"partition_name": name})
            yield self.rows("insert", on, it, name, large=name == "p1")
        if it.keyed:
            yield self.rows("insert", on, it, DEFAULT_PARTITION, large=True)
        if self.chance(0.7):
            yield Step("flush", on)
        yield self.index(on, it)
        yield self.load(on, it, self.some(it.partitions) if plain and self.chance(0.5) else None)
        yield Step("get_query_segment_info", on)

    def another(self, on: int, it: Collection) -> Steps:
        if len(self.model.collections) >= MOST_COLLECTIONS or self.chance(0.4):
            yield Step("drop_collection", on)
            yield Step("drop_database", 0, {"name": it.database})
        yield from self.found(plain=all(other.keyed for other in self.model.collections.values()))

    def rows(self, kind: str, on: int, it: Collection, where: str, large: bool = False) -> Step:
        large &= len(it.rows(set(it.partitions))) < MOST_ROWS
        number = INDEXED_ROWS * self.shards[on] if large else self.random.randint(1, 60)
        first, self.next_key = self.next_key, self.next_key + number
        return self.change(kind, on, where, first, self.next_key)

    def change(self, kind: str, on: int, where: str, first: int, end: int) -> Step:
        self.last_version += 1
        args: Json = {"keys": [first, end]}
        args |= {} if kind == "delete" else {"version": self.last_version}
        return Step(
            kind, on, args | ({} if where == DEFAULT_PARTITION else {"partition_name": where})
        )

    def index(self, on: int, it: Collection) -> Step:
        types = BINARY_INDEXES if it.binary else FLOAT_INDEXES
        kind = self.deal(f"indexes {it.binary}", types)
        metrics = ["HAMMING", "JACCARD"] if it.binary else ["L2", "IP", "COSINE"]
        metric = self.deal(f"metrics {it.binary}", metrics)
        args = {"index_type": kind, "metric_type": metric, "params": types[kind]}
        return Step("create_index", on, {"field_name": VECTOR, **args})

    def through(self, on: int) -> Json:
        aliases = [name for (_, name), target in self.model.aliases.items() if target == on]
        return {"through": self.pick(aliases)} if aliases and self.chance(0.5) else {}

    def load(self, on: int, it: Collection, named: list[str] | None = None) -> Step:
        """One that is meant to be taken."""
        args: Json = {"partition_names": named} if named and not it.keyed else {}
        if it.load:
            groups = it.load.groups
        else:
            staffed = [name for name, nodes in self.model.groups.items() if nodes]
            own = [name for name in staffed if name != DEFAULT_GROUP]
            group = self.pick(staffed)
            groups = [group] * self.pick([1, self.random.randint(1, self.model.groups[group])])
            groups = own if len(own) > 1 and self.chance(0.7) else groups
        if len(groups) > 1:
            args["replica_number"] = len(groups)
        if set(groups) != {DEFAULT_GROUP}:
            args["_resource_groups"] = groups[:1] if len(set(groups)) == 1 else list(groups)
        return Step("load", on, args | self.through(on))

    def release(self, on: int, named: list[str] | None = None) -> Step:
        return Step("release", on, ({"partition_names": named} if named else {}) | self.through(on))

    def loaded(self, on: int, it: Collection) -> Steps:
        if it.load and self.model.stuck(it.load):
            yield self.release(on)
        if it.load is None:
            yield self.load(on, it)

    def partitions(self, on: int, it: Collection) -> Steps:
        """Changes which partitions are loaded, with rows that only a shard's leader has."""
        name = self.pick(it.partitions)
        yield self.rows("insert", on, it, name)
        for _ in range(2):
            if it.load and name in it.load.partitions:
                yield self.release(on, [name])
            else:
                yield self.load(on, it, [name] if self.chance(0.7) else None)
            if self.chance(0.3):
                yield self.progress(on, it)
            name = name if self.chance(0.5) else self.pick(it.partitions)

    def new_partition(self, on: int, it: Collection) -> Steps:
        if len(it.partitions) < MOST_PARTITIONS:
            name = self.pick([f"p{self.random.randint(2, 6)}", self.name("p")])
            yield Step("create_partition", on, {"partition_name": name})
            yield self.rows("insert", on, it, name)

    def old_partition(self, on: int, it: Collection) -> Steps:
        if len(it.partitions) > 2:
            name = self.pick(list(it.partitions)[1:])
            if self.chance(0.8):
                yield self.release(on, [name])
            yield Step("drop_partition", on, {"partition_name": name})
            if self.chance(0.3):
                yield self.release(on)
                yield self.load(on, it)

    def bulk(self, on: int, it: Collection) -> Steps:
        at_once = self.deal("imports", ["refreshed", "refreshed", "later"]) == "refreshed"
        if at_once:
            yield from self.loaded(on, it)
        where = self.pick(sorted(it.load.partitions if it.load and at_once else it.partitions))
        step = self.rows("do_bulk_insert", on, it, where, large=self.chance(0.5))
        yield Step(step.kind, on, step.args | {"then_refresh": at_once})
        if not at_once:
            named = self.chance(0.4) and not it.keyed
            yield Step("refresh", on, {"partition_names": [where]} if named else {})

    def write(self, on: int, it: Collection) -> Steps:
        kind = self.deal("writes", ["insert", "delete", "delete", "upsert", "upsert"])
        where = self.pick(it.partitions)
        if kind == "insert" or not it.partitions[where]:
            yield self.rows("insert", on, it, where, large=self.chance(0.3))
            return
        first = self.pick(it.partitions[where])
        end = min(first + self.random.randint(1, 30), self.next_key)
        anywhere = kind == "delete" and self.chance(0.6)
        yield self.change(kind, on, DEFAULT_PARTITION if anywhere else where, first, end)

    def seal(self, on: int, it: Collection) -> Steps:
        yield from self.write(on, it)
        yield Step("flush", on)
        yield Step("compact", on)
        if self.chance(0.5):
            yield Step("refresh", on)

    def reload(self, on: int, it: Collection) -> Steps:
        for _ in range(self.pick([1, 1, 2])):
            yield self.release(on)
        if self.chance(0.5):
            yield from self.look(on, it)
        if self.chance(0.3):
            args = self.load(on, it).args | {"after_ms": self.pick([0, 50, 300])}
            yield Step("load_and_release", on, args)
        for _ in range(self.pick([1, 2])):
            yield self.load(on, it, self.some(it.partitions) if self.chance(0.5) else None)

    def reindex(self, on: int, it: Collection) -> Steps:
        field = self.deal("fields", [VECTOR, VECTOR, VECTOR, *SCALAR_INDEXES])
        if field in it.indexes:
            if self.chance(0.2):
                yield Step("drop_index", on, {"field_name": field})
            yield self.release(on)
            yield Step("drop_index", on, {"field_name": field})
            if self.chance(0.15):
                yield self.load(on, it)
            if field == VECTOR:
                yield self.index(on, it)
        elif field in SCALAR_INDEXES:
            for name, kind in SCALAR_INDEXES.items():
                yield Step("create_index", on, {"field_name": name, "index_type": kind})
        yield self.load(on, it)
        yield Step("get_query_segment_info", on)

    def overlap(self, on: int, it: Collection) -> Steps:
        """Only calls whose order makes no difference."""
        kind = self.deal("overlaps", ["loads", "partitions", "releases", "collections"])
        names = [] if it.keyed else list(it.partitions)
        if kind == "releases":
            parts = [self.release(on, [name]) for name in self.some(names)]
            yield Step("at_once", inner=(*parts, self.release(on, names[-1:])))
            return
        among = self.model.collections if kind == "collections" else {on: it}
        yield Step("at_once", inner=tuple(self.release(each) for each in [*among, on]))
        load = self.load(on, it)
        if kind == "partitions" and names:
            loads = [Step("load", on, load.args | {"partition_names": [n]}) for n in names[-2:]]
        else:
            loads = [load, load, *(self.load(o, each) for o, each in among.items() if o != on)]
        yield Step("at_once", inner=tuple(loads))

    def naming(self, on: int, it: Collection) -> Steps:
        aliases = [name for database, name in self.model.aliases if database == it.database]
        if self.deal("names", ["alias", "alias", "rename"]) == "rename":
            args = {"new_name": self.name("c"), "new_db_name": self.pick(self.model.databases)}
            yield Step("rename_collection", on, args)
            return
        alias = self.pick(aliases) if aliases else self.name("a")
        yield Step("alter_alias" if aliases else "create_alias", on, {"alias": alias})
        if others := [
            o for o, each in self.model.collections.items() if each.database == it.database
        ]:
            on = self.pick(others)
        if self.chance(0.4):
            yield Step("alter_alias", on, {"alias": alias})
        if self.chance(0.3):
            yield Step("drop_alias", on, {"alias": alias})

    def move(self, source: str, target: str, number: int) -> Steps:
        yield Step("transfer_node", 0, {"source": source, "target": target, "num_node": number})
        yield Step("describe_resource_group", 0, {"name": self.pick([source, target])})

    def groups(self, on: int, it: Collection) -> Steps:
        groups = self.model.groups
        source = self.pick(name for name, nodes in groups.items() if nodes)
        others = [name for name in groups if name != source]
        target = self.pick(others) if others and self.chance(0.6) else self.name("g")
        for _ in range((target not in groups) + self.chance(0.2)):
            yield Step("create_resource_group", 0, {"name": target})
        number = self.pick([1, groups[source]])
        yield from self.move(source, target, number)
        match self.deal("moves", ["back", "back", "follow", "follow", "load", "anew"]):
            case "back":
                yield Step("get_replicas", on)
                yield from self.move(target, source, number)
                yield Step("drop_resource_group", 0, {"name": target})
            case "follow" if it.load:
                home = self.pick(it.load.groups)
                args = {"source": home, "target": target, "num_replica": it.load.groups.count(home)}
                yield Step("transfer_replica", on, args)
                yield Step("get_replicas", on)
                yield Step("drop_resource_group", 0, {"name": source})
            case "load":
                yield Step("load", on, {"_resource_groups": [target]})
                yield Step("get_replicas", on)
            case _:
                yield self.release(on)
                yield self.load(on, it)

    def replicas(self, on: int, it: Collection) -> Steps:
        yield from self.loaded(on, it)
        args = self.load(on, it).args
        number = args.get("replica_number", 1) + 1
        yield Step("load", on, args | {"replica_number": number})
        yield Step(self.pick(["load", "refresh"]), on)
        yield Step("get_replicas", on)

    def balance(self, on: int, it: Collection) -> Steps:
        args = {"source": "holder", "to": self.pick(["another", "others"])}
        args["segments"] = self.pick(["one", "all"])
        roomy = [name for name, nodes in self.model.groups.items() if nodes > 1]
        if not roomy or self.model.compaction or self.chance(0.25):
            yield from self.loaded(on, it)
            yield Step("load_balance", on, args | {self.deal("balance", args): "absent"})
            return
        if verdict(self.model, Step("load_balance", on, args)) is not Verdict.TAKEN:
            yield self.release(on)
            yield Step("flush", on)
            yield Step("wait_for_index_building_complete", on)
            yield Step("load", on, {"_resource_groups": roomy})
        yield Step("load_balance", on, args)

    def progress(self, on: int, it: Collection) -> Step:
        named = {"partition_names": self.some(it.partitions)} if not it.keyed else {}
        kind = self.pick(["load_state", "loading_progress"])
        return Step(kind, on, named if self.chance(0.6) else {})

    def look(self, on: int, it: Collection) -> Steps:
        yield self.progress(on, it)
        calls = ["get_replicas", "get_query_segment_info", "describe_collection"]
        yield Step(self.deal("calls on a collection", calls), on)
        calls = ["list_collections", "list_resource_groups", "check_health"]
        kind = self.deal("calls", [*calls, "describe_resource_group"])
        yield Step(kind, 0, {} if kind in calls else {"name": self.pick(self.model.groups)})

    def bad(self, on: int, it: Collection) -> Steps:
        group, absent = self.pick(self.model.groups), self.last_collection + 1000
        odd = self.pick(["", "g" * (LONGEST_NAME + 1), "nowhere"])
        nodes = {"source": DEFAULT_GROUP, "target": group, "num_node": 1}
        replicas = {"source": DEFAULT_GROUP, "target": group, "num_replica": 1}
        loads: list[Json] = [
            {"replica_number": self.model.nodes + 2},
            {"_resource_groups": [""]},
            {"_resource_groups": [odd]},
            {"_resource_groups": [group]},
            {"_resource_groups": [group, DEFAULT_GROUP], "replica_number": 2},
            {"_resource_groups": ["g1", "g2"], "replica_number": 3},
            {"partition_names": [odd]},
        ]
        unloaded = [Step("load", on, args) for args in loads] + [
            Step("refresh", on),
            Step("load_balance", on, {"source": "holder", "to": "any", "segments": "all"}),
            Step("transfer_replica", on, replicas),
        ]
        steps = [Step("load", on, args) for args in loads] + [
            Step("release", on, {"partition_names": [odd]}),
            Step(self.pick(["load", "release", "load_state", "loading_progress"]), absent),
            Step(self.pick(["load_state", "loading_progress"]), on, {"partition_names": [odd]}),
            Step("create_partition", on, {"partition_name": "p" * (LONGEST_NAME + 1)}),
            Step("create_resource_group", 0, {"name": odd}),
            Step("create_resource_group", 0, {"name": group}),
            Step("drop_resource_group", 0, {"name": odd}),
            Step("drop_resource_group", 0, {"name": group}),
            Step("describe_resource_group", 0, {"name": odd}),
            Step("transfer_node", 0, nodes | {self.pick(["source", "target"]): odd}),
            Step("transfer_node", 0, nodes | {"num_node": self.pick([0, -1, 9])}),
            Step("transfer_replica", on, replicas | {self.pick(["source", "target"]): odd}),
            Step("transfer_replica", on, replicas | {"num_replica": self.pick([0, 1, 9])}),
        ]
        if self.chance(0.4):
            yield self.release(on)
            yield from self.random.sample(unloaded, 3)
            yield from self.loaded(on, it)
        else:
            yield from self.random.sample(steps, 3)

    def kill(self, on: int, it: Collection) -> Steps:
        """Between two steps, or in the middle of one that can be repeated."""
        kind = self.deal("kills", ["kill_query_node", "kill_query_node", "kill_leader"])
        args = {"node": self.random.randint(1, self.model.nodes)} if "node" in kind else {}
        name = self.pick(it.partitions)
        yield from self.write(on, it)
        if self.chance(0.4):
            yield Step(kind, 0, args)
            return
        if it.load and name in it.load.partitions:
            during = self.pick(
                [self.release(on, None if it.keyed else [name]), Step("refresh", on)]
            )
        else:
            during = self.load(on, it, self.pick([[name], None]))
        yield Step(kind, 0, args | {"after_ms": self.pick([0, 10, 40, 150])}, (during,))
