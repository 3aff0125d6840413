"""Another host: a network namespace with its own 127.0.0.1, and a host name."""

import ctypes
import os
import socket
from concurrent.futures import ThreadPoolExecutor

from lab.moving.address import Address
from lab.network import raise_loopback
from lab.processes import require

CLONE_NEWNET = 0x40000000
SEEN_AS = "127.0.0.2"
RENAME = 'hostname "$0" && exec "$@"'


class Host:
    """The `forwarded` ports lead to the same ports of the lab. All others are its own."""

    def __init__(self, forwarded: set[int]) -> None:
        def make() -> tuple[int, list[socket.socket]]:
            require(ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0, "no second network namespace")
            raise_loopback()
            listeners = [socket.create_server(("127.0.0.1", port)) for port in forwarded]
            return os.open("/proc/thread-self/ns/net", os.O_RDONLY), listeners

        # Only this thread moves, and its sockets stay in the namespace where they were made.
        with ThreadPoolExecutor(1) as pool:
            self.namespace, listeners = pool.submit(make).result()
        for it in listeners:
            Address(f"127.0.0.1:{it.getsockname()[1]}", listener=it).source = SEEN_AS

    def wrapper(self, name: str) -> list[str]:
        """Runs the command that follows it there, under this host name."""
        network = f"--net=/proc/{os.getpid()}/fd/{self.namespace}"
        return ["nsenter", network, "unshare", "--uts", "sh", "-c", RENAME, name]
