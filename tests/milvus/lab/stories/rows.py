"""The schema of a story's collections, and the row that a key and a version stand for."""

import math
from collections.abc import Sequence
from typing import Any

from pymilvus import CollectionSchema, DataType, FieldSchema

from lab.stories.model import VECTOR

DIMENSIONS, BITS, SHELVES = 8, 64, 4


def schema(keyed: bool, binary: bool) -> CollectionSchema:
    kind = DataType.BINARY_VECTOR if binary else DataType.FLOAT_VECTOR
    return CollectionSchema(
        [
            FieldSchema("id", DataType.INT64, is_primary=True),
            FieldSchema("version", DataType.INT64),
            FieldSchema("shelf", DataType.INT64, is_partition_key=keyed),
            FieldSchema("tag", DataType.VARCHAR, max_length=8),
            FieldSchema(VECTOR, kind, dim=BITS if binary else DIMENSIONS),
        ]
    )


def octets(key: int, version: int) -> bytes:
    """Eight bytes that look random, the same at each run."""
    mixed = (key * 1009 + version + 1) * 0x9E3779B97F4A7C15 % 2**64
    return ((mixed ^ mixed >> 29) * 0xBF58476D1CE4E5B9 % 2**64).to_bytes(8)


def vector(key: int, version: int, binary: bool) -> bytes | list[float]:
    return octets(key, version) if binary else [(it + 1) / 256 for it in octets(key, version)]


def rows(keys: Sequence[int], version: int, binary: bool) -> list[dict[str, Any]]:
    return [
        {
            "id": key,
            "version": version,
            # Milvus 2.3.5 chooses the partition of an upserted row by its primary key instead.
            "shelf": key,
            "tag": f"t{key % 3}",
            VECTOR: vector(key, version, binary),
        }
        for key in keys
    ]


def distance(metric: str, one: bytes | list[float], other: bytes | list[float]) -> float:
    """As Milvus reports it: L2 is not rooted."""
    if isinstance(one, bytes) and isinstance(other, bytes):
        left, right = int.from_bytes(one), int.from_bytes(other)
        differing = (left ^ right).bit_count()
        return differing if metric == "HAMMING" else differing / (left | right).bit_count()
    if metric == "L2":
        return math.dist(one, other) ** 2
    product = sum(a * b for a, b in zip(one, other, strict=True))
    return product if metric == "IP" else product / math.hypot(*one) / math.hypot(*other)
