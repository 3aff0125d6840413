"""Stands between the jobs of the image GATED and the API server, and upsets each of their calls.

A call is new if that job has not made it since the last change that any job has made. A new call is
answered with 429, or the job is killed at it. A call that changes something is upset twice: before
the API server gets it, and before the job gets the answer.
"""

import os
import ssl
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from signal import SIGKILL

from cluster import Cluster
from images import GATE_PORT


@contextmanager
def serving(
    address: tuple[str, int],
    handler: type[BaseHTTPRequestHandler],
    tls: ssl.SSLContext | None = None,
) -> Iterator[int]:
    with ThreadingHTTPServer(address, handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


def kill_job(address: str) -> bool:
    """The program of the job in the pod with this address, on a node of these tests."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended
            if (
                (process / "cmdline").read_bytes().startswith(b"quorate\0kubernetes\0")
                and f"/quorate-{os.getpid()}-node" in (process / "cgroup").read_text()
                and f"-- {address}\n" in (process / "net/fib_trie").read_text()
            ):
                os.kill(int(process.name), SIGKILL)
                return True
    return False


@contextmanager
def gate(cluster: Cluster, kills: bool) -> Iterator[Counter[str]]:
    """Counts the calls that it has upset, by their method and kind."""
    upset, seen, changes = Counter[str](), set[tuple[object, ...]](), list[str]()
    lock, trust = threading.Lock(), ssl.create_default_context(cafile=cluster.folder / "ca.pem")

    class Gate(BaseHTTPRequestHandler):
        def handle(self) -> None:
            with suppress(OSError):  # the job was killed at another of its calls
                super().handle()

        def log_message(self, *_: object) -> None:
            pass

        def answer(self, status: int, body: bytes) -> None:
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Retry-After", "1")
            self.end_headers()
            self.wfile.write(body)

        def is_upset(self, moment: str) -> bool:
            path = self.path.partition("?")[0].split("/namespaces/")[1].split("/")
            call = (self.client_address[0], self.command, *path, moment, len(changes))
            if call in seen or (kills and not kill_job(self.client_address[0])):
                return False
            seen.add(call)
            upset[" ".join([self.command, path[1], *path[3:]])] += 1
            self.answer(429, b'{"message": "too many requests"}')
            return True

        def relay(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            with lock:
                if self.is_upset("before"):
                    return
                server = HTTPSConnection(cluster.addresses.gateway, context=trust, timeout=30)
                server.request(self.command, self.path, body, dict(self.headers))
                answer = server.getresponse()
                if self.command != "GET" and answer.status < 300:
                    changes.append(self.path)
                    if self.is_upset("after"):
                        return
                self.answer(answer.status, answer.read())

        do_GET = do_POST = do_PATCH = do_DELETE = relay  # noqa: N815

    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(cluster.folder / "admin.pem", cluster.folder / "admin.key")
    with serving((cluster.addresses.api_service, GATE_PORT), Gate, tls):
        yield upset
