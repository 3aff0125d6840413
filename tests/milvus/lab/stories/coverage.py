"""Counts what stories did. Many stories that never provoke something prove nothing about it."""

from collections import Counter

from lab.stories.draw import BINARY_INDEXES, FLOAT_INDEXES, SCALAR_INDEXES
from lab.stories.rules import DESCRIBING
from lab.stories.steps import Json, Story

MANY_STEPS, MANY_STEPS_WITH_KILLS = 2000, 300
BOTH_WAYS = """load release refresh create_partition drop_partition drop_index transfer_node
    transfer_replica create_resource_group drop_resource_group describe_resource_group
    get_replicas loading_progress"""
TAKEN = """create_database drop_database create_collection drop_collection rename_collection
    create_alias alter_alias drop_alias insert upsert delete flush do_bulk_insert create_index
    at_once load_and_release"""


def outcomes(records: list[Json]) -> Counter[str]:
    return Counter(f"{it['kind']} {'refused' if 'code' in it else 'taken'}" for it in records)


def tally(records: list[Json]) -> Json:
    counts = outcomes(records)
    kinds = sorted({record["kind"] for record in records})
    return {
        "steps": len(records),
        "reads": sum(record["reads"] for record in records),
        "reads during steps": sum(record.get("reads meanwhile", 0) for record in records),
        "steps with deleted rows back after a compaction": sum(
            "deleted rows back" in record for record in records
        ),
        "taken, refused": {
            it: f"{counts[f'{it} taken']}, {counts[f'{it} refused']}" for it in kinds
        },
    }


def lacking(stories: list[Story], records: list[Json]) -> list[str]:
    wanted = list[str]()
    if len(records) >= MANY_STEPS_WITH_KILLS and stories[0].kills:
        wanted += ["kill_query_node taken", "kill_leader taken"]
    if len(records) >= MANY_STEPS:
        wanted += [f"{kind} taken" for kind in (*TAKEN.split(), *BOTH_WAYS.split(), *DESCRIBING)]
        wanted += [f"{kind} refused" for kind in (*BOTH_WAYS.split(), "load_balance")]
        wanted += [*FLOAT_INDEXES, *BINARY_INDEXES, *SCALAR_INDEXES.values()]
        wanted += ["compact taken"] * any(story.compaction for story in stories)
        movable = any(story.nodes > 1 and not story.compaction for story in stories)
        wanted += ["load_balance taken"] * movable
    indexes = {step.args.get("index_type") for story in stories for step in story.steps}
    return [it for it in dict.fromkeys(wanted) if it not in outcomes(records) and it not in indexes]
