"""Compares what two coordinators answered to the same story."""

from collections.abc import Iterator

from lab.stories.steps import Json

# What Milvus' own coordinator does, where ours rightly does what was asked. `rules.beyond` finds
# these steps. After such a load, its side is released and loaded as ours is, so that later steps
# still compare.
ALLOWED = {
    "more replicas": "refuses to raise the number of replicas of a loaded collection",
    "other groups": "refuses to move the replicas of a loaded collection by a load",
    "new scalar index": "refuses every load once a loaded collection has got another index",
    "whole after all partitions": "reports success, yet leaves out partitions created later",
    "group twice": "refuses to create an empty group again, so the call cannot be repeated",
    # Never drawn: its side could not be brought to the same state.
    "default among groups": "refuses replicas of a collection in the default group and another",
    "shared collection": "refuses transfers between groups that have replicas of one collection",
}


def differences(ours: list[Json], own: list[Json]) -> Iterator[Json]:
    """Texts of refusals may differ; their codes and all described fields may not."""
    for one, other in zip(ours, own, strict=False):
        if other.get("beyond") in ALLOWED:
            continue
        for part in ("code", "answer", "refused reads"):
            if one.get(part) != other.get(part):
                found, wanted = (shown(record, part) for record in (one, other))
                yield {
                    "step": one["step"],
                    "what": f"{one['kind']}: other {part}",
                    "text": f"{one['call']}: {found}; Milvus' own coordinator: {wanted}",
                    "compared": True,
                }
                break


def shown(record: Json, part: str) -> str:
    if part != "code":
        return str(record.get(part))
    return f"code {record['code']} ({record['text']})" if "code" in record else "taken"
