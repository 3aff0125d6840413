"""Mocks on loopback for what cannot be run: a proxy that makes MinIO answer as other stores are
reported to, and a token service. MinIO still checks every signature and checksum."""

import http.client
import re
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


@dataclass
class Request:
    method: str
    target: str  # the path and the query
    headers: Message
    body: bytes


@dataclass
class Answer:
    status: int
    body: bytes
    headers: tuple[tuple[str, str], ...] = ()


Server = Callable[[Request], Answer]
Quirk = Callable[[Request, Server], Answer]


@contextmanager
def serving(server: Server, key_pair: tuple[Path, Path] | None = None) -> Iterator[int]:
    """Gives the port. With a certificate and its key, it speaks HTTPS."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            target = re.sub(r"^http://[^/]*", "", self.path)  # as a proxy is asked
            answer = server(Request(self.command, target, self.headers, body))
            self.send_response_only(answer.status)
            for name, value in answer.headers:
                if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                    self.send_header(name, value)
            self.send_header("content-length", str(len(answer.body)))
            self.end_headers()
            self.wfile.write(answer.body)

        do_PUT = do_POST = do_DELETE = do_GET  # noqa: N815

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        if key_pair:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*key_pair)
            listener.socket = context.wrap_socket(listener.socket, server_side=True)
        threading.Thread(target=listener.serve_forever, daemon=True).start()
        try:
            yield listener.server_port
        finally:
            listener.shutdown()


def before(address: str, quirk: Quirk) -> Server:
    def forward(request: Request) -> Answer:
        connection = http.client.HTTPConnection(address, timeout=60)
        try:
            connection.request(request.method, request.target, request.body, dict(request.headers))
            answer = connection.getresponse()
            return Answer(answer.status, answer.read(), tuple(answer.getheaders()))
        finally:
            connection.close()

    return lambda request: quirk(request, forward)


def refusal(status: int, code: str, message: str = "") -> Answer:
    text = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
    return Answer(status, text.encode())


def virtual_hosts_only(request: Request, store: Server) -> Answer:
    """Alibaba OSS."""
    if not request.headers["host"].startswith("backups."):
        return refusal(403, "SecondLevelDomainForbidden")
    return store(request)


def checksums_required(request: Request, store: Server) -> Answer:
    """AWS, in a bucket with object lock."""
    if request.method == "PUT" and "x-amz-checksum-sha256" not in request.headers:
        return refusal(400, "InvalidRequest", "Content-MD5 OR x-amz-checksum- header is required")
    return store(request)


def no_batch_delete(request: Request, store: Server) -> Answer:
    """Google Cloud Storage."""
    return refusal(400, "InvalidArgument") if "?delete" in request.target else store(request)


def short_pages_without_tokens(request: Request, store: Server) -> Answer:
    """Ceph before 14.2.5."""
    answer = store(request)
    if len(entries := re.findall(rb"<Contents>.*?</Contents>", answer.body)) > 2:
        page = b"<ListBucketResult><IsTruncated>true</IsTruncated>%s%s</ListBucketResult>"
        answer.body = page % (entries[0], entries[1])
    return answer


def archived_origin(request: Request, store: Server) -> Answer:
    """A lifecycle rule, which gets the oldest object first."""
    if request.method == "GET" and request.target.endswith("origin.json"):
        return refusal(403, "InvalidObjectState")
    return store(request)


def small_bodies(request: Request, store: Server) -> Answer:
    """nginx with its default limit."""
    return Answer(413, b"<html></html>") if len(request.body) > 1 << 20 else store(request)
