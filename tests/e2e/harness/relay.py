"""A TCP relay between clients and servers, which a test can slow down, stall, silence or cut."""

import itertools
import math
import re
import socket
import threading
import time
from contextlib import suppress

HTTP_REQUEST = re.compile(rb"([A-Z]+ /\S*) HTTP/1\.1\r\n")


class Relay:
    """One address in front of several servers, like a Kubernetes Service. New connections go to
    the present `targets` in turn; open ones never move.

    Once the servers have sent `allowance` bytes it sets `stalled`, and passes none of theirs on
    until `released` is set. That keeps a client at a known point of its work.
    """

    def __init__(
        self, targets: str, allowance: float = math.inf, listener: socket.socket | None = None
    ) -> None:
        self.targets, self.allowance = targets, allowance
        self.source = ""  # the IP address that its connections come from, if that matters
        self.delay_seconds = 0.0  # in each direction
        self.is_silent = False  # it drops what arrives, and tells neither side
        self.stalled, self.released = threading.Event(), threading.Event()
        self.open = list[str]()  # the target of each connection
        self.clients = list[socket.socket]()
        self.listener = listener or socket.create_server(("127.0.0.1", 0))
        host, port = self.listener.getsockname()
        self.endpoint, self.port = f"{host}:{port}", int(port)
        threading.Thread(target=self.accept, daemon=True).start()

    def connections(self, servers: str) -> int:
        return sum(map(self.open.count, servers.split(",")))

    def reset(self) -> None:
        """Closes the connections that are open now."""
        for client in self.clients:
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        """Closes all connections, and new ones too until `targets` is set."""
        self.targets = ""
        self.reset()

    def close(self) -> None:
        with suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)  # closing alone would not end `accept`
        self.listener.close()
        self.cut()

    def accept(self) -> None:
        for turn in itertools.count():
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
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

    def copy(self, sender: socket.socket, receiver: socket.socket, is_answer: bool) -> None:
        """A stream that has lost something stays silent for good: TCP delivers nothing with a
        gap."""
        has_gap = False
        with suppress(OSError):
            receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := sender.recv(1 << 16):
                if not (has_gap := has_gap or self.is_silent):
                    self.hold(chunk, is_answer)
                    receiver.sendall(chunk)
        with suppress(OSError):
            receiver.shutdown(socket.SHUT_RDWR)

    def hold(self, chunk: bytes, is_answer: bool) -> None:
        """Returns when these bytes may go on."""
        if is_answer:
            self.allowance -= len(chunk)
            if self.allowance < 0:
                self.stalled.set()
                self.released.wait()
        if self.delay_seconds:
            time.sleep(self.delay_seconds)


class HttpRelay(Relay):
    """Notes the method and target of each plain request. The delay applies once to a request,
    however large it is."""

    def __init__(self, targets: str) -> None:
        self.requests = list[str]()
        super().__init__(targets)

    def hold(self, chunk: bytes, is_answer: bool) -> None:
        if request := HTTP_REQUEST.match(chunk):
            self.requests.append(request[1].decode())
            time.sleep(self.delay_seconds)
