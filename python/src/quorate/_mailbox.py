"""The latest value from one process to another. Neither ever waits for the other."""

import os
import pickle
import struct
import tempfile
import zlib
from typing import Self

HEADER = struct.Struct("II")  # length and checksum
READS_MAX = 100


class Mailbox[T]:
    """A file without a name, which only a process that inherits `fd` can open."""

    def __init__(self, fd: int) -> None:
        self.fd = fd

    @classmethod
    def create(cls) -> Self:
        in_memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
        with tempfile.TemporaryFile(dir=in_memory) as file:
            return cls(os.dup(file.fileno()))

    def put(self, value: T) -> None:
        data = pickle.dumps(value)
        os.pwrite(self.fd, HEADER.pack(len(data), zlib.crc32(data)) + data, 0)

    def get(self) -> T | None:
        """A read that overlaps a write fails the checksum, and is repeated."""
        for _ in range(READS_MAX):
            header = os.pread(self.fd, HEADER.size, 0)
            if len(header) < HEADER.size:
                return None
            length, checksum = HEADER.unpack(header)
            data = os.pread(self.fd, length, HEADER.size)
            if data and zlib.crc32(data) == checksum:
                value: T = pickle.loads(data)
                return value
        return None
