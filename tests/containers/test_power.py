"""The leader's node loses power under two Milvus, of which one has the remedy of deploy/milvus."""

import json
import os
import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from datetime import datetime
from itertools import pairwise
from typing import NamedTuple

import pytest
import yaml

import images
from cluster import Cluster, Tree
from harness.checks import Failed
from harness.paths import ROOT
from harness.waiting import wait_for
from manual import commands
from milvus import Milvus
from nodes import Node
from release import Release

FILES, STUCK = ROOT / "deploy/milvus", "milvus_connection_stuck"
# Three times as long as Milvus' sessions last.
WATCHED_SECONDS = 90
# Kubernetes would wait five minutes before it deletes the pods of a node that is away.
SOONER = {
    "key": "node.kubernetes.io/unreachable",
    "operator": "Exists",
    "effect": "NoExecute",
    "tolerationSeconds": 10,
}


def values() -> Tree:
    """Those for Milvus' chart, with the remedy uncommented."""
    text = (FILES / "helm-values.yaml").read_text()
    return dict(yaml.safe_load(re.sub(r"^# (securityContext:|  )", r"\1", text, flags=re.M)))


def variables(settings: Tree, prefix: str = "") -> Iterator[Tree]:
    """The wheel's Milvus reads no file but its own."""
    for key, value in settings.items():
        if isinstance(value, dict):
            yield from variables(value, f"{prefix}{key}_")
        else:
            yield {"name": f"{prefix}{key}".upper(), "value": str(value)}


@pytest.fixture(scope="module")
def spare(cluster: Cluster) -> Node:
    """The only node that has Milvus' image, and whose kubelet allows the remedy."""
    node = cluster.add_node(images.milvus(cluster.folder), unsafe_sysctls=["net.ipv4.tcp_retries2"])
    cluster.until_ready(node)
    return node


def create_pod(release: Release, name: str, node: str, **spec: object) -> None:
    privileged = "pod-security.kubernetes.io/enforce=privileged"
    release.run(f"kubectl label namespace NAMESPACE --overwrite {privileged}")
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}}
    release.run("kubectl create -f -", json.dumps(pod | {"spec": {"nodeName": node, **spec}}))


class Outcome(NamedTuple):
    serves: bool  # inserts and searches, at the end
    takes_collections: bool
    sessions_lost: int
    restarts: int
    longest_pause: int

    @property
    def has_lived(self) -> bool:
        return self.serves and not self.sessions_lost and not self.restarts


class Pod:
    """A Milvus, as its chart would run it. The name is also the root of its keys."""

    def __init__(self, release: Release, name: str, node: Node, context: Tree, asked: int) -> None:
        self.release, self.name, self.node, self.context = release, name, node, context
        self.asked, self.milvus = asked, Milvus("")
        self.start()
        self.milvus.fill("rows")
        self.first_sessions = self.sessions()
        assert len(self.first_sessions) == 8

    def start(self) -> None:
        given = values()
        settings = yaml.safe_load(given["extraConfigFiles"]["quorate.yaml"])
        settings["etcd"] |= {"endpoints": ",".join(given["externalEtcd"]["endpoints"])}
        settings["etcd"] |= {"rootPath": self.name, "use": {"embed": False}}
        folder = {"path": str(self.release.folder / self.name), "type": "DirectoryOrCreate"}
        data = {"name": "data", "mountPath": "/var/lib/milvus"}
        container = {
            "name": "standalone",
            "image": images.MILVUS,
            "args": ["milvus", "run", "standalone"],
            "env": list(variables(settings)),
            "volumeMounts": [given["volumeMounts"][0], data],
        }
        volumes = [*given["volumes"], {"name": "data", "hostPath": folder}]
        spec = {"containers": [container], "volumes": volumes, "securityContext": self.context}
        create_pod(self.release, self.name, self.node.name, **spec)
        self.release.run(f"kubectl wait --for=condition=Ready --timeout=2m pod/{self.name}")
        self.milvus.address = self.status()["podIP"]
        self.milvus.until_healthy()

    def status(self) -> Tree:
        return dict(self.release.get(f"pod/{self.name}")["status"])

    def sessions(self) -> set[tuple[str, int]]:
        listed = self.release.ask(self.asked, f"milvus processes --root {self.name}/meta")
        running = (it for it in json.loads(listed) if not it["ended_at_ms"])
        return {(it["role"], it["started_at_ms"]) for it in running}

    def takes_collections(self) -> bool:
        """Inserts and searches hardly need the group, but for this every coordinator writes."""
        try:
            # A client takes its three connections in turn.
            for name in ("first", "second", "third"):
                self.milvus.fill(name)
        except Failed as error:
            print(f"{self.name}: {error}")
            return False
        return True

    def use(self) -> Outcome:
        began, served = time.monotonic(), [0.0]
        while time.monotonic() < began + WATCHED_SECONDS:
            try:
                self.milvus.insert_and_find("rows", 10)
                served.append(time.monotonic() - began)
            except Failed as error:
                print(f"{self.name} after {time.monotonic() - began:.0f} s: {error}"[:200])
            time.sleep(1)
        pause = max(later - earlier for earlier, later in pairwise([*served, WATCHED_SECONDS]))
        serves = served[-1] > WATCHED_SECONDS - 15
        return Outcome(
            serves,
            serves and self.takes_collections(),
            len(self.first_sessions - self.sessions()),
            self.status()["containerStatuses"][0]["restartCount"],
            round(pause),
        )


def move_the_member(release: Release, member: int) -> None:
    def is_overdue() -> bool:
        due = release.get(f"pod/quorate-{member}")["metadata"].get("deletionTimestamp")
        return bool(due and datetime.fromisoformat(due).timestamp() < time.time())

    wait_for("a pod that stays Terminating", 180, is_overdue, every=1)
    (force,) = commands("A node loses power")
    release.run(force.replace("quorate-N", f"quorate-{member}"))
    release.until_started(member)
    release.run(f"kubectl wait --for=condition=Ready --timeout=2m pod/quorate-{member}")


def test_milvus_outlives_the_node_of_the_leader(release: Release, spare: Node, cut: int) -> None:
    release.run(f"kubectl cordon {spare.name}")
    release.install(f"--set-json 'tolerations={json.dumps([SOONER])}'")
    release.run(f"kubectl uncordon {spare.name}")
    # Milvus' clients may favour one of their endpoints.
    leader, asked = (cut - 1) % 3 + 1, cut % 3 + 1
    release.run(f"kubectl exec quorate-1 -- quorate member transfer-leader --to {leader}")
    remedied = Pod(release, "remedied", spare, values()["securityContext"], asked)
    release.run(f"{commands('Install')[1]} --another")
    plain = Pod(release, "plain", spare, {}, asked)
    assert [it["member"] for it in release.members() if it["state"] == "leader"] == [leader]

    node = release.cluster.nodes[release.pods()[f"quorate-{leader}"]["spec"]["nodeName"]]
    node.power_off()
    try:
        began, seen = time.monotonic(), set[str]()
        with ThreadPoolExecutor() as clients:
            runs = {it.name: clients.submit(it.use) for it in (remedied, plain)}
            while wait(runs.values(), timeout=5).not_done:
                seen |= (reasons := release.findings(asked).keys())
                print(f"HEALTH after {time.monotonic() - began:.0f} s: {sorted(reasons)}")
        release.run(f"kubectl exec quorate-{asked} -- quorate health")
        last, outcomes = release.findings(asked), [it.result() for it in runs.values()]
        for name, outcome in zip(runs, outcomes, strict=True):
            print(f"CUT {cut}, {name}: lived {outcome.has_lived}, {outcome}, {os.getloadavg()}")
        assert outcomes[0].has_lived and outcomes[0].takes_collections
        remedied.milvus.assert_whole()

        move_the_member(release, leader)
        release.run("kubectl delete pod plain")
        plain.start()
        plain.milvus.fill("restarted")
        assert plain.milvus.missing("rows") == 0
        assert STUCK not in release.findings(asked)

        if outcomes[1].has_lived:
            assert last.keys().isdisjoint({STUCK, "milvus_process_down"})
        else:
            # Once the kubelet has restarted it, there is nothing left to advise.
            assert STUCK in (seen | last.keys() if outcomes[1].serves else last)
    finally:
        node.power_on()
        release.cluster.until_ready(node)


def test_a_usual_kubelet_refuses_the_values_but_runs_the_init_container(release: Release) -> None:
    """The Operator's pods get no sysctls, and those of Milvus' chart get no init container."""
    context = values()["securityContext"]
    wanted = {it["name"]: it["value"] for it in context["sysctls"]}
    reader = {"name": "reader", "image": images.PAUSE, "command": ["sysctl", *wanted]}
    spec: Tree = {"containers": [reader], "restartPolicy": "Never"}
    create_pod(release, "chart", "node1", securityContext=context, **spec)
    release.run("kubectl wait --for=jsonpath={.status.reason}=SysctlForbidden pod/chart")

    components = yaml.safe_load((FILES / "operator.yaml").read_text())["spec"]["components"]
    (first,) = components["standalone"]["initContainers"]
    # The image of the sandbox is a BusyBox too.
    create_pod(
        release, "operator", "node1", initContainers=[first | {"image": images.PAUSE}], **spec
    )
    release.run("kubectl wait --for=jsonpath={.status.phase}=Succeeded --timeout=2m pod/operator")
    assert (
        dict(re.findall(r"(\S+) = (\d+)", release.run("kubectl logs operator -c reader"))) == wanted
    )
