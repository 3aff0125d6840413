"""Does a step with pymilvus, and writes it down as a user would."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from pymilvus import BulkInsertState, MilvusException

from harness.waiting import wait_for
from lab.stories import rows
from lab.stories.client import TIMEOUT, Client, Handler
from lab.stories.describe import describe
from lab.stories.model import DEFAULT_DATABASE, VECTOR, Collection, Model, keys
from lab.stories.rules import DESCRIBING
from lab.stories.steps import Step

ABSENT = 987_654  # the id of no node and no segment


def text(model: Model, step: Step) -> str:
    parts = [text(model, each) for each in step.inner]
    for name, value in step.args.items():
        if name != "through":
            parts.append(f"keys=range{tuple(value)}" if name == "keys" else f"{name}={value!r}")
    line = f"{step.kind}({', '.join(parts)})"
    if step.on and step.kind != "create_collection":
        database, name = model.address(step)
        line = f"{name}.{line}" if database == DEFAULT_DATABASE else f"{database}.{name}.{line}"
    return brief(line)


def brief(line: str) -> str:
    """Long names are one letter many times."""
    return re.sub(r"([a-z])\1{99,}", lambda it: f"{it.group(1)}×{len(it.group())}", line)


class Calls:
    """Reads the model, which is changed only after a step."""

    def __init__(self, client: Client, model: Model, files: Path) -> None:
        self.client, self.model, self.files = client, model, files

    def do(self, step: Step) -> object:
        """The answer of a describing call, else nothing."""
        database, name = self.model.address(step)
        handler = self.client[database]
        if step.kind in DESCRIBING:
            return describe(handler, self.model, step)
        if step.kind == "at_once":
            for each in step.inner:  # connecting is not safe in threads
                self.client[self.model.address(each)[0]]
            with ThreadPoolExecutor(len(step.inner)) as pool:
                list(pool.map(self.do, step.inner))
        elif step.on == 0 or step.kind == "create_collection":
            self.administer(handler, step)
        elif step.kind in ("load", "refresh", "release", "load_and_release"):
            serve(handler, name, step)
        elif step.kind == "load_balance":
            balance(handler, name, step)
        elif step.kind in ("insert", "upsert", "delete", "flush", "compact", "do_bulk_insert"):
            self.write(handler, name, step, self.model.collections[step.on])
        else:
            self.define(handler, name, step)
        return None

    def administer(self, handler: Handler, step: Step) -> None:
        args = step.args
        if step.kind != "create_collection":
            getattr(handler, step.kind)(*args.values(), timeout=TIMEOUT)
            return
        more = {"num_partitions": rows.SHELVES} if args["keyed"] else {}
        schema = rows.schema(args["keyed"], args["binary"])
        self.client[args["database"]].create_collection(
            args["name"], schema, shards_num=args["shards_num"], timeout=TIMEOUT, **more
        )

    def define(self, handler: Handler, name: str, step: Step) -> None:
        args = step.args
        match step.kind:
            case "rename_collection":
                handler.rename_collections(name, *args.values(), timeout=TIMEOUT)
            case "drop_alias":
                handler.drop_alias(args["alias"], timeout=TIMEOUT)
            case "create_index":
                field = args["field_name"]
                index = {key: value for key, value in args.items() if key != "field_name"}
                handler.create_index(name, field, index, index_name=f"on_{field}", timeout=TIMEOUT)
            case "drop_index":
                field = args["field_name"]
                handler.drop_index(name, field, f"on_{field}", timeout=TIMEOUT)
            case "wait_for_index_building_complete":
                for field in self.model.collections[step.on].indexes:
                    built, why = handler.wait_for_creating_index(
                        name, f"on_{field}", timeout=TIMEOUT
                    )
                    if not built:
                        raise MilvusException(message=why)
            case "transfer_replica":
                groups = args["source"], args["target"]
                handler.transfer_replica(*groups, name, args["num_replica"], timeout=TIMEOUT)
            case _:
                getattr(handler, step.kind)(name, *args.values(), timeout=TIMEOUT)

    def write(self, handler: Handler, name: str, step: Step, it: Collection) -> None:
        where = step.args.get("partition_name")
        match step.kind:
            case "insert" | "upsert":
                made = rows.rows(keys(step), step.args["version"], it.binary)
                getattr(handler, f"{step.kind}_rows")(name, made, where, timeout=TIMEOUT)
            case "delete":
                handler.delete(name, f"id in {list(keys(step))}", where, timeout=TIMEOUT)
            case "flush":
                handler.flush([name], timeout=TIMEOUT)
            case "compact":  # goes on beside the next steps
                handler.compact(name, timeout=TIMEOUT)
            case _:
                self.bulk_insert(handler, name, step, it)

    def bulk_insert(self, handler: Handler, name: str, step: Step, it: Collection) -> None:
        made = rows.rows(keys(step), step.args["version"], it.binary)
        file = self.files / f"import-{step.args['version']}.json"
        file.write_text(json.dumps({"rows": [row | {VECTOR: list(row[VECTOR])} for row in made]}))
        imported(handler, name, step.args.get("partition_name", ""), [file])
        if step.args["then_refresh"]:
            handler.load_collection(name, _refresh=True, timeout=TIMEOUT)


def imported(handler: Handler, name: str, partition_name: str, files: list[Path]) -> None:
    """Returns when the import is completed."""
    task = handler.do_bulk_insert(name, partition_name, list(map(str, files)), timeout=TIMEOUT)

    def completed() -> bool:
        state = handler.get_bulk_insert_state(task, timeout=TIMEOUT)
        if state.state in (BulkInsertState.ImportFailed, BulkInsertState.ImportFailedAndCleaned):
            raise MilvusException(message=state.failed_reason)
        return bool(state.state == BulkInsertState.ImportCompleted)

    wait_for("an import", TIMEOUT, completed)


def serve(handler: Handler, name: str, step: Step) -> None:
    named = step.args.get("partition_names")
    how = {
        key: step.args[key] for key in ("replica_number", "_resource_groups") if key in step.args
    }
    if step.kind == "load_and_release":
        handler.load_collection(name, _async=True, timeout=TIMEOUT, **how)
        time.sleep(step.args["after_ms"] / 1000)
    if step.kind in ("release", "load_and_release"):
        if named is None:
            handler.release_collection(name, timeout=TIMEOUT)
        else:
            handler.release_partitions(name, named, timeout=TIMEOUT)
        return
    refresh = step.kind == "refresh"
    if named is None:
        handler.load_collection(name, _refresh=refresh, timeout=TIMEOUT, **how)
    else:  # its own wait has no timeout
        handler.load_partitions(name, named, _refresh=refresh, sync=False, timeout=TIMEOUT, **how)
        handler.wait_for_loading_partitions(name, named, timeout=TIMEOUT, is_refresh=refresh)


def holders(handler: Handler, name: str) -> dict[int, list[int]]:
    """The nodes of each sealed segment."""
    found = handler.get_query_segment_info(name, timeout=TIMEOUT)
    return {segment.segmentID: sorted(segment.nodeIds) for segment in found}


def balance(handler: Handler, name: str, step: Step) -> None:
    """The step names roles, since ids differ from run to run."""
    try:
        nodes = sorted(handler.get_replicas(name, timeout=TIMEOUT).groups[0].group_nodes)
        before = holders(handler, name)
    except MilvusException:  # the answer to the call itself is what this step is about
        nodes, before = [ABSENT], {}
    source = next((it[0] for it in before.values() if it[0] in nodes), nodes[0])
    held = [segment for segment, where in before.items() if source in where]
    others = [node for node in nodes if node != source]
    targets = {"another": others[:1], "others": others, "any": [], "absent": [ABSENT]}
    segments = {"one": held[:1], "all": [], "absent": [ABSENT]}[step.args["segments"]]
    to = targets[step.args["to"]]
    source = ABSENT if step.args["source"] == "absent" else source
    handler.load_balance(name, source, to, segments, timeout=TIMEOUT)

    def moved() -> bool:
        now = holders(handler, name)
        return all(set(now.get(segment, [ABSENT])) <= set(to) for segment in segments or held)

    if to and "absent" not in step.args.values():
        wait_for("the segments to be on the nodes that load_balance named", 20, moved)
