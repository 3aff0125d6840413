"""Queries and their results, as the bytes that Quorate's package carries."""

import struct
from dataclasses import dataclass, field

import numpy as np
from quorate import InvalidQuery

from .store import Array

HIT = np.dtype([("distance", "<f4"), ("id", "<i8")])


@dataclass
class Query:
    vector: Array
    k: int
    deleted: Array = field(default_factory=lambda: np.empty(0, "<i8"))

    def encode(self) -> bytes:
        head = struct.pack("<II", self.k, len(self.vector))
        return head + self.vector.astype("<f4").tobytes() + self.deleted.astype("<i8").tobytes()

    @classmethod
    def decode(cls, data: bytes, dimension: int) -> Query:
        try:
            k, length = struct.unpack_from("<II", data)
            vector = np.frombuffer(data, "<f4", length, 8)
            deleted = np.frombuffer(data[8 + vector.nbytes :], "<i8")
        except (struct.error, ValueError) as error:
            raise InvalidQuery(f"this is no query: {error}") from None
        if length != dimension or not k:
            raise InvalidQuery(f"a query needs {dimension} dimensions, and a k above 0")
        return cls(vector, k, deleted)


def encode_part(rows: int, distances: Array, ids: Array) -> bytes:
    hits = np.empty(len(ids), HIT)
    hits["distance"], hits["id"] = distances, ids
    return struct.pack("<Q", rows) + hits.tobytes()


def decode_part(part: bytes) -> tuple[int, Array]:
    """How many rows were searched, and the nearest of them."""
    return struct.unpack_from("<Q", part)[0], np.frombuffer(part[8:], HIT)
