"""Compares what two coordinators answered to the same story."""

from collections.abc import Iterator

from lab.stories.steps import Json

NOT_LOADED, UNKNOWN = 101, 65535
TOO_LATE = "DEADLINE_EXCEEDED"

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
        # A read that Milvus' own side has not answered in time has no code to compare with.
        late = {read for read, it in other.get("refused reads", {}).items() if it == TOO_LATE}
        for part in ("code", "answer", "refused reads"):
            if compared(one, part, late) != compared(other, part, late):
                found, wanted = (shown(record, part) for record in (one, other))
                yield {
                    "step": one["step"],
                    "what": f"{one['kind']}: other {part}",
                    "text": f"{one['call']}: {found}; Milvus' own coordinator: {wanted}",
                    "compared": True,
                }
                break


def compared(record: Json, part: str, late: set[str]) -> object:
    """While the proxy remembers the leaders of a released collection, it is the node that refuses
    a read, and the code of `not loaded` gets lost."""
    if part != "refused reads":
        return record.get(part)
    codes = {read: NOT_LOADED if it == UNKNOWN else it for read, it in record.get(part, {}).items()}
    return {read: None if read in late else it for read, it in codes.items()}


def shown(record: Json, part: str) -> str:
    if part != "code":
        return str(record.get(part))
    return f"code {record['code']} ({record['text']})" if "code" in record else "taken"
