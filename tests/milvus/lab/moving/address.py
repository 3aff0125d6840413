"""One address in front of several servers, like a Kubernetes Service."""

import itertools
import math
import socket
import threading
from contextlib import suppress


class Address:
    """New connections go to the present `targets` in turn; open ones never move.

    Once the servers have sent `allowance` bytes it sets `stalled`, and passes none of theirs on
    until `released` is set. That keeps a client at a known point of its work.
    """

    def __init__(
        self, targets: str, allowance: float = math.inf, listener: socket.socket | None = None
    ) -> None:
        self.targets, self.allowance = targets, allowance
        self.source = ""  # the IP address that its connections come from, if that matters
        self.stalled, self.released = threading.Event(), threading.Event()
        self.open = list[str]()  # the target of each connection
        self.clients = list[socket.socket]()
        self.listener = listener or socket.create_server(("127.0.0.1", 0))
        self.endpoint = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def connections(self, servers: str) -> int:
        return sum(map(self.open.count, servers.split(",")))

    def cut(self) -> None:
        """Closes all connections, and new ones too until `targets` is set."""
        self.targets = ""
        for client in self.clients:
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def accept(self) -> None:
        for turn in itertools.count():
            client, _ = self.listener.accept()
            if not self.targets:
                client.close()
                continue
            self.clients.append(client)
            targets = self.targets.split(",")
            arguments = (client, targets[turn % len(targets)])
            threading.Thread(target=self.serve, args=arguments, daemon=True).start()

    def serve(self, client: socket.socket, target: str) -> None:
        host, _, port = target.partition(":")
        with (
            client,
            suppress(OSError),
            socket.create_connection((host, int(port)), None, (self.source, 0)) as server,
        ):
            requests = threading.Thread(target=self.copy, args=(client, server, False), daemon=True)
            requests.start()
            self.open.append(target)
            self.copy(server, client, True)
            self.open.remove(target)
            requests.join()

    def copy(self, sender: socket.socket, receiver: socket.socket, counted: bool) -> None:
        with suppress(OSError):
            receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := sender.recv(1 << 16):
                if counted:
                    self.allowance -= len(chunk)
                    if self.allowance < 0:
                        self.stalled.set()
                        self.released.wait()
                receiver.sendall(chunk)
        with suppress(OSError):
            receiver.shutdown(socket.SHUT_RDWR)
