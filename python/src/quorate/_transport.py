"""Credentials and connections, to coordinators and to query nodes alike."""

import codecs
import contextlib
import os
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import grpc
from google.protobuf.message import Message

from . import _forks
from ._errors import Unavailable, from_wire
from ._runtime import now

MESSAGE_LIMIT = ("grpc.max_receive_message_length", 256 << 20)
# A new connection does not inherit the back-off of the one that it replaces.
OPTIONS = [MESSAGE_LIMIT, ("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
IDLE_SECONDS = 300.0
READY = grpc.ChannelConnectivity.READY


@dataclass(frozen=True)
class Credentials:
    """Files for TLS. Each new connection reads them again, so they can be renewed."""

    ca_file: str | Path
    token_file: str | Path | None = None
    cert_file: str | Path | None = None
    key_file: str | Path | None = None

    def __post_init__(self) -> None:
        if bool(self.cert_file) != bool(self.key_file):
            raise ValueError("a certificate and its key go together")
        for_client(self)

    @classmethod
    def from_env(cls, prefix: str = "QUORATE") -> Credentials | None:
        """From PREFIX_CA_FILE, _TOKEN_FILE, _CERT_FILE and _KEY_FILE; None without them."""
        ca, *rest = (os.environ.get(f"{prefix}_{it}_FILE") for it in ("CA", "TOKEN", "CERT", "KEY"))
        if not ca and any(rest):
            raise ValueError(f"a token or certificate is sent over TLS only: set {prefix}_CA_FILE")
        return cls(ca, *rest) if ca else None


def for_client(files: Credentials) -> grpc.ChannelCredentials:
    named = (files.ca_file, files.key_file, files.cert_file)
    tls = grpc.ssl_channel_credentials(*(_pem(file) if file else None for file in named))
    if not files.token_file:
        return tls
    token = grpc.access_token_call_credentials(_token(files.token_file))
    return grpc.composite_channel_credentials(tls, token)


def for_server(files: Credentials) -> grpc.ServerCredentials:
    """Serves only callers with a certificate of the same authority."""
    key, cert = files.key_file, files.cert_file
    if not (key and cert):
        raise ValueError("a query node needs a certificate and its key to serve TLS")

    def read() -> grpc.ServerCertificateConfiguration:
        pair = (_pem(key), _pem(cert))
        return grpc.ssl_server_certificate_configuration([pair], _pem(files.ca_file))

    return grpc.dynamic_ssl_server_credentials(read(), read, require_client_authentication=True)


def method_of(request: type[Message]) -> tuple[str, str]:
    """The path of the one call that takes this request, and the name of its response."""
    for service in request.DESCRIPTOR.file.services_by_name.values():
        for method in service.methods:
            if method.input_type is request.DESCRIPTOR:
                return f"/{service.full_name}/{method.name}", method.output_type.name
    raise TypeError(f"no call takes a {request.__name__}")


@dataclass(eq=False)
class _Connection:
    channel: grpc.aio.Channel
    used_at: float
    users: int = 0

    def __post_init__(self) -> None:
        _forks.opened(self)

    async def close(self) -> None:
        if not _forks.is_forked():
            _forks.closed(self)
            await self.channel.close(None)


class Connections:
    """One for each address. One that fails is replaced, and closed when its last call ends."""

    def __init__(self, credentials: Credentials | None) -> None:
        self.credentials = credentials
        self._open: dict[str, _Connection] = {}

    def is_ready(self, address: str) -> bool:
        """Whether a call would reach a process, unless that ends this very moment."""
        connection = self._open.get(address)
        return connection is not None and connection.channel.get_state() is READY

    async def call[M: Message](
        self, address: str, request: Message, response: type[M], timeout: float
    ) -> M:
        path, expected = method_of(type(request))
        if response.__name__ != expected:
            raise TypeError(f"{path} answers with {expected}, not {response.__name__}")
        async with self.use(address) as channel:
            method: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(path)
            return response.FromString(await method(request.SerializeToString(), timeout=timeout))

    @contextlib.asynccontextmanager
    async def use(self, address: str) -> AsyncIterator[grpc.aio.Channel]:
        """Turns gRPC's errors, and a TimeoutError, into those of this package."""
        _forks.refuse_if_forked()
        if address not in self._open:
            await self.close(idle_for=IDLE_SECONDS)
        connection = self._open.get(address) or _Connection(self._connect(address), now())
        self._open[address] = connection
        connection.users += 1
        try:
            yield connection.channel
        except (grpc.aio.AioRpcError, TimeoutError) as cause:
            silent = Unavailable(f"{address}: no answer", "UNREACHABLE")
            error = silent if isinstance(cause, TimeoutError) else from_wire(address, cause)
            is_spent = error.reason in ("UNREACHABLE", "UNAUTHENTICATED")
            if is_spent and self._open.get(address) is connection:
                del self._open[address]
            raise error from None
        finally:
            connection.users -= 1
            connection.used_at = now()
            if not connection.users and self._open.get(address) is not connection:
                await connection.close()

    async def close(self, idle_for: float = 0.0) -> None:
        idle = [address for address, it in self._open.items() if now() - it.used_at >= idle_for]
        for connection in [self._open.pop(address) for address in idle]:
            if not connection.users:
                await connection.close()

    def _connect(self, address: str) -> grpc.aio.Channel:
        if not self.credentials:
            return grpc.aio.insecure_channel(address, OPTIONS)
        try:
            return grpc.aio.secure_channel(address, for_client(self.credentials), OPTIONS)
        except (OSError, ValueError) as error:  # as in the middle of a renewal
            raise Unavailable(str(error), "CREDENTIALS_UNREADABLE") from error


def _pem(file: str | Path) -> bytes:
    content = Path(file).read_bytes()
    if b"-----BEGIN " not in content:
        raise ValueError(f"{file} is not a PEM file")
    return content


def _token(file: str | Path) -> str:
    content = Path(file).read_bytes()
    is_wide = content[:2] in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)  # from PowerShell
    token = content.decode("utf-16" if is_wide else "utf-8-sig", "replace").strip()
    if token and token.isascii() and token.isprintable():
        return token
    raise ValueError(f"{file} does not hold a token")
