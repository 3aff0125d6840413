"""What a Milvus holds after the steps that it took. Which it takes is in `rules`."""

from dataclasses import dataclass, field

from lab.stories.steps import Json, Step

DEFAULT_GROUP, DEFAULT_PARTITION, DEFAULT_DATABASE = (
    "__default_resource_group",
    "_default",
    "default",
)
VECTOR = "v"
Rows = dict[int, int]  # the version of each primary key


@dataclass
class Load:
    """How a collection is loaded."""

    whole: bool  # partitions that are created later are loaded too
    partitions: set[str]
    groups: list[str]  # of each replica
    indexed: set[str]  # the fields that had an index at the load
    settled: bool  # which sealed segments are served, with which index, does not depend on time
    displaced: bool = False  # its group lost nodes, or a replica changed its group


@dataclass
class Collection:
    database: str
    name: str
    keyed: bool  # by a partition key; the model keeps all its rows in the default partition
    binary: bool
    partitions: dict[str, Rows] = field(default_factory=lambda: {DEFAULT_PARTITION: {}})
    indexes: dict[str, Json] = field(default_factory=dict)  # by field
    load: Load | None = None
    deleted: set[tuple[str, int, int]] = field(default_factory=set)  # partition, key, version
    imported: set[int] = field(default_factory=set)  # served or not, until a refresh
    built: bool = True  # every sealed segment has its indexes

    def rows(self, partitions: set[str]) -> Rows:
        return {key: it for name in partitions for key, it in self.partitions[name].items()}

    def remove(self, partition: str, keys: range) -> None:
        rows = self.partitions[partition]
        self.deleted |= {(partition, key, rows.pop(key)) for key in keys if key in rows}

    def unsettle(self) -> None:
        if self.load:
            self.load.settled = False


def keys(step: Step) -> range:
    return range(*step.args["keys"])


def partition(step: Step) -> str:
    return str(step.args.get("partition_name", DEFAULT_PARTITION))


def placed(step: Step) -> list[str]:
    """The group of each replica that a load asks for."""
    groups: list[str] = step.args.get("_resource_groups") or [DEFAULT_GROUP]
    return groups * step.args.get("replica_number", 1) if len(groups) == 1 else list(groups)


def moves(step: Step, load: Load) -> bool:
    """Whether a load names a group that the collection does not use."""
    return not set(step.args.get("_resource_groups", [])) <= set(load.groups)


class Model:
    def __init__(self, nodes: int, compaction: bool) -> None:
        self.nodes, self.compaction = nodes, compaction
        self.databases = [DEFAULT_DATABASE]
        self.collections = dict[int, Collection]()
        self.aliases = dict[tuple[str, str], int]()  # by database and name
        self.groups = {DEFAULT_GROUP: nodes}  # how many nodes each has

    def address(self, step: Step) -> tuple[str, str]:
        """The database, and the name by which the step calls its collection."""
        it = self.collections.get(step.on)
        if it is None:
            return DEFAULT_DATABASE, f"absent{step.on}"
        alias = step.args.get("through", "")
        return it.database, alias if self.aliases.get((it.database, alias)) == step.on else it.name

    def names(self, database: str) -> set[str]:
        taken = {it.name for it in self.collections.values() if it.database == database}
        return taken | {name for (where, name) in self.aliases if where == database}

    def loads(self) -> list[Load]:
        return [it.load for it in self.collections.values() if it.load]

    def fits(self, groups: list[str]) -> bool:
        """Whether each replica can have a node of its group to itself."""
        return all(self.groups.get(name, 0) >= groups.count(name) for name in groups)

    def stuck(self, load: Load) -> bool:
        """Whether a replica may have no node on which it can load anything more."""
        return not self.fits(load.groups) or (load.displaced and len(load.groups) > 1)

    def apply(self, step: Step) -> None:
        """The step was taken."""
        for each in step.inner:
            self.apply(each)
        if step.on in self.collections:
            it = self.collections[step.on]
            self.define(step, it)
            self.write(step, it)
            self.serve(step, it)
        else:
            self.administer(step)

    def administer(self, step: Step) -> None:
        args = step.args
        match step.kind:
            case "create_database":
                self.databases.append(args["name"])
            case "drop_database":
                self.databases.remove(args["name"])
            case "create_collection":
                made = Collection(args["database"], args["name"], args["keyed"], args["binary"])
                self.collections[step.on] = made
            case "create_resource_group":
                self.groups[args["name"]] = 0
            case "drop_resource_group":
                self.groups.pop(args["name"], None)
            case "transfer_node":
                self.groups[args["source"]] -= args["num_node"]
                self.groups[args["target"]] += args["num_node"]
                for load in self.loads():
                    load.displaced |= args["source"] in load.groups

    def define(self, step: Step, it: Collection) -> None:
        args = step.args
        match step.kind:
            case "drop_collection":
                del self.collections[step.on]
                self.aliases = {name: on for name, on in self.aliases.items() if on != step.on}
            case "rename_collection":
                it.database, it.name = args["new_db_name"], args["new_name"]
            case "create_alias" | "alter_alias":
                self.aliases[it.database, args["alias"]] = step.on
            case "drop_alias":
                del self.aliases[it.database, args["alias"]]
            case "create_partition":
                it.partitions[partition(step)] = {}
                if it.load and it.load.whole:
                    it.load.partitions.add(partition(step))
            case "drop_partition":
                del it.partitions[partition(step)]
                it.deleted = {row for row in it.deleted if row[0] != partition(step)}
            case "create_index":
                it.indexes[args["field_name"]] = args
                it.built |= len(it.indexes) == 1
                it.unsettle()
            case "drop_index":
                del it.indexes[args["field_name"]]

    def write(self, step: Step, it: Collection) -> None:
        if step.kind in ("insert", "upsert", "do_bulk_insert"):
            it.remove(partition(step), keys(step))
            it.partitions[partition(step)] |= dict.fromkeys(keys(step), int(step.args["version"]))
        if step.kind == "delete":
            for name in [partition(step)] if "partition_name" in step.args else it.partitions:
                it.remove(name, keys(step))
        if step.kind in ("flush", "do_bulk_insert"):
            it.built = False
            it.unsettle()
        if step.kind == "wait_for_index_building_complete":
            it.built = True
        if step.kind == "do_bulk_insert" and it.load and partition(step) in it.load.partitions:
            it.imported = set() if step.args["then_refresh"] else it.imported | set(keys(step))

    def serve(self, step: Step, it: Collection) -> None:
        named = set(step.args.get("partition_names", it.partitions))
        match step.kind, it.load:
            case "load", None:
                settled = it.built and not self.compaction
                whole = "partition_names" not in step.args
                it.load = Load(whole, named, placed(step), set(it.indexes), settled)
            case "load", Load() as load:
                load.whole |= "partition_names" not in step.args
                load.settled &= it.built
                load.partitions |= named
                load.indexed = set(it.indexes)
                if moves(step, load) or len(placed(step)) > len(load.groups):
                    load.displaced |= moves(step, load)
                    load.groups, load.settled = placed(step), False
            case "refresh", Load():
                it.imported = set()
            case "release" | "load_and_release", Load() as load:
                load.partitions -= named
                load.settled = False
                it.imported &= set(it.rows(load.partitions))
                it.load = load if load.partitions else None
            case "transfer_replica", Load() as load:
                for _ in range(step.args["num_replica"]):
                    load.groups.remove(step.args["source"])
                    load.groups.append(step.args["target"])
                load.displaced, load.settled = True, False
