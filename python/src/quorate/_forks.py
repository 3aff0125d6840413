"""gRPC does not survive a fork: its threads stay behind, and its connections are the parent's.

That holds for the whole child, so that even a new `Client` would hang there.
"""

import contextlib
import math
import os
import time
from pathlib import Path
from weakref import WeakSet

from ._errors import QuorateError
from ._runtime import now

GRPC_THREADS = ("event_engine", "grpc_", "lifeguard")
# They end a moment after the last connection, unless something still refers to that.
WINDING_DOWN_SECONDS = 0.5

_open = WeakSet[object]()
_closed_at = -math.inf
_is_busy = False
_parent = 0


def opened(it: object) -> None:
    _open.add(it)


def closed(it: object) -> None:
    global _closed_at
    _open.discard(it)
    _closed_at = now()


def is_forked() -> bool:
    """Whether this process was forked while gRPC ran. What was open must then be left alone."""
    return bool(_parent)


def refuse_if_forked() -> None:
    if _parent:
        raise QuorateError(
            f"process {_parent} was using a Client or Router when it forked this one, and gRPC "
            "does not work after that. Open them only after the fork, in each worker, or start "
            "workers with multiprocessing's `spawn`",
            "FORKED",
        )


def _has_threads() -> bool:
    for file in Path("/proc/self/task").glob("*/comm"):
        with contextlib.suppress(OSError):
            if file.read_text(errors="replace").startswith(GRPC_THREADS):
                return True
    return False


def _before_fork() -> None:
    global _is_busy
    # The threads of a process that has not used this package are not its business.
    while _is_busy := bool(_open) or (_closed_at > -math.inf and _has_threads()):
        if _open or now() > _closed_at + WINDING_DOWN_SECONDS:
            return
        time.sleep(0.002)


def _in_child() -> None:
    global _parent
    if _is_busy and not _parent:
        _parent = os.getppid()


# gRPC's own support for forks does not cover asyncio, and often crashes a child before it can say
# what is wrong. The variable has to stay set, because gRPC reads it at its first use.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
os.register_at_fork(before=_before_fork, after_in_child=_in_child)
