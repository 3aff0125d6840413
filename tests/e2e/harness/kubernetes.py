"""An unchanged Kubernetes API server on a group, without nodes or controllers."""

import json
import secrets
import ssl
import subprocess
from http.client import HTTPResponse, HTTPSConnection
from typing import Any

from harness.checks import Failed
from harness.groups import Group
from harness.paths import TOOLS
from harness.processes import Command
from harness.waiting import wait_for

Fields = dict[str, Any]


class ApiServer:
    def __init__(self, group: Group) -> None:
        self.token = secrets.token_hex()
        key, certificate, tokens = (group.data / it for it in ("key.pem", "cert.pem", "tokens"))
        tokens.write_text(f"{self.token},lab,1,system:masters\n")
        make = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=lab"
        files: Command = ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key]
        subprocess.run(
            [*make.split(), *files, "-out", certificate], capture_output=True, check=True
        )
        self.certificate = certificate
        self.context = ssl.create_default_context(cafile=certificate)
        command: Command = [
            TOOLS / "kubernetes/usr/bin/kube-apiserver",
            "--etcd-servers=" + ",".join(f"http://{it}" for it in group.endpoints.split(",")),
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",  # it would refuse a loopback address
            "--service-cluster-ip-range=10.0.0.0/24",
            "--service-account-issuer=lab",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            f"--tls-cert-file={certificate}",
            f"--tls-private-key-file={key}",
            f"--token-auth-file={tokens}",
        ]
        self.process = group.processes.start(f"{group.data.name}-apiserver", command)
        wait_for("the API server to be ready", 120, self.is_ready)

    def is_ready(self) -> bool:
        self.process.check()
        try:
            with self.open("GET", "/readyz") as answer:
                return answer.status == 200
        except OSError:
            return False

    def open(self, method: str, path: str, body: Fields | None = None) -> HTTPResponse:
        connection = HTTPSConnection("127.0.0.1", 6443, timeout=30, context=self.context)
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        connection.request(method, path, json.dumps(body) if body else None, headers)
        return connection.getresponse()

    def ask(self, method: str, path: str, body: Fields | None = None, status: int = 200) -> Fields:
        with self.open(method, path, body) as answer:
            said: Fields = json.load(answer)
        expect(f"{method} {path}: {said.get('message')}", answer.status, status)
        return said

    def create(self, path: str, name: str) -> Fields:
        return self.ask("POST", path, {"metadata": {"name": name}}, 201)


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise Failed(f"{what}: {found}, expected {expected}")
