"""What Quorate says of a Milvus, and the keys to hold that against."""

import base64
import json
import re
from typing import Any

from harness.checks import require
from harness.groups import Quorate
from harness.http_client import get
from harness.paths import ETCDCTL
from harness.processes import tool

ROOT_PATH = "tenants/blue"
META = f"{ROOT_PATH}/meta"
UNHEALTHY = 6
RECOVERING = "milvus_recovering"  # stays for up to a minute after a process is back
Row = dict[str, Any]


def same(what: str, ours: object, theirs: object) -> None:
    require(ours == theirs, f"{what}: Quorate says {ours}, but it is {theirs}")


def check_copied_sessions(group: Quorate) -> None:
    """Right after a restore or a take-over, while Milvus is stopped."""
    rows = Onlooker(group).rows("processes")
    # The query coordinator may be Quorate itself.
    states = {it["state"] for it in rows if it["role"] != "querycoord"}
    same("the states of the copied sessions", states, set())


class Onlooker:
    def __init__(self, group: Quorate) -> None:
        self.group = group

    def rows(self, *command: str) -> list[Row]:
        return list(json.loads(self.group.order("milvus", *command, "-o", "json")))

    def keys(self, prefix: str = "") -> dict[str, bytes]:
        flags = [f"--endpoints={self.group.endpoints}", "--write-out=json"]
        found = json.loads(tool(ETCDCTL, *flags, "get", "--prefix", prefix)).get("kvs", [])
        decode = base64.b64decode
        return {decode(it["key"]).decode(): decode(it.get("value", "")) for it in found}

    def sessions(self) -> list[Row]:
        found = self.keys(f"{META}/session/")
        return [json.loads(value) for key, value in found.items() if not key.endswith("/id")]

    def notes(self) -> list[str]:
        """Those of `health --milvus` about Milvus, whose exit code must agree with them."""
        done = self.group.ask("health", "--milvus", "-o", "json")
        findings = json.loads(done.stdout or "{}").get("findings", [])
        about_milvus = [it for it in findings if it["reason"].startswith("milvus_")]
        found = [f"{it['reason']}: {it['text']}; {it['remedy']}" for it in about_milvus]
        wanted, said = UNHEALTHY if found else 0, done.stdout + done.stderr
        require(done.returncode == wanted, f"`health --milvus` exited {done.returncode}: {said}")
        return found

    def troubles(self) -> list[str]:
        return [it for it in self.notes() if RECOVERING not in it]

    def names(self, *words: str) -> bool:
        return any(all(word in note for word in words) for note in self.troubles())

    def no_notes(self) -> None:
        notes = self.notes()
        require(not notes, "\n".join(notes))

    def page(self, member: int, path: str) -> str:
        return get(f"{self.group.url(member)}/{path}")

    def group_is_healthy(self) -> None:
        """Whatever happens to Milvus, nobody must restart its etcd for it."""
        self.group.order("health")
        self.group.order("status")
        gauges = set[float]()
        for member in self.group.numbers:
            self.page(member, "livez")
            self.page(member, "readyz")
            metrics = self.page(member, "metrics")
            gauges.update(map(float, re.findall(r"^quorate_healthy\S* (\S+)", metrics, re.M)))
        same("quorate_healthy", gauges, {1})
