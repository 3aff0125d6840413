"""Another host: a network namespace with its own 127.0.0.1, and a host name."""

import os
import socket
from concurrent.futures import ThreadPoolExecutor

from harness.network import move_thread
from harness.relay import Relay

SEEN_AS = "127.0.0.2"
RENAME = 'hostname "$0" && exec "$@"'


class Host:
    """The `forwarded` ports lead to the same ports of the test. All others are its own."""

    def __init__(self, forwarded: set[int]) -> None:
        def make() -> tuple[int, list[socket.socket]]:
            move_thread()
            listeners = [socket.create_server(("127.0.0.1", port)) for port in forwarded]
            return os.open("/proc/thread-self/ns/net", os.O_RDONLY), listeners

        # Only this thread moves, and its sockets stay in the namespace where they were made.
        with ThreadPoolExecutor(1) as pool:
            self.namespace, listeners = pool.submit(make).result()
        for it in listeners:
            Relay(f"127.0.0.1:{it.getsockname()[1]}", listener=it).source = SEEN_AS

    def wrapper(self, name: str) -> list[str]:
        """Runs the command that follows it there, under this host name."""
        network = f"--net=/proc/{os.getpid()}/fd/{self.namespace}"
        return ["nsenter", network, "unshare", "--uts", "sh", "-c", RENAME, name]
