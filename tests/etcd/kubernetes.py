"""An unchanged Kubernetes API server. It streams a list only if it trusts the store's progress."""

import argparse
import json
import secrets
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPResponse, HTTPSConnection
from pathlib import Path

from lab.groups import TOOLS, Command, Group
from lab.processes import Failed, Processes, wait_for
from stores import on_each
from wire import Connection, Fields, prefix

NAMESPACES = "/api/v1/namespaces"
MAPS = f"{NAMESPACES}/lab/configmaps"
STREAMED = "watch=1&sendInitialEvents=true&allowWatchBookmarks=true"
NAMES = [f"map-{number:03}" for number in range(200)]


class ApiServer:
    def __init__(self, group: Group) -> None:
        self.token = secrets.token_hex()
        key, certificate, tokens = (group.data / it for it in ("key.pem", "cert.pem", "tokens"))
        tokens.write_text(f"{self.token},lab,1,system:masters\n")
        make = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=lab"
        files: Command = ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key]
        subprocess.run(
            [*make.split(), *files, "-out", certificate], capture_output=True, check=True
        )
        self.context = ssl.create_default_context(cafile=certificate)
        command: Command = [
            TOOLS / "kubernetes/usr/bin/kube-apiserver",
            "--etcd-servers=" + ",".join(f"http://{it}" for it in group.endpoints.split(",")),
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",  # it would refuse a loopback address
            "--service-cluster-ip-range=10.0.0.0/24",
            "--service-account-issuer=lab",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            f"--tls-cert-file={certificate}",
            f"--tls-private-key-file={key}",
            f"--token-auth-file={tokens}",
        ]
        self.process = group.processes.start(f"{group.data.name}-apiserver", command)
        wait_for("the API server to be ready", 120, self.is_ready)

    def is_ready(self) -> bool:
        self.process.check()
        try:
            with self.open("GET", "/readyz") as answer:
                return answer.status == 200
        except OSError:
            return False

    def open(self, method: str, path: str, body: Fields | None = None) -> HTTPResponse:
        connection = HTTPSConnection("127.0.0.1", 6443, timeout=30, context=self.context)
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        connection.request(method, path, json.dumps(body) if body else None, headers)
        return connection.getresponse()

    def ask(self, method: str, path: str, body: Fields | None = None, status: int = 200) -> Fields:
        with self.open(method, path, body) as answer:
            said: Fields = json.load(answer)
        expect(f"{method} {path}: {said.get('message')}", answer.status, status)
        return said

    def create(self, path: str, name: str) -> Fields:
        return self.ask("POST", path, {"metadata": {"name": name}}, 201)

    def streamed(self) -> Iterator[tuple[str, str]]:
        """Type and name of each event; of bookmarks only the one that ends the list."""
        query = f"{STREAMED}&resourceVersionMatch=NotOlderThan&timeoutSeconds=25"
        for event in map(json.loads, self.open("GET", f"{MAPS}?{query}")):
            if event.get("type", "ERROR") == "ERROR":
                raise Failed(f"the streamed list: {event}")
            about = event["object"]["metadata"]
            if "name" in about or "k8s.io/initial-events-end" in about.get("annotations", {}):
                yield event["type"], about.get("name", "")
        raise Failed("the streamed list ended early")


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise Failed(f"{what}: {found}, expected {expected}")


def lists(group: Group) -> dict[str, object]:
    server = ApiServer(group)
    server.create(NAMESPACES, "lab")
    made = [server.create(MAPS, name) for name in NAMES]
    with closing(Connection(group.endpoint(1))) as connection:
        stored = connection.call("Range", **prefix(b"/registry/configmaps/lab/")).count
    expect("keys in the store", stored, len(NAMES))
    # The store is now ahead of the last config map, and only progress tells the server's cache.
    server.create(NAMESPACES, "other")
    events = server.streamed()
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


def run(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    found |= on_each(options.only, processes, data, lists)
