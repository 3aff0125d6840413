"""A disk that is slow or stalls: every sync of a process waits until the test lets it go.

etcd makes its system calls without libc, so a preloaded library would miss them. Run as a program,
this file asks the kernel to report its syncs (seccomp_unotify(2)), and then becomes the server.
"""

import contextlib
import ctypes
import fcntl
import os
import select
import socket
import struct
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# Of x86-64, as Milvus' package is: msync, fsync, fdatasync, sync, sync_file_range and syncfs.
SYNCS, SECCOMP = (26, 74, 75, 162, 277, 306), 317
LOAD_NUMBER, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, NOTIFY = 0x7FFF0000, 0x7FC00000
SET_FILTER, NEW_LISTENER, CONTINUE = 1, 8, 1
RECEIVE, RECEIVED_BYTES, SEND = 0xC0502100, 80, 0xC0182101
# A call that a signal interrupts is withdrawn, and comes again.
WITHDRAWN = (FileNotFoundError, InterruptedError)


class Disk:
    """Of the one process whose command begins with `prefix`."""

    def __init__(self) -> None:
        self.mailbox = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.mailbox.bind("")  # the kernel picks an abstract name
        name = self.mailbox.getsockname().hex()
        self.prefix: list[str | Path] = ["setpriv", "--nnp", sys.executable, "-I", __file__, name]
        self.working = threading.Event()
        self.working.set()
        self.sync_s = 0.0  # added to every sync
        self.longest_wait = 0.0
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        with self.mailbox:
            _, (listener,), _, _ = socket.recv_fds(self.mailbox, 1, 1)
        poll = select.poll()
        poll.register(listener, select.POLLIN)
        # Slow syncs overlap, or a server would be charged for syncing two files at once.
        with ThreadPoolExecutor(16) as slow:
            while not poll.poll()[0][1] & select.POLLHUP:
                with contextlib.suppress(*WITHDRAWN):
                    call, begin = bytearray(RECEIVED_BYTES), time.monotonic()
                    fcntl.ioctl(listener, RECEIVE, call)
                    self.working.wait()
                    self.longest_wait = max(self.longest_wait, time.monotonic() - begin)
                    if self.sync_s:
                        slow.submit(release, listener, call, self.sync_s)
                    else:
                        release(listener, call, 0)
        os.close(listener)


def release(listener: int, call: bytearray, after_s: float) -> None:
    time.sleep(after_s)
    with contextlib.suppress(*WITHDRAWN):
        fcntl.ioctl(listener, SEND, call[:8] + struct.pack("qiI", 0, 0, CONTINUE))


def report_syncs(mailbox: bytes) -> None:
    steps = [(LOAD_NUMBER, 0, 0, 0)]
    steps += [(JUMP_IF_EQUAL, len(SYNCS) - at, 0, call) for at, call in enumerate(SYNCS)]
    steps += [(RETURN, 0, 0, ALLOW), (RETURN, 0, 0, NOTIFY)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    listener = ctypes.CDLL(None, use_errno=True).syscall(SECCOMP, SET_FILTER, NEW_LISTENER, program)
    if listener < 0:
        sys.exit(f"cannot hold syncs, which needs Linux 5.8: {os.strerror(ctypes.get_errno())}")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as out:
        out.connect(mailbox)
        socket.send_fds(out, [b"."], [listener])


if __name__ == "__main__":
    report_syncs(bytes.fromhex(sys.argv[1]))
    os.execv(sys.argv[2], sys.argv[2:])
