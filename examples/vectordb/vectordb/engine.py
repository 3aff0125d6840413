"""The query node's part: load a segment, search it, and lead a shard."""

from dataclasses import dataclass

import faiss
import numpy as np
import numpy.ma  # or else np.isin imports it in the middle of a search
import quorate

from .messages import Query, encode_part
from .store import DELETE, INSERT, Array, Store


@dataclass
class Loaded:
    ids: Array
    index: faiss.Index  # empty in a segment of deletions


def nearest(segment: Loaded, query: Query) -> bytes:
    is_live = ~np.isin(segment.ids, query.deleted)
    live = int(is_live.sum())
    # Enough to leave k, even if all deleted rows are nearer.
    count = min(query.k, live) + len(is_live) - live
    (distances,), (rows,) = segment.index.search(query.vector[None], max(count, 1))
    distances, rows = distances[rows >= 0], rows[rows >= 0]
    chosen = np.flatnonzero(is_live[rows])[: query.k]
    return encode_part(live, distances[chosen], segment.ids[rows[chosen]])


class Engine(quorate.Engine[Loaded]):
    def __init__(self, store: Store) -> None:
        self.store = store

    def load(self, segment: quorate.Segment) -> Loaded:
        index = faiss.deserialize_index(self.store.load(segment.metadata, "index"))
        return Loaded(self.store.load(segment.metadata, "ids"), index)

    def release(self, loaded: Loaded) -> None:
        loaded.index.reset()

    def search(self, loaded: Loaded, query: bytes) -> bytes:
        return nearest(loaded, Query.decode(query, self.store.config.dimension))

    def lead(self, collection_id: int, channel: str) -> Leader:
        return Leader(self.store, channel)


@dataclass
class Leader(quorate.ShardLeader[Loaded]):
    store: Store
    channel: str

    def search(self, view: quorate.View[Loaded], query: bytes) -> quorate.Growing:
        """The growing segment is the log after the view's position."""
        asked = Query.decode(query, self.store.config.dimension)
        end = self.store.end(self.channel)
        tail = self.store.read(self.channel, int(view.position or 0), end)
        inserts, deletes = tail[tail["op"] == INSERT], tail[tail["op"] == DELETE]
        asked.deleted = np.concatenate([deletes["id"], *(it.ids for it in view.deletions)])
        growing = Loaded(inserts["id"], faiss.IndexFlatL2(self.store.config.dimension))
        growing.index.add(inserts["vector"].copy())
        return quorate.Growing([nearest(growing, asked)], asked.encode(), b"%d" % end)
