"""Compares what two coordinators answered to the same story."""

from collections.abc import Iterator

from lab.stories.steps import Json

# Loads that we carry out, and Milvus' own coordinator does not (`rules.beyond` finds them). On its
# side the collection is then released and loaded as it is on ours, so that later steps compare.
ALLOWED = {
    "more replicas": "it refuses to raise the number of a loaded collection; we always could",
    "new scalar index": "it refuses every load once a loaded collection has got another index",
    "whole after all partitions": "it reports success, yet leaves out partitions created later",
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
