"""A Kubernetes cluster in the private network of the tests, which has no way out.

There is no kube-proxy: the chart's Service is headless, and the API server has its Service's
address itself. Nothing enforces network policies, and volumes are folders without a size.
"""

import json
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from addresses import Addresses, in_url
from harness.checks import Failed
from harness.processes import Processes
from harness.waiting import wait_for
from nodes import BRIDGE, Node
from programs import ENVIRONMENT, run

Tree = dict[str, Any]
# Records last 30 s, as in most clusters.
COREFILE = """
. {{
  kubernetes cluster.local {{
    kubeconfig {kubeconfig} tests
    ttl 30
  }}
  cache 30 cluster.local
}}
"""


class Cluster:
    def __init__(
        self, stack: ExitStack, folder: Path, images: list[Path], addresses: Addresses
    ) -> None:
        self.stack, self.folder, self.images, self.addresses = stack, folder, images, addresses
        self.nodes = dict[str, Node]()
        self.processes = stack.enter_context(Processes(folder / "logs"))
        self.access = self.kubeconfig(folder / "kubeconfig", "default")
        self.connect()
        self.certify()
        self.start_control_plane()
        marks = {"storageclass.kubernetes.io/is-default-class": "true"}
        self.create(
            {
                "apiVersion": "storage.k8s.io/v1",
                "kind": "StorageClass",
                "metadata": {"name": "folders", "annotations": marks},
                "provisioner": "kubernetes.io/no-provisioner",
                "volumeBindingMode": "WaitForFirstConsumer",
            }
        )
        self.grow_to(3)

    def connect(self) -> None:
        steps = [f"link add {BRIDGE} up address 02:00:00:00:00:01 type bridge"]
        own = self.addresses
        for address in (f"{own.gateway}/{own.length}", own.api_service):
            steps.append(f"address add {address} dev {BRIDGE} {own.flags}")
        if ":" in own.gateway:
            Path("/proc/sys/net/ipv6/conf/all/forwarding").write_text("1")
        run("ip", "-batch", "-", given="\n".join(steps))
        settings = Path("/proc/sys/net/ipv4")
        (settings / "ip_forward").write_text("1")
        for device in ("all", BRIDGE):
            (settings / f"conf/{device}/send_redirects").write_text("0")

    def certify(self) -> None:
        """One certificate serves the API, and makes every component an administrator."""
        ca, own = self.folder / "ca", self.folder / "admin"
        new = ["openssl", "req", "-x509", "-nodes", "-days", "2"]
        new += ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
        signs = ["-addext", "keyUsage=keyCertSign"]  # or Python's `ssl` refuses the authority
        run(*new, *signs, "-subj", "/CN=cluster", "-keyout", f"{ca}.key", "-out", f"{ca}.pem")
        new += ["-subj", "/O=system:masters/CN=admin", "-CA", f"{ca}.pem", "-CAkey", f"{ca}.key"]
        new += ["-addext", "basicConstraints=CA:FALSE"]
        new += [
            "-addext",
            f"subjectAltName=IP:{self.addresses.gateway},IP:{self.addresses.api_service}",
        ]
        run(*new, "-keyout", f"{own}.key", "-out", f"{own}.pem")
        run("openssl", "genrsa", "-out", self.folder / "accounts.key", "2048")

    def kubeconfig(self, file: Path, namespace: str) -> Path:
        server = {"server": f"https://{in_url(self.addresses.gateway)}"}
        server["certificate-authority"] = f"{self.folder}/ca.pem"
        user = {"client-certificate": f"{self.folder}/admin.pem"}
        user["client-key"] = f"{self.folder}/admin.key"
        context = {"cluster": "tests", "user": "tests", "namespace": namespace}
        parts = {"cluster": server, "user": user, "context": context}
        config = {f"{kind}s": [{"name": "tests", kind: it}] for kind, it in parts.items()}
        file.touch(0o600)
        file.write_text(json.dumps({"current-context": "tests", **config}))
        return file

    def start(self, program: str, *flags: str) -> None:
        self.processes.start(program, [program, *flags], ENVIRONMENT, self.folder)

    def start_control_plane(self) -> None:
        self.start("etcd", "--data-dir=etcd", "--unsafe-no-fsync")
        self.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={self.addresses.gateway}",
            "--secure-port=443",
            f"--service-cluster-ip-range={self.addresses.services}",
            "--authorization-mode=RBAC",
            "--allow-privileged",
            "--client-ca-file=ca.pem",
            "--tls-cert-file=admin.pem",
            "--tls-private-key-file=admin.key",
            "--kubelet-client-certificate=admin.pem",
            "--kubelet-client-key=admin.key",
            "--kubelet-preferred-address-types=InternalIP",
            "--service-account-issuer=https://cluster.test",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key",
        )
        self.until("the API server", "get", "--raw=/readyz")
        alone = [f"--kubeconfig={self.access}", "--leader-elect=false", "--secure-port=0"]
        self.start("kube-scheduler", *alone)
        self.start(
            "kube-controller-manager",
            *alone,
            "--root-ca-file=ca.pem",
            "--service-account-private-key-file=accounts.key",
            "--flex-volume-plugin-dir=flex",
        )
        (self.folder / "Corefile").write_text(COREFILE.format(kubeconfig=self.access))
        self.start("coredns")

    def grow_to(self, nodes: int) -> None:
        for node in [self.add_node() for _ in range(len(self.nodes), nodes)]:
            self.until_ready(node)

    def add_node(self, *images: Path, unsafe_sysctls: Sequence[str] = ()) -> Node:
        """It has these images besides those of every node."""
        number = len(self.nodes) + 1
        node = Node(
            self.processes,
            self.folder,
            number,
            self.addresses,
            [*self.images, *images],
            unsafe_sysctls,
        )
        self.nodes[node.name] = node
        self.stack.callback(node.power_off)
        node.power_on()
        return node

    def until_ready(self, node: Node) -> None:
        self.until(node.name, "wait", "--for=condition=Ready", f"node/{node.name}")

    def add_volumes(self, count: int, mode: str = "ReadWriteOnce") -> None:
        """Any node can mount them, so they follow a pod. None is used twice."""
        anywhere = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}
        volumes = []
        for _ in range(count):
            folder = Path(tempfile.mkdtemp(prefix="volume-", dir=self.folder))
            folder.chmod(0o755)
            (folder / "lost+found").mkdir(0o700)
            spec = {
                "storageClassName": "folders",
                "capacity": {"storage": "25Gi"},
                "accessModes": [mode],
                "local": {"path": str(folder)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
            }
            kind = {"apiVersion": "v1", "kind": "PersistentVolume"}
            volumes.append({**kind, "metadata": {"generateName": "volume-"}, "spec": spec})
        self.create(*volumes)

    def kubectl(self, *words: str, given: str = "") -> str:
        access = [f"--kubeconfig={self.access}", f"--cache-dir={self.folder}/cache"]
        return run("kubectl", *access, *words, given=given)

    def create(self, *resources: Tree) -> None:
        listed = {"apiVersion": "v1", "kind": "List", "items": resources}
        self.kubectl("create", "--filename=-", given=json.dumps(listed))

    def until(self, what: str, *words: str) -> None:
        def succeeds() -> bool:
            for process in self.processes.started:
                process.check()
            try:
                return bool(self.kubectl(*words))
            except Failed:
                return False

        wait_for(what, 240, succeeds, every=1)
