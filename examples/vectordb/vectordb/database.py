"""What an application calls: insert, delete and search."""

from dataclasses import dataclass

import numpy as np
from quorate import Answer, Router

from .messages import Query, decode_part
from .store import DELETE, INSERT, Array, Store
from .vectors import checked

COLLECTION_ID, COLLECTION = 1, "vectors"


@dataclass
class Result:
    ids: Array  # nearest first
    distances: Array  # Euclidean, squared
    rows: int  # how many were searched
    positions: list[int]  # by shard: how much of its log the result covers
    stale: bool


class Database:
    """One collection, with the name that it was created under."""

    def __init__(self, store: Store, router: Router, name: str = COLLECTION) -> None:
        self.store, self.router, self.name = store, router, name
        self.channels = store.channels_of(name)
        self.turn = 0

    def insert(self, vectors: Array) -> Array:
        """Returns their ids, once they are durable. Every later search sees them."""
        vectors = checked(vectors, self.store.config.dimension)
        records = np.zeros(len(vectors), self.store.record)
        records["op"], records["vector"] = INSERT, vectors
        first, self.turn = self.turn, self.turn + len(records)
        return self.append(records, np.arange(first, self.turn))

    def delete(self, ids: Array) -> None:
        ends = np.array([self.store.end(it) for it in self.channels])
        positions, shards = np.divmod(ids, len(ends))
        if ((positions < 0) | (positions >= ends[shards])).any():
            raise ValueError("no insert has returned some of these ids")
        records = np.zeros(len(ids), self.store.record)
        records["op"], records["id"] = DELETE, ids
        self.append(records, ids)

    async def search(
        self, vector: Array, k: int = 10, *, accept_stale: bool = False, timeout: float = 2.0
    ) -> Result:
        query = Query(checked(vector[None], self.store.config.dimension)[0], k).encode()
        answer = await self.router.search(
            self.name, query, accept_stale=accept_stale, timeout=timeout
        )
        return self.merge(answer, k)

    def merge(self, answer: Answer, k: int) -> Result:
        rows, hits = zip(*map(decode_part, answer.parts), strict=True)
        best = np.sort(np.concatenate(hits))[:k]
        positions = [int(answer.positions[it]) for it in self.channels]
        return Result(best["id"], best["distance"], sum(rows), positions, answer.stale)

    def append(self, records: Array, keys: Array) -> Array:
        for shard, channel in enumerate(self.channels):
            if (is_here := keys % len(self.channels) == shard).any():
                records["id"][is_here] = self.store.append(channel, records[is_here])
        return records["id"].copy()
