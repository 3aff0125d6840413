"""Stands in for Milvus 2.6 and 3.0, with their own code for settings and for the etcd client."""

import json
from collections.abc import Mapping
from pathlib import Path

from etcd_client import EtcdClient
from harness.milvus_pkg import pkg_program
from harness.paths import TOOLS
from harness.waiting import wait_for
from hosts import Host, Site, get
from samples import Tree

CONFIGS, PORT = "/milvus/configs", 9091
SETTING = "dataCoord.enableGarbageCollection"
# What the image's own file says, as far as it matters here.
SHIPPED = {"etcd": {"rootPath": "by-dev", "ssl": {"enabled": False}}}


class MilvusPod:
    """`files` has the text of each, by its path in the container."""

    def __init__(
        self, site: Site, version: str, files: Mapping[str, str], env: Tree | None = None
    ) -> None:
        self.host = Host(site, "milvus")
        mounts = {"/pkg": pkg_program(TOOLS, version)}
        mounts["/var/lib/milvus"] = site.volume(f"milvus-{self.host.address}")
        for path, text in {f"{CONFIGS}/milvus.yaml": json.dumps(SHIPPED), **files}.items():
            mounts[path] = site.file(f"{self.host.address}-{Path(path).name}", text)
        command = ["/pkg", "start", f"{self.host.address}:{PORT}"]
        self.process = self.host.start(command, {"MILVUSCONF": CONFIGS, **(env or {})}, mounts)

    def setting(self, name: str) -> str:
        """Waits until it has started, and written a key."""

        def answer() -> list[str]:
            self.process.check()
            value = get("HTTP", self.host.address, PORT, f"/{name}")
            return [] if value is None else [value]

        return wait_for("Milvus' pkg to start", 60, answer)[0]


def put_setting(client: EtcdClient, root: str, value: str) -> None:
    done = client.call("put", f"{root}/config/{SETTING.replace('.', '/')}", value)
    assert done.returncode == 0, done.stderr


def read_and_poll(pods: list[MilvusPod], client: EtcdClient, root: str) -> None:
    """For pods that were started while the setting was `false`."""
    assert {pod.setting(SETTING) for pod in pods} == {"false"}
    put_setting(client, root, "true")
    wait_for("the new value", 30, lambda: all(pod.setting(SETTING) == "true" for pod in pods))
