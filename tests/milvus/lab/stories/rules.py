"""Which steps a Milvus takes. Every story that runs on its own coordinator tests these rules."""

from enum import Enum

from lab.stories.model import (
    DEFAULT_DATABASE,
    DEFAULT_GROUP,
    DEFAULT_PARTITION,
    VECTOR,
    Collection,
    Load,
    Model,
    keys,
    moves,
    partition,
    placed,
)
from lab.stories.steps import Step

LONGEST_NAME = 255
DESCRIBING = (
    "load_state",
    "loading_progress",
    "get_replicas",
    "get_query_segment_info",
    "describe_collection",
    "list_collections",
    "describe_resource_group",
    "list_resource_groups",
    "check_health",
)


class Verdict(Enum):
    TAKEN = "taken"
    REFUSED = "refused"
    OPEN = "open"  # changes nothing either way; Milvus' own coordinator says what is right
    UNFIT = "unfit"  # never done: it would wait for ever, or two right runs could part ways


def taken_if(condition: object) -> Verdict:
    return Verdict.TAKEN if condition else Verdict.REFUSED


def only_if(condition: object) -> Verdict:
    return Verdict.TAKEN if condition else Verdict.UNFIT


def valid(name: str) -> bool:
    return 0 < len(name) <= LONGEST_NAME


def verdict(model: Model, step: Step) -> Verdict:
    if step.kind in ("at_once", "kill_query_node", "kill_leader"):
        homeless = any(not model.fits(load.groups) for load in model.loads())
        if homeless and step.kind == "kill_query_node":
            return Verdict.UNFIT
        plain = (verdict(model, it) is Verdict.TAKEN and not beyond(model, it) for it in step.inner)
        return only_if(all(plain))
    if step.kind in DESCRIBING:
        return describing(model, step)
    if step.on == 0 or step.kind == "create_collection":
        return administering(model, step)
    it = model.collections.get(step.on)
    if it is None:
        return Verdict.REFUSED if step.kind in ("load", "release") else Verdict.UNFIT
    return defining(model, step, it) or writing(model, step, it) or serving(model, step, it)


def beyond(model: Model, step: Step) -> str:
    """The name in `differences.ALLOWED`, for a step that Milvus' own coordinator does not do."""
    if step.kind == "create_resource_group" and step.args["name"] in model.groups:
        return "group twice"
    it = model.collections.get(step.on)
    if step.kind != "load" or it is None or it.load is None:
        return ""
    if moves(step, it.load):
        return "other groups"
    if len(placed(step)) > len(it.load.groups):
        return "more replicas"
    if it.load.indexed != set(it.indexes):
        return "new scalar index"
    lacking = set(it.partitions) - it.load.partitions
    whole = "partition_names" not in step.args
    return "whole after all partitions" if whole and not it.load.whole and not lacking else ""


def describing(model: Model, step: Step) -> Verdict:
    if step.kind == "describe_resource_group":
        return taken_if(step.args["name"] in model.groups)
    it = model.collections.get(step.on)
    named = set(step.args.get("partition_names", []))
    loaded = it and it.load and named <= it.load.partitions
    return Verdict.TAKEN if loaded or step.on == 0 else Verdict.OPEN


def administering(model: Model, step: Step) -> Verdict:
    args, name = step.args, step.args.get("name", "")
    match step.kind:
        case "create_database":
            return taken_if(valid(name) and name not in model.databases)
        case "drop_database":
            if name not in model.databases:
                return Verdict.UNFIT
            return taken_if(name != DEFAULT_DATABASE and not model.names(name))
        case "create_collection":
            if args["database"] not in model.databases or name in model.names(args["database"]):
                return Verdict.UNFIT
            return taken_if(valid(name))
        case "create_resource_group":
            return taken_if(valid(name) and name != DEFAULT_GROUP and not model.groups.get(name))
        case "drop_resource_group":
            if name not in model.groups:
                return Verdict.OPEN
            used = any(name in load.groups for load in model.loads())
            return taken_if(name != DEFAULT_GROUP and not used and not model.groups[name])
    source, target = args["source"], args["target"]
    if source == target:
        return Verdict.UNFIT
    shared = any({source, target} <= set(load.groups) for load in model.loads())
    enough = 0 < args["num_node"] <= model.groups.get(source, 0)
    return only_if(not shared) if enough and target in model.groups else Verdict.REFUSED


def defining(model: Model, step: Step, it: Collection) -> Verdict | None:
    args = step.args
    alias = model.aliases.get((it.database, args.get("alias", "")))
    match step.kind:
        case "drop_collection":
            return Verdict.TAKEN
        case "rename_collection":
            database, name = args["new_db_name"], args["new_name"]
            strands = database != it.database and step.on in model.aliases.values()
            if database not in model.databases or name in model.names(database) or strands:
                return Verdict.UNFIT
            return taken_if(valid(name))
        case "create_alias":
            return only_if(args["alias"] not in model.names(it.database))
        case "alter_alias":
            return only_if(alias)
        case "drop_alias":
            return only_if(alias == step.on)
        case "create_partition":
            if partition(step) in it.partitions or (it.load and model.stuck(it.load)):
                return Verdict.UNFIT
            return taken_if(valid(partition(step)) and not it.keyed)
        case "drop_partition":
            if partition(step) not in it.partitions:
                return Verdict.UNFIT
            loaded = it.load and partition(step) in it.load.partitions
            return taken_if(not loaded and partition(step) != DEFAULT_PARTITION)
        case "create_index":
            return only_if(args["field_name"] not in it.indexes)
        case "drop_index":
            return taken_if(not it.load) if args["field_name"] in it.indexes else Verdict.UNFIT
        case "wait_for_index_building_complete":
            return only_if(it.indexes)
    return None


def writing(model: Model, step: Step, it: Collection) -> Verdict | None:
    if step.kind == "flush":
        return Verdict.TAKEN
    if step.kind == "compact":
        return only_if(model.compaction)
    if step.kind not in ("insert", "upsert", "delete", "do_bulk_insert"):
        return None
    if partition(step) not in it.partitions:
        return Verdict.UNFIT
    if step.args.get("then_refresh"):
        return only_if(it.load and not model.stuck(it.load))
    # An upsert replaces a row only within its partition.
    elsewhere = it.rows(set(it.partitions) - {partition(step)})
    return only_if(step.kind == "delete" or not any(key in elsewhere for key in keys(step)))


def serving(model: Model, step: Step, it: Collection) -> Verdict:
    named = step.args.get("partition_names")
    if named is not None and (it.keyed or not set(named) <= set(it.partitions)):
        return Verdict.REFUSED
    match step.kind:
        case "release":
            return Verdict.TAKEN
        case "load_and_release":
            return only_if(not it.load and loading(model, step, it) is Verdict.TAKEN)
        case "load":
            return loading(model, step, it)
        case "refresh":
            if it.load and (model.stuck(it.load) or not set(named or []) <= it.load.partitions):
                return Verdict.UNFIT
            return taken_if(it.load)
        case "transfer_replica":
            return transferring(model, step, it.load) if it.load else Verdict.REFUSED
    if it.load:
        return balancing(model, step, it.load)
    # A proxy in a process of its own asks again for 50 s before it passes this refusal on.
    return Verdict.REFUSED if model.nodes == 1 else Verdict.UNFIT


def loading(model: Model, step: Step, it: Collection) -> Verdict:
    groups, number = step.args.get("_resource_groups", []), step.args.get("replica_number", 1)
    possible = len(placed(step)) == number and model.fits(placed(step))
    if VECTOR not in it.indexes or (it.load and not len(it.load.groups) <= number <= model.nodes):
        return Verdict.REFUSED
    if len(groups) > 1 and DEFAULT_GROUP in groups:
        return Verdict.UNFIT if possible else Verdict.REFUSED
    if (load := it.load) is None:
        return taken_if(possible)
    if moves(step, load):
        return only_if(number == 1) if possible else Verdict.REFUSED
    if len(placed(step)) != number:
        return Verdict.UNFIT
    if number > len(load.groups):
        one_group = len({*load.groups, *placed(step)}) == 1
        return only_if(one_group and model.fits(placed(step)) and not load.displaced)
    lacking = set(step.args.get("partition_names", it.partitions)) - load.partitions
    return only_if(not model.stuck(load) or not (lacking or beyond(model, step)))


def transferring(model: Model, step: Step, load: Load) -> Verdict:
    source, target, number = (step.args[name] for name in ("source", "target", "num_replica"))
    room = model.fits([target] * (number + load.groups.count(target)))
    if not 0 < number <= load.groups.count(source) or source == target or not room:
        return Verdict.REFUSED
    if target in load.groups or (DEFAULT_GROUP in (source, target) and number != len(load.groups)):
        return Verdict.UNFIT
    # Two replicas could meet on a node that one of them still uses.
    return only_if(len(load.groups) == 1 or not load.displaced)


def balancing(model: Model, step: Step, load: Load) -> Verdict:
    if load.displaced:
        return Verdict.UNFIT
    if "absent" in step.args.values():
        return Verdict.REFUSED
    alone = len(load.groups) == 1 and model.groups[load.groups[0]] > 1
    return only_if(alone and load.settled)
