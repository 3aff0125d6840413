"""Network namespaces. Tests get one because Milvus and the samples listen on all interfaces.

A process enters one by starting itself anew through `unshare`, under the same process id.
"""

import ctypes
import fcntl
import multiprocessing
import os
import platform
import shutil
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from harness.checks import Failed
from harness.omission import LeftOut
from harness.processes import Processes
from harness.waiting import wait_for

MARK = "LAB_NETWORK"
GET_FLAGS, SET_FLAGS, UP = 0x8913, 0x8914, 1
PR_SET_PDEATHSIG = 1


def way_in() -> list[str]:
    """The command that runs another one in a new namespace."""
    if platform.system() != "Linux" or platform.machine() != "x86_64":
        raise LeftOut(f"Milvus' package is for Linux on x86-64, not for {platform.machine()}")
    for program in ("unshare", "setpriv"):
        if shutil.which(program) is None:
            raise LeftOut(f"no `{program}` (package util-linux)")
    command = ["unshare", "--net"]
    if os.geteuid() != 0:
        command += ["--user", "--map-root-user"]
    tried = subprocess.run([*command, "true"], capture_output=True, text=True, check=False)
    if tried.returncode != 0:
        raise LeftOut(f"no network namespace can be made here: {tried.stderr.strip()}")
    return command


def is_private() -> bool:
    """Whether this process has entered a namespace of its own."""
    return os.environ.get(MARK) == str(os.getpid())


def enter() -> None:
    """Returns inside a namespace that has nothing but a loopback interface."""
    if is_private():
        raise_loopback()
        return
    command = way_in()
    os.environ[MARK] = str(os.getpid())
    sys.stdout.flush()
    os.execvp(command[0], [*command, sys.executable, *sys.orig_argv[1:]])


def move_thread() -> None:
    """Gives the calling thread a new namespace. It has the right to do so after `enter`."""
    os.unshare(os.CLONE_NEWNET)
    raise_loopback()


def move_process() -> None:
    """For the child of a process that has entered a namespace. It must have no other thread yet."""
    move_thread()
    os.environ[MARK] = str(os.getpid())


def become_job() -> None:
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    move_process()


def run_apart[T](job: Callable[[], T], seconds: float | None = None) -> T:
    """Calls it in a new process with its own namespace, so that several can use the same ports."""
    pool = ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), become_job)
    try:
        return pool.submit(job).result(seconds)
    except TimeoutError as error:
        raise Failed(f"{job} has not ended within {seconds} s") from error
    finally:
        # An orderly exit would wait for calls that nobody answers any more.
        pool.kill_workers()


@contextmanager
def further() -> Iterator[None]:
    """The same for a while, so that a test leaves no devices and settings to the next."""
    with Path("/proc/thread-self/ns/net").open() as before:
        move_thread()
        try:
            yield
        finally:
            os.setns(before, os.CLONE_NEWNET)


def raise_loopback() -> None:
    """A new namespace has its loopback interface down."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        request = struct.pack("16sH14x", b"lo", 0)
        (flags,) = struct.unpack_from("H", fcntl.ioctl(any_socket, GET_FLAGS, request), 16)
        fcntl.ioctl(any_socket, SET_FLAGS, struct.pack("16sH14x", b"lo", flags | UP))


class Namespace:
    """A further one, for a member or a pod. It lasts as long as its `holder` runs."""

    def __init__(self, processes: Processes) -> None:
        self.holder = processes.start("namespaces", ["unshare", "--net", "sleep", "infinity"])
        self.pid = self.holder.popen.pid
        theirs = Path(f"/proc/{self.pid}/ns/net")
        wait_for("a namespace", 30, lambda: not theirs.samefile("/proc/self/ns/net"))
        self.enter = ["nsenter", f"--net={theirs}"]  # runs the command that follows it there
