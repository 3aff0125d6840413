"""The release `quorate` in a namespace of its own, and the shell of the person who runs it."""

import json
import re
from pathlib import Path

from cluster import Cluster, Tree
from harness.paths import ROOT
from harness.waiting import wait_for
from images import NEW, REGISTRY
from manual import commands
from programs import ENVIRONMENT
from shell import Shell

UPGRADE = "helm upgrade quorate deploy/chart --reuse-values"


def confirmed(command: str, plan: str) -> str:
    """With the code that the preview has printed."""
    return command.replace("CODE", "".join(re.findall(r"has the code ([\w-]+)", plan)[:1]))


class Release(Shell):
    def __init__(self, cluster: Cluster, namespace: str, folder: Path, binary: Path) -> None:
        self.cluster, self.namespace = cluster, namespace
        (folder / "deploy").symlink_to(ROOT / "deploy")
        (folder / "bin").mkdir()
        (folder / "bin/quorate").symlink_to(binary)
        access = cluster.kubeconfig(folder / "kubeconfig", namespace)
        env = ENVIRONMENT | {"HOME": str(folder), "KUBECONFIG": str(access)}
        env["PATH"] = f"{folder}/bin:{ENVIRONMENT['PATH']}"
        words = {"REGISTRY/quorate:TAG": NEW, "REGISTRY": REGISTRY, "NAMESPACE": namespace}
        super().__init__("kubernetes", folder, env, words)
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        metadata = {"name": namespace, "labels": labels}
        cluster.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        cluster.add_volumes(12)

    def install(self, flags: str = "") -> None:
        install, consent = commands("Install")
        self.run(f"{install} {flags}")
        self.run(consent)

    def printed(self, text: str) -> list[str]:
        """The commands in a message."""
        return [it.replace("CHART", "deploy/chart") for it in re.findall(r"`(.*?)`", text)]

    def claims(self) -> set[str]:
        return {it["metadata"]["uid"] for it in self.named("pvc").values()}

    def images(self) -> set[str]:
        return {pod["spec"]["containers"][0]["image"] for pod in self.pods().values()}

    def arguments(self) -> set[str]:
        """The last one of each member."""
        return {pod["spec"]["containers"][0]["args"][-1] for pod in self.pods().values()}

    def newest_log(self, job: str) -> str:
        jobs = [it["metadata"] for name, it in self.named("jobs").items() if f"-{job}-" in name]
        newest = max(jobs, key=lambda it: str(it["creationTimestamp"]))
        return self.run(f"kubectl logs job/{newest['name']}")

    def uninstall(self) -> None:
        self.run("helm uninstall quorate")
        wait_for("the members to end", 120, lambda: not self.pods(), every=1)

    def ask(self, member: int, command: str) -> str:
        """The JSON that the command prints in that member's pod, whatever its verdict."""
        done = self.attempt(f"kubectl exec quorate-{member} -- quorate {command} -o json")
        assert done.stdout, done.stderr
        return done.stdout

    def findings(self, member: int) -> dict[str, Tree]:
        return {it["reason"]: it for it in json.loads(self.ask(member, "health"))["findings"]}

    def members(self) -> list[Tree]:
        return list(json.loads(self.ask(1, "member list")))

    def voters(self) -> list[int]:
        return [it["member"] for it in self.members() if it["voter"]]

    def get(self, what: str) -> Tree:
        """Empty if there is no such object."""
        done = self.attempt(f"kubectl get {what} --ignore-not-found -o json")
        assert done.returncode == 0, done.stderr
        return dict(json.loads(done.stdout or "{}"))

    def named(self, what: str) -> dict[str, Tree]:
        return {it["metadata"]["name"]: it for it in self.get(what).get("items", [])}

    def pods(self) -> dict[str, Tree]:
        return self.named("pods -l app.kubernetes.io/name=quorate")

    def uids(self) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    def until_started(self, *members: int) -> None:
        def have_started() -> bool:
            pods = self.pods()
            states = (pods.get(f"quorate-{it}", {}).get("status", {}) for it in members)
            return all(it.get("containerStatuses", [{}])[0].get("started") for it in states)

        wait_for(f"pods {members} to start", 180, have_started, every=1)

    def evict(self, *members: int) -> None:
        """kubectl itself waits for ever if a pod is replaced just before it begins to watch it."""
        names, pods = [f"quorate-{it}" for it in members], self.pods()
        old = {pods[name]["metadata"]["uid"] for name in names}
        self.run(f"kubectl delete pod {' '.join(names)} --wait=false")
        wait_for(f"pods {members} to end", 120, lambda: not old & self.uids(), every=1)

    def lose_volumes(self, *members: int) -> None:
        claims = " ".join(f"data-quorate-{it}" for it in members)
        self.run(f"kubectl delete pvc {claims} --wait=false")
        self.evict(*members)
        self.until_started(*members)

    def run_now(self, cronjob: str) -> str:
        """What its job prints. The job is deleted, because its pod would hold on to a claim."""
        self.run(f"kubectl create job now --from=cronjob/{cronjob}")
        self.run("kubectl wait --for=condition=complete --timeout=2m job/now")
        said = self.run("kubectl logs job/now")
        self.run("kubectl delete job now --cascade=foreground")
        return said

    def describe(self) -> None:
        """For a test that has failed."""
        self.attempt("kubectl events | tail -n 30; kubectl get pods,jobs,pvc -o wide")
        for pod in self.named("pods"):
            self.attempt(f"kubectl logs {pod} --tail=25")

    def remove(self) -> None:
        """The next test needs the memory that these pods have requested."""
        self.run("kubectl delete statefulsets,cronjobs,jobs --all")
        self.run("kubectl delete pods --all --grace-period=1")
