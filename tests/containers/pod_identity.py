"""Stands in for EKS' Pod Identity agent, which gives keys to the pods of one service account."""

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler

from addresses import IPV4
from cluster import Tree
from gate import serving


@contextmanager
def agent(trusted: str, name: str, secret: str) -> Iterator[Tree]:
    """Gives the values of the chart that lead a pod to it."""

    class Agent(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            claims = self.headers["Authorization"].split(".")[1]
            if json.loads(base64.urlsafe_b64decode(claims + "=="))["sub"] != trusted:
                self.send_error(403)
                return
            keys = {"AccessKeyId": name, "SecretAccessKey": secret, "Token": ""}
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(keys | {"Expiration": "2100-01-01T00:00:00Z"}).encode())

    with serving((IPV4.gateway, 0), Agent) as port:
        variables = {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"http://{IPV4.gateway}:{port}/v1/credentials",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "/identity/token",
        }
        token = {"serviceAccountToken": {"path": "token", "audience": "pods.eks.amazonaws.com"}}
        yield {
            "extraEnv": [{"name": key, "value": it} for key, it in variables.items()],
            "extraVolumes": [{"name": "identity", "projected": {"sources": [token]}}],
            "extraVolumeMounts": [{"name": "identity", "mountPath": "/identity"}],
        }
