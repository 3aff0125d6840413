"""The query node: a session, what it holds, and the server that routers and other nodes call."""

import asyncio
import contextlib
import ipaddress
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

import grpc
from google.protobuf.message import Message

from ._client import Client
from ._engine import Engine, Memory
from ._errors import QuorateError, to_wire
from ._forks import refuse_if_forked
from ._holdings import Holdings
from ._runtime import log
from ._search_pb2 import SearchResponse, SearchSegmentsRequest, SearchShardRequest
from ._searches import Searches
from ._session import Session
from ._transport import MESSAGE_LIMIT, Connections, Credentials, for_server
from .v1 import common_pb2, node_pb2

GRACE_SECONDS = 2.0
MEMORY_SECONDS = 1.0
# For callers that set no deadline: a search holds up the release of what its view names.
SEARCH_SECONDS = 60.0


class QueryNode[S]:
    """Loads what the group assigns to it into `engine`, and answers routers.

    listen, advertise: where it serves, and where others reach that, if elsewhere.
    tls: for routers and other nodes, which need a certificate of the same authority.
    insecure: serve outside loopback without `tls`.
    keep_segments: keep them when the session lapses or ends. Stale reads need this.
    report_loads: tell the group how busy each item is; see `Engine.cost`.
    loads_max, searches_max: loads that run at a time, and searches of each collection. Fewer
        searches run if more would only slow the engine down.
    load_timeout, search_timeout: seconds after which one callback counts as hanging.
    renewer: have a child process renew the session while a load holds the interpreter lock.
    """

    def __init__(
        self,
        client: Client,
        name: str,
        engine: Engine[S],
        *,
        listen: str = "127.0.0.1:0",
        advertise: str | None = None,
        labels: Mapping[str, str] | None = None,
        tls: Credentials | None = None,
        insecure: bool = False,
        keep_segments: bool = False,
        report_loads: bool = False,
        loads_max: int = 8,
        searches_max: int = 16,
        load_timeout: float = 100.0,
        search_timeout: float = 4.0,
        renewer: bool = True,
    ) -> None:
        self._listen, self._host = listen, listen.rpartition(":")[0]
        if not (tls or insecure or _is_loopback(self._host)):
            raise ValueError(f"{listen} is no HOST:PORT on loopback: give tls, or insecure=True")
        if self._host in ("0.0.0.0", "[::]") and not advertise:
            raise ValueError(f"others cannot connect to {listen}: give advertise")
        if min(loads_max, searches_max, load_timeout, search_timeout) <= 0:
            raise ValueError("limits and timeouts must be above 0")
        role = common_pb2.ROLE_QUERY
        who = node_pb2.Register(name=name, address=advertise, role=role, labels=labels)
        self._tls, self._peers = for_server(tls) if tls else None, Connections(tls)
        self._session, self._has_renewer = Session(client, who, keep=keep_segments), renewer
        self._holdings = Holdings(
            client,
            self._session,
            engine,
            keep=keep_segments,
            report_loads=report_loads,
            loads_max=loads_max,
            load_timeout=load_timeout,
        )
        self._searches = Searches(self._holdings, self._peers, searches_max, search_timeout)

    async def run(self) -> None:
        """Until `stop`. Raises QuorateError if the group refuses this worker for good."""
        refuse_if_forked()
        server = self._bind()
        await server.start()
        measured = asyncio.Event()
        measuring = asyncio.create_task(self._measure(measured))
        try:
            async with self._session.renewer if self._has_renewer else contextlib.nullcontext():
                await measured.wait()  # first placement goes by the first report
                await self._session.run(self._holdings)
        finally:
            measuring.cancel()
            await server.stop(GRACE_SECONDS)
            await self._holdings.tasks.wait(GRACE_SECONDS)
            await self._holdings.tasks.cancel()
            await self._peers.close()

    def stop(self, *, timeout: float = 30.0, restart_within: float = 0.0) -> None:
        """Lets `run` return once everything has moved away, or after `timeout` seconds.

        With `restart_within` it returns at once, and the node's items wait that many seconds for
        a process of the same name. If the group grants no such wait, they move away as usual.
        """
        self._session.stop(timeout, max(restart_within, 0.0))

    def _bind(self) -> grpc.aio.Server:
        methods: dict[str, grpc.RpcMethodHandler[Any, SearchResponse]] = {
            "SearchShard": _handler(SearchShardRequest, self._searches.shard),
            "SearchSegments": _handler(SearchSegmentsRequest, self._searches.segments),
        }
        service = grpc.method_handlers_generic_handler("quorate.python.v1.SearchService", methods)
        options = [MESSAGE_LIMIT, ("grpc.so_reuseport", 0)]
        server = grpc.aio.server(handlers=[service], options=options)
        try:
            if self._tls:
                port = server.add_secure_port(self._listen, self._tls)
            else:
                port = server.add_insecure_port(self._listen)
        except RuntimeError as error:
            raise OSError(f"cannot listen on {self._listen}") from error
        self._session.who.address = self._session.who.address or f"{self._host}:{port}"
        return server

    async def _measure(self, measured: asyncio.Event) -> None:
        def measure() -> Memory:
            said = self._holdings.engine.memory()
            if not all(0 <= it < 1 << 64 for it in (said.total_bytes, said.used_bytes)):
                raise ValueError(f"{said} cannot be")
            return Memory(int(said.total_bytes), int(said.used_bytes))

        asyncio.get_running_loop().call_later(GRACE_SECONDS, measured.set)  # if it hangs
        is_told = False
        while True:
            before = self._holdings.segment_bytes
            try:
                self._holdings.memory = await asyncio.shield(self._holdings.threads.start(measure))
            except Exception:
                if not is_told:
                    log.exception("memory is not reported")
                self._holdings.memory, is_told = Memory(), True
            self._holdings.measured_bytes = max(before, self._holdings.segment_bytes)
            measured.set()
            await asyncio.sleep(MEMORY_SECONDS)


def _handler[M: Message](
    request: type[M], search: Callable[[M, float], Awaitable[SearchResponse]]
) -> grpc.RpcMethodHandler[M, SearchResponse]:
    async def handle(
        asked: M, context: grpc.aio.ServicerContext[M, SearchResponse]
    ) -> SearchResponse:
        try:
            seconds = context.time_remaining()
            return await search(asked, SEARCH_SECONDS if seconds is None else seconds)
        except QuorateError as error:
            await context.abort(*to_wire(error))

    return grpc.unary_unary_rpc_method_handler(
        handle, request.FromString, SearchResponse.SerializeToString
    )


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host == "localhost"
