"""A group that speaks TLS only and serves only its users."""

import ssl
import subprocess
from functools import partial
from pathlib import Path

from harness.checks import Failed
from harness.groups import Identity, Quorate
from harness.paths import ETCDCTL
from harness.processes import Processes
from harness.waiting import wait_for

USER = "milvus"


class Secured(Quorate):
    """Clients of etcd have the least role that Milvus needs. Commands use the certificate of the
    members, which holds even where there is no group yet."""

    identity: Identity
    hosts = "127.0.0.1,localhost"

    def __init__(self, processes: Processes, data: Path, coordinator: bool = False) -> None:
        super().__init__(processes, data, coordinator)
        self.certs = data.with_name("certs")  # outlives the loss of all data
        self.order("cert", "init", "--dir", str(self.certs))
        self.renew()
        self.identity = self.issue(USER)
        self.context = ssl.create_default_context(cafile=self.identity.ca)
        for kind, file in self.files("member")._asdict().items():
            self.variables[f"QUORATE_{kind.upper()}_FILE"] = file

    def files(self, name: str) -> Identity:
        return Identity(*(str(self.certs / it) for it in ("ca.pem", f"{name}.pem", f"{name}.key")))

    def issue(self, name: str) -> Identity:
        self.order("cert", "client", name, "--dir", str(self.certs))
        return self.files(name)

    def environment(self, member: int) -> dict[str, str]:
        files = self.files("member")._asdict()
        tls = {f"QUORATE_TLS__{kind.upper()}": file for kind, file in files.items()}
        return super().environment(member) | tls

    def found(self) -> None:
        super().found()
        self.order("user", "add", USER, "--role", "worker", "--certificate")

    def confine(self, prefix: str) -> None:
        """Leaves Milvus nothing but the keys that begin so, and the one that it probes."""
        command = [str(ETCDCTL), f"--endpoints={self.endpoints}", *self.files("member").flags()]
        for line in (
            "role add tenant",
            f"role grant-permission tenant --prefix readwrite {prefix}",
            "role grant-permission tenant read health",
            f"user grant-role {USER} tenant",
        ):
            subprocess.run([*command, *line.split()], capture_output=True, check=True)
        self.order("user", "update", USER, "--role", "keys")
        command = [*command[:2], *self.identity.flags(), "get", "other"]
        if b"denied" not in subprocess.run(command, capture_output=True, check=False).stderr:
            raise Failed(f"{USER} can still read outside {prefix}")

    def renew(self) -> None:
        """Gives the members a new key and certificate, and waits until each shows it."""
        self.order("cert", "member", "--dir", str(self.certs), "--host", self.hosts)
        for member in self.members:
            shown = partial(shows, self.endpoint(member), self.certs / "member.pem")
            wait_for(f"member {member} to show the new certificate", 10, shown)


def shows(address: str, certificate: Path) -> bool:
    host, _, port = address.rpartition(":")
    shown = ssl.get_server_certificate((host, int(port)), timeout=10)
    return shown.split() == certificate.read_text().split()
