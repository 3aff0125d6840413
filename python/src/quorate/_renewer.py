"""Keeps a query node's session while a load holds the interpreter lock: the node's side.

No thread of the node runs then, so a child process stands in. The node tells it beforehand which
session to renew and until when its loads may take, and afterwards learns how far the lease reaches.
Both read the same clock. The child's side is `_renewer_process`.
"""

import asyncio
import contextlib
import logging
import math
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from ._mailbox import Mailbox
from ._runtime import log, now
from ._transport import Credentials

# The node shows so many times between two renewals that its event loop runs.
BEATS, BEAT_SECONDS_MAX = 4, 0.5
RESTART_SECONDS = 10.0
PROGRAM = "from quorate._renewer_process import main; main()"

# Incarnation, generation, node id and node epoch.
SessionKey = tuple[str, int, int, int]


@dataclass(frozen=True, kw_only=True)
class Orders:
    session: SessionKey
    addresses: tuple[str, ...]
    credentials: Credentials | None
    register: bytes
    report: bytes
    leader_term: int
    every: float


@dataclass
class NodeState:
    orders: Orders | None = None
    awake_at: float = -math.inf
    renewed_at: float = -math.inf  # when the node sent the last report that was confirmed
    loading_until: float = -math.inf  # when the last of the running loads counts as hanging


@dataclass
class Outcome:
    streams: int = 0  # how often it has registered, under any session
    session: SessionKey | None = None
    lease_until: float = -math.inf


class Renewer:
    """The process runs within `async with`. Without it, the other methods do nothing."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._state, self._outcome = NodeState(), Outcome()
        self._lock = threading.Lock()  # loads report from their own threads
        self._loads: list[float] = []
        self._outbox: Mailbox[NodeState] | None = None
        self._inbox: Mailbox[Outcome] | None = None
        self._process: subprocess.Popen[bytes] | None = None
        self._resources = contextlib.AsyncExitStack()

    async def __aenter__(self) -> None:
        try:
            # In a frozen or embedded program, this is the program itself.
            if getattr(sys, "frozen", False) or "python" not in Path(sys.executable or "").name:
                raise OSError(f"{sys.executable!r} is no Python interpreter")
            self._status = self._closing(os.open("/proc/self/stat", os.O_RDONLY))
            self._inbox = Mailbox.create()
            self._closing(self._inbox.fd)
            self._inbox.put(self._outcome)
            self._outbox = Mailbox.create()
            self._closing(self._outbox.fd)
            self._outbox.put(self._state)
            self._start(self._outbox.fd, self._inbox.fd)
        except OSError as error:
            level = logging.WARNING if sys.platform == "linux" else logging.INFO
            log.log(level, "%s has no renewer: %s", self._name, error)
            await self.__aexit__()
            return
        beating = asyncio.create_task(self._beat(self._outbox.fd, self._inbox.fd))
        self._resources.callback(beating.cancel)

    async def __aexit__(self, *_: object) -> None:
        with self._lock:
            self._outbox = self._inbox = None
        self._end()
        await self._resources.aclose()

    def instruct(self, orders: Orders | None) -> None:
        """None: the session is over."""
        self._state.orders = orders
        self._post()

    def note_renewal(self, sent_at: float) -> None:
        self._state.renewed_at = max(self._state.renewed_at, sent_at)
        self._post()

    @contextlib.contextmanager
    def loading(self, seconds: float) -> Iterator[None]:
        """For the thread of a load, since the event loop may not run again before its end."""
        self._loads.append(until := now() + seconds)
        self._post()
        try:
            yield
        finally:
            self._loads.remove(until)
            self._post()

    def streams(self) -> int:
        return self._read().streams

    def lease_until(self) -> float:
        """What the process has got for the present session."""
        orders, outcome = self._state.orders, self._read()
        return outcome.lease_until if orders and orders.session == outcome.session else -math.inf

    def _read(self) -> Outcome:
        if self._inbox and (outcome := self._inbox.get()):
            if outcome.streams != self._outcome.streams:
                message = "a load held up the interpreter of %s; its renewer has stood in"
                log.warning(message, self._name)
            self._outcome = outcome
        return self._outcome

    def _post(self) -> None:
        with self._lock:
            if self._outbox:
                self._state.loading_until = max(self._loads.copy(), default=-math.inf)
                with contextlib.suppress(OSError):  # the process goes by the last state then
                    self._outbox.put(self._state)

    async def _beat(self, *mailboxes: int) -> None:
        restart_at = now()
        while True:
            self._state.awake_at = now()
            self._post()
            if now() >= restart_at and (not self._process or self._process.poll() is not None):
                restart_at = now() + RESTART_SECONDS
                log.warning("the renewer of %s has ended, and is started again", self._name)
                self._end()
                with contextlib.suppress(OSError):
                    self._start(*mailboxes)
            every = self._state.orders.every if self._state.orders else 0.5
            await asyncio.sleep(min(every / BEATS, BEAT_SECONDS_MAX))

    def _start(self, *mailboxes: int) -> None:
        """Not with multiprocessing, which would import the user's program again, or fork gRPC."""
        fds = (*mailboxes, self._status)
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-c", PROGRAM, *map(str, fds)],
            env=os.environ | {"PYTHONPATH": os.pathsep.join(str(it) or "." for it in sys.path)},
            stdin=subprocess.PIPE,  # it ends when this closes
            stdout=subprocess.DEVNULL,
            pass_fds=fds,
            start_new_session=True,  # Ctrl-C is for the node, which may want to drain
        )

    def _end(self) -> None:
        if self._process:
            with self._process:
                self._process.kill()
            self._process = None

    def _closing(self, fd: int) -> int:
        self._resources.callback(os.close, fd)
        return fd
