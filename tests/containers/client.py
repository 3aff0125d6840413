"""The Go client in writer/, in a pod with the endpoints and the Secret that Milvus gets."""

import json
from urllib.request import urlopen

import yaml

from addresses import in_url
from cluster import Tree
from harness.paths import ROOT
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from images import WRITER
from release import Release

# On a busy machine, only that no write waits for a lease, a DNS record or a dead connection.
WAIT_SECONDS_MAX = 2 if IS_JUDGED else 10


class Client:
    def __init__(self, release: Release) -> None:
        milvus = yaml.safe_load((ROOT / "deploy/milvus/helm-values.yaml").read_text())
        mount, endpoints = milvus["volumeMounts"][0], milvus["externalEtcd"]["endpoints"]
        container = {
            "name": "writer",
            "image": WRITER,
            "args": [",".join(endpoints), mount["mountPath"]],
            "volumeMounts": [mount],
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "capabilities": {"drop": ["ALL"]},
            },
        }
        spec = {
            "restartPolicy": "Never",
            "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [container],
            "volumes": milvus["volumes"],
        }
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "writer"}, "spec": spec}
        release.run("kubectl create -f -", json.dumps(pod))
        release.run("kubectl wait --for=condition=Ready --timeout=2m pod/writer")
        self.release, self.address = release, in_url(release.get("pod/writer")["status"]["podIP"])
        self.until_more_than(0)

    def report(self) -> Tree:
        """It reads all keys back, and waits for a group that can serve that."""
        with urlopen(f"http://{self.address}:8080/report", timeout=180) as answer:
            return dict(json.load(answer))

    def stop(self) -> None:
        urlopen(f"http://{self.address}:8080/stop", timeout=10).close()

    def until_more_than(self, writes: int) -> None:
        def has_written() -> bool:
            try:
                return bool(self.report()["acknowledged"] > writes)
            except OSError:  # it listens once it has its lease
                return False

        wait_for(f"more than {writes} writes", 90, has_written, every=0.5)

    def assert_undisturbed(self) -> None:
        self.until_more_than(self.report()["acknowledged"])
        report = self.report()
        print(f"CLIENT {report}")
        assert report["lost"] == [] and report["has_lease"]
        assert report["longest_wait"] < WAIT_SECONDS_MAX, self.release.run("kubectl logs writer")
