"""Writes and searches, and holds every answer against brute force over its own record of writes."""

import asyncio
import functools
import time
from dataclasses import dataclass

import numpy as np
from quorate import QuorateError

from vectordb.database import Database, Result
from vectordb.store import Array
from vectordb.vectors import digits

K = 10
NEVER = 1 << 60
data = functools.cache(digits)


class WrongAnswer(AssertionError):
    pass


@dataclass
class Search:
    began: float
    ended: float
    accept_stale: bool
    stale: bool = False
    error: str = ""


class Judge:
    def __init__(self, database: Database, seed: int) -> None:
        self.database, self.random = database, np.random.default_rng(seed)
        self.data = data()  # small integers, so that distances are exact
        self.ends = [0] * len(database.channels)
        # By id: the row of `data`, and the positions of its insert and its delete.
        self.rows: dict[int, list[int]] = {}
        self.searches: list[Search] = []
        self.pause_seconds = 0.15

    def insert(self, count: int) -> None:
        chosen = self.random.integers(len(self.data), size=count)
        for row, row_id in zip(chosen, self.database.insert(self.data[chosen]), strict=True):
            assert row_id not in self.rows
            self.rows[row_id] = [int(row), self.advance(row_id), NEVER]

    def delete(self, count: int) -> None:
        live = [row_id for row_id, (_, _, deleted) in self.rows.items() if deleted == NEVER]
        ids = self.random.choice(live, count, replace=False)
        self.database.delete(ids)
        for row_id in map(int, ids):
            self.rows[row_id][2] = self.advance(row_id)

    def advance(self, row_id: int) -> int:
        self.ends[row_id % len(self.ends)] += 1
        return self.ends[row_id % len(self.ends)]

    async def keep_writing(self) -> None:
        while True:
            self.insert(4)
            self.delete(4)
            await asyncio.sleep(0.3)

    async def keep_searching(self, accept_stale: bool = False) -> None:
        while True:
            await self.search(accept_stale)
            await asyncio.sleep(self.pause_seconds)

    def query(self) -> Array:
        """The vector of a row, deleted or not, so that this row matters."""
        return np.asarray(self.data[self.rows[int(self.random.choice(list(self.rows)))][0]])

    async def search(self, accept_stale: bool = False) -> Search:
        query = self.query()
        began, written = time.monotonic(), list(self.ends)
        try:
            found = await self.database.search(query, K, accept_stale=accept_stale)
        except QuorateError as error:
            done = Search(began, time.monotonic(), accept_stale, error=f"{error.reason}: {error}")
        else:
            done = Search(began, time.monotonic(), accept_stale, found.stale)
            if found.stale and not accept_stale:
                raise WrongAnswer("a stale answer that nobody accepted")
            self.compare(query, found, written)
        self.searches.append(done)
        return done

    def compare(self, query: Array, found: Result, written: list[int], k: int = K) -> None:
        positions = np.array(found.positions)
        if (positions < written).any() or (positions > self.ends).any():
            raise WrongAnswer(f"positions {positions} are not from {written} to {self.ends}")
        ids = np.array(list(self.rows))
        rows, inserted, deleted = np.array(list(self.rows.values())).T
        limit = positions[ids % len(positions)]
        is_live = (inserted <= limit) & (limit < deleted)
        distances = np.square(self.data[rows[is_live]] - query).sum(axis=1)
        if found.rows != len(distances):
            raise WrongAnswer(f"{found.rows} rows were searched, of {len(distances)}")
        true = dict(zip(ids[is_live], distances, strict=True))
        best = list(np.sort(distances)[:k])
        if not [true.pop(it, None) for it in found.ids] == list(found.distances) == best:
            raise WrongAnswer(f"{found}, but the nearest are at {best}")

    def failures(self, since: float = 0.0) -> list[Search]:
        return [it for it in self.searches if it.error and it.began >= since]
