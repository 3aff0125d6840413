"""A node: containerd and a kubelet, in namespaces and cgroups of their own."""

import json
import os
import resource
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.network import Namespace
from harness.omission import LeftOut
from harness.paths import TOOLS
from harness.processes import Processes
from harness.waiting import wait_for
from images import PAUSE
from programs import ENVIRONMENT, run

BRIDGE, GATEWAY = "nodes", "192.0.2.1"
CGROUPS = Path("/sys/fs/cgroup")
CONTAINERD = """
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
# A lower score than its own needs a capability that it may lack.
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{bin_dir = "{plugins}", conf_dir = "{folder}/cni"}}
"""


def require_rights() -> None:
    if os.geteuid() != 0:
        raise LeftOut("a kubelet needs root")
    if not os.access(CGROUPS / "memory/cgroup.procs", os.W_OK):
        raise LeftOut("the nodes need writable cgroups of version 1")


@contextmanager
def cgroups(name: str) -> Iterator[list[Path]]:
    """A new one in each hierarchy, below that of the tests."""
    made = []
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, own = line.split(":", 2)
        hierarchy = CGROUPS / (controllers.removeprefix("name=") or "unified")
        group = hierarchy / own.lstrip("/") / f"quorate-{os.getpid()}-{name}"
        group.mkdir()
        made.append(group)
        for file in ("cpuset.cpus", "cpuset.mems") if controllers == "cpuset" else ():
            (group / file).write_text((group.parent / file).read_text())
    try:
        yield made
    finally:
        for group in made:
            remove(group)


def remove(group: Path) -> None:
    """A cgroup can go only after its processes and the cgroups below it."""
    for below in filter(Path.is_dir, list(group.iterdir())):
        remove(below)
    wait_for(f"the end of {group}", 60, lambda: not (group / "cgroup.procs").read_text())
    group.rmdir()


def configure(folder: Path, pods: str, ca: Path) -> None:
    for part in ("lib", "log", "cni"):
        (folder / part).mkdir(parents=True)
    plugins = TOOLS / "containerd/usr/lib/cni"
    text = CONTAINERD.format(pause=PAUSE, plugins=plugins, folder=folder)
    (folder / "containerd.toml").write_text(text)
    addresses = {"type": "host-local", "subnet": pods}
    bridge = {"type": "bridge", "isDefaultGateway": True, "ipam": addresses}
    network = {"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]}
    (folder / "cni/pods.conflist").write_text(json.dumps(network))
    kubelet = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"x509": {"clientCAFile": str(ca)}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "cgroupDriver": "cgroupfs",
        "clusterDNS": [GATEWAY],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "makeIPTablesUtilChains": False,
        "protectKernelDefaults": True,
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
        "volumePluginDir": "/var/lib/flex",
        # However full the machine's disk is, no image or pod may go.
        "imageGCHighThresholdPercent": 100,
        "evictionHard": {"memory.available": "100Mi"},
        # How soon a changed Secret reaches a pod; usually a minute.
        "syncFrequency": "15s",
    }
    (folder / "kubelet.json").write_text(json.dumps(kubelet))


@contextmanager
def node(
    processes: Processes, folder: Path, number: int, kubeconfig: Path, images: list[Path]
) -> Iterator[None]:
    """`folder` has the cluster's ca.pem."""
    name, address, pods = f"node{number}", f"192.0.2.{10 + number}", f"198.18.{number}.0/24"
    configure(folder / name, pods, folder / "ca.pem")
    network = Namespace(processes)
    cable = f"link add {name} up master {BRIDGE} type veth peer name eth0 netns {network.pid}"
    run("ip", "-batch", "-", given=f"{cable}\nroute add {pods} via {address}\n")
    inside = f"link set lo up\nlink set eth0 up\naddress add {address}/24 dev eth0\n"
    run(*network.enter, "ip", "-batch", "-", given=f"{inside}route add default via {GATEWAY}\n")
    with cgroups(name) as groups:
        join = "".join(f"echo $$ >{group}/cgroup.procs && " for group in groups)
        command: list[str | Path] = ["sh", "-c", f'{join}exec "$@"', "sh", *network.enter]
        command += ["unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--mount-proc"]
        # The end of the first process of a namespace is that of all others, and of its mounts.
        command += ["--kill-child", "tini-static", "--", "bash", Path(__file__).parent / "node.sh"]
        command += [name, folder / name, address, *images]
        process = processes.start(name, command, ENVIRONMENT | {"KUBECONFIG": str(kubeconfig)})
        try:
            yield
        finally:
            process.kill()
