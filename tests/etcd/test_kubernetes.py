"""An unchanged Kubernetes API server. It streams a list only if it trusts the store's progress."""

import argparse
import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from harness.checks import Failed
from harness.groups import Group
from harness.kubernetes import ApiServer, expect
from harness.processes import Processes
from stores import on_each
from wire import Connection, prefix

NAMESPACES = "/api/v1/namespaces"
MAPS = f"{NAMESPACES}/lab/configmaps"
STREAMED = "watch=1&sendInitialEvents=true&allowWatchBookmarks=true"
NAMES = [f"map-{number:03}" for number in range(200)]


def streamed(server: ApiServer) -> Iterator[tuple[str, str]]:
    """Type and name of each event; of bookmarks only the one that ends the list."""
    query = f"{STREAMED}&resourceVersionMatch=NotOlderThan&timeoutSeconds=25"
    for event in map(json.loads, server.open("GET", f"{MAPS}?{query}")):
        if event.get("type", "ERROR") == "ERROR":
            raise Failed(f"the streamed list: {event}")
        about = event["object"]["metadata"]
        if "name" in about or "k8s.io/initial-events-end" in about.get("annotations", {}):
            yield event["type"], about.get("name", "")
    raise Failed("the streamed list ended early")


def lists(group: Group) -> dict[str, object]:
    server = ApiServer(group)
    server.create(NAMESPACES, "lab")
    made = [server.create(MAPS, name) for name in NAMES]
    with closing(Connection(group.endpoint(1))) as connection:
        stored = connection.call("Range", **prefix(b"/registry/configmaps/lab/")).count
    expect("keys in the store", stored, len(NAMES))
    # The store is now ahead of the last config map, and only progress tells the server's cache.
    server.create(NAMESPACES, "other")
    events = streamed(server)
    listed = sorted(iter(events.__next__, ("BOOKMARK", "")))
    expect("the streamed list", listed, [("ADDED", name) for name in NAMES])

    pages = [server.ask("GET", f"{MAPS}?limit=30")]
    for value, status in (("new", 200), ("stale", 409)):
        server.ask("PUT", f"{MAPS}/{NAMES[0]}", made[0] | {"data": {"key": value}}, status)
    server.ask("DELETE", f"{MAPS}/{NAMES[-1]}")
    changes = [next(events), next(events)]
    expect("after the list", changes, [("MODIFIED", NAMES[0]), ("DELETED", NAMES[-1])])
    while token := pages[-1]["metadata"].get("continue"):
        pages.append(server.ask("GET", f"{MAPS}?limit=30&continue={token}"))
    paged = [item["metadata"]["name"] for page in pages for item in page["items"]]
    expect("a list in pages, begun before the delete", paged, NAMES)
    version = server.ask("GET", "/version")["gitVersion"]
    server.process.kill()
    return {"API server": version, "streamed": len(listed), "pages": len(pages)}


def test_an_api_server_streams_a_list(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found |= on_each(options.only, processes, work, lists)
