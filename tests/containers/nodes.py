"""A node: a machine with a kubelet, and a cable to the others."""

import json
import resource
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from addresses import Addresses
from harness.network import Namespace
from harness.paths import TOOLS
from harness.processes import Command, Processes
from images import PAUSE
from machines import HERE, machine
from programs import ENVIRONMENT, run

BRIDGE = "nodes"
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


def configure(folder: Path, pods: str, dns: str, unsafe_sysctls: Sequence[str]) -> None:
    (folder / "cni").mkdir(parents=True)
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
        "authentication": {
            "x509": {"clientCAFile": str(folder.parent / "ca.pem")},
            "webhook": {"enabled": False},
        },
        "authorization": {"mode": "AlwaysAllow"},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "cgroupDriver": "cgroupfs",
        "clusterDNS": [dns],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "makeIPTablesUtilChains": False,
        "protectKernelDefaults": True,
        "allowedUnsafeSysctls": unsafe_sysctls,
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


class Node:
    """`folder` has the cluster's ca.pem and kubeconfig. It is off at first."""

    def __init__(
        self,
        processes: Processes,
        folder: Path,
        number: int,
        addresses: Addresses,
        images: list[Path],
        unsafe_sysctls: Sequence[str],
    ) -> None:
        self.name, self.address = f"node{number}", addresses.node.format(10 + number)
        self.processes, self.folder, self.images = processes, folder / self.name, images
        self.network, self.power = Namespace(processes), ExitStack()
        pods = addresses.pods.format(number)
        configure(self.folder, pods, addresses.gateway, unsafe_sysctls)
        cable = f"link add {self.name} master {BRIDGE} type veth peer name eth0"
        outside = [f"{cable} netns {self.network.pid}", f"route add {pods} via {self.address}"]
        run("ip", "-batch", "-", given="\n".join(outside))
        inside = ["link set lo up", "link set eth0 up"]
        inside.append(f"address add {self.address}/{addresses.length} dev eth0 {addresses.flags}")
        inside.append(f"route add default via {addresses.gateway}")
        run(*self.network.enter, "ip", "-batch", "-", given="\n".join(inside))

    def power_on(self) -> None:
        run("ip", "link", "set", self.name, "up")
        daemon: Command = ["bash", HERE / "node.sh", self.folder, self.address, *self.images]
        env = ENVIRONMENT | {"KUBECONFIG": str(self.folder.parent / "kubeconfig")}
        running = machine(self.processes, self.folder, daemon, env, self.network.enter)
        self.power.enter_context(running)

    def power_off(self) -> None:
        """The link goes first, or the kernel would close the connections of what is killed."""
        run("ip", "link", "set", self.name, "down")
        self.power.close()
