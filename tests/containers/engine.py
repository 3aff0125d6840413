"""A Docker engine. It has the private network of the tests, where its published ports appear."""

import json
import os
import signal
from contextlib import ExitStack
from pathlib import Path

from harness.checks import Failed
from harness.paths import TOOLS
from harness.processes import Command, Processes, tool
from harness.waiting import wait_for
from machines import machine
from programs import ENVIRONMENT

CONTAINERD = """
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.grpc.v1.cri"]
"""


class Engine:
    """It is off at first."""

    def __init__(self, processes: Processes, folder: Path) -> None:
        self.processes, self.folder, self.power = processes, folder, ExitStack()
        for part in ("bin", "cli-plugins"):
            (folder / part).mkdir(parents=True)
        iptables, docker = TOOLS / "iptables/usr", TOOLS / "docker/usr"
        (folder / "bin/iptables").symlink_to(iptables / "sbin/xtables-legacy-multi")
        (folder / "cli-plugins/docker-compose").symlink_to(TOOLS / "compose/usr/bin/docker-compose")
        libraries = iptables / "lib/x86_64-linux-gnu"
        self.env = {
            "PATH": f"{folder}/bin:{docker}/bin:{docker}/sbin:{ENVIRONMENT['PATH']}",
            "LD_LIBRARY_PATH": f"{libraries}:{ENVIRONMENT['LD_LIBRARY_PATH']}",
            "XTABLES_LIBDIR": f"{libraries}/xtables",
            "DOCKER_HOST": f"unix://{folder}/socket",
            "DOCKER_CONFIG": str(folder),
            "HOME": str(folder),
        }
        settings = {
            "hosts": [self.env["DOCKER_HOST"]],
            "containerd": "/run/containerd/containerd.sock",
            # Otherwise it would pass unknown names on to the name server of the real machine.
            "dns": ["127.0.0.1"],
            # Otherwise it would drop all other forwarding, which a cluster in this network needs.
            "ip-forward": False,
        }
        (folder / "daemon.json").write_text(json.dumps(settings))
        (folder / "containerd.toml").write_text(CONTAINERD)

    def docker(self, *words: str | Path) -> str:
        return tool("docker", *words, env=self.env)

    def start(self) -> None:
        daemon: Command = ["dockerd", "--config-file", self.folder / "daemon.json"]
        running = machine(self.processes, self.folder, daemon, self.env)
        self.process = self.power.enter_context(running)

        def answers() -> bool:
            self.process.check()
            try:
                return bool(self.docker("version"))
            except Failed:
                return False

        wait_for("Docker", 120, answers, every=0.5)

    def stop(self) -> None:
        """As systemd does. The machine's first process passes the signal on."""
        outer = self.process.popen.pid
        os.kill(int(Path(f"/proc/{outer}/task/{outer}/children").read_text()), signal.SIGTERM)
        self.process.exited(120)
        self.power.close()
