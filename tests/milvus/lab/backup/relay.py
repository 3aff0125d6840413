"""The way to MinIO: it can be slow, and notes the method and target of each plain request."""

import contextlib
import re
import socket
import threading
import time

REQUEST = re.compile(rb"([A-Z]+ /\S*) HTTP/1\.1\r\n")


class Relay:
    def __init__(self, target: int) -> None:
        self.target, self.listener = target, socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.delay_seconds, self.requests = 0.0, list[str]()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            threading.Thread(
                target=self.serve, args=self.listener.accept()[:1], daemon=True
            ).start()

    def serve(self, near: socket.socket) -> None:
        address = ("127.0.0.1", self.target)
        with contextlib.suppress(OSError), near, socket.create_connection(address) as far:
            back = threading.Thread(target=self.copy, args=(far, near), daemon=True)
            back.start()
            self.copy(near, far)
            back.join()

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := source.recv(1 << 20):
                if request := REQUEST.match(chunk):
                    self.requests.append(request[1].decode())
                    time.sleep(self.delay_seconds)
                sink.sendall(chunk)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
