"""A writer, or some query nodes, for `rows`. The queries are those of `word_node`.

A node notes in NAME.events the first row of each segment that it has loaded or released.
"""

import argparse
import asyncio
import contextlib
import logging
import os
import signal
import threading
import time
from collections import defaultdict
from pathlib import Path

import quorate
from quorate.v1.collection_pb2 import SEGMENT_LEVEL_L0

import rows
from word_node import Costly

LOAD_SECONDS = 0.1  # of a tenant of the mean size
SEAL_SECONDS = 0.5
# So many segments are compacted into one, unless that would be heavier than this.
FRAGMENTS_MAX, COMPACTED_MAX = 3, 200


def die_of(found: list[str]) -> None:
    if any(rows.FATAL in it for it in found):
        os.kill(os.getpid(), signal.SIGKILL)


class Leader(quorate.ShardLeader[bytes]):
    def __init__(self, log: Path) -> None:
        # Kept open, so that a search of a dropped tenant never reads its successor's log.
        self.log = os.open(log, os.O_RDONLY | os.O_CREAT, 0o600)

    def search(self, view: quorate.View[bytes], query: bytes) -> quorate.Growing:
        log = rows.whole_lines(os.pread(self.log, 1 << 20, 0).decode())
        written, deleted = rows.sorted_out(log[int(view.position or 0) :])
        deleted += rows.unpacked(*view.deletions)
        part = " ".join(it for it in written if it not in deleted).encode()
        return quorate.Growing(
            [part], b"%s\n%s" % (query, " ".join(deleted).encode()), b"%d" % len(log)
        )

    def close(self) -> None:
        os.close(self.log)


class Engine(Costly):
    def __init__(self, store: Path, name: str, total_bytes: int) -> None:
        super().__init__(store.with_name(name))
        self.store, self.total_bytes = store, total_bytes
        self.held, self.counting = 0, threading.Lock()

    def load(self, segment: quorate.Segment) -> bytes:
        found = rows.unpacked(segment.metadata)
        time.sleep(LOAD_SECONDS * rows.weight(found) / rows.MEAN_ROWS)
        die_of(found)
        self.count("loaded", found, 1)
        return segment.metadata

    def release(self, loaded: bytes) -> None:
        self.count("released", rows.unpacked(loaded), -1)

    def count(self, event: str, found: list[str], sign: int) -> None:
        with self.counting:
            self.held += sign * rows.weight(found)
        self.note(event, found[0])

    def lead(self, collection_id: int, channel: str) -> Leader:
        return Leader(self.store / channel)

    def search(self, loaded: bytes, query: bytes) -> bytes:
        asked, deleted = query.split(b"\n")
        found, gone = loaded.split(), deleted.split()
        super().search(found[0], asked)
        return b" ".join(it for it in found if it not in gone)

    def memory(self) -> quorate.Memory:
        return quorate.Memory(self.total_bytes, 1 + self.held * rows.ROW_BYTES)


class Consumers:
    """They wait for news, since a thousand that poll their logs would take a whole core."""

    def __init__(self, store: Path) -> None:
        self.store, self.news = store, defaultdict[str, asyncio.Event](asyncio.Event)

    async def listen(self) -> None:
        heard = 0
        while True:
            channels = self.log(rows.NEWS)
            for name in channels[heard:]:
                self.news[name].set()
            heard = len(channels)
            await asyncio.sleep(SEAL_SECONDS)

    def log(self, name: str) -> list[str]:
        try:
            return rows.whole_lines((self.store / name).read_text())
        except FileNotFoundError:
            return []

    async def consume(self, channel: quorate.OwnedChannel) -> None:
        while True:
            channel.check()
            self.news[channel.name].clear()
            if len(log := self.log(channel.name)) > int(channel.position or 0):
                await self.seal(channel, log)
                await self.compact(channel)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self.news[channel.name].wait(), 60)

    async def seal(self, channel: quorate.OwnedChannel, log: list[str]) -> None:
        written, deleted = rows.sorted_out(log[int(channel.position or 0) :])
        first, second = await channel.allocate_ids(2)
        die_of(written)
        new = [rows.packed(first, written), rows.packed(second, deleted, level_zero=True)]
        await channel.publish(b"%d" % len(log), put=[it for it in new if it.rows])

    async def compact(self, channel: quorate.OwnedChannel) -> None:
        old = [it for it in await channel.segments() if not it.until_revision]
        deleted = rows.unpacked(*(it.metadata for it in old if it.spec.level == SEGMENT_LEVEL_L0))
        live = [it for it in rows.unpacked(*(one.metadata for one in old)) if it not in deleted]
        if len(old) >= FRAGMENTS_MAX and 0 < rows.weight(live) <= COMPACTED_MAX:
            (new,) = await channel.allocate_ids(1)
            removed = [it.spec.segment_id for it in old]
            await channel.publish(channel.position, put=[rows.packed(new, live)], remove=removed)


async def serve(options: argparse.Namespace) -> None:
    async with quorate.Client() as client, asyncio.TaskGroup() as tasks:
        if options.role == "writer":
            consumers = Consumers(options.store)
            writer = quorate.Writer(client, options.name, consumers.consume)
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, writer.stop)
            listening = tasks.create_task(consumers.listen())
            await writer.run()
            listening.cancel()
        for name in options.nodes:
            engine = Engine(options.store, name, options.memory)
            node = quorate.QueryNode(client, name, engine, keep_segments=True, renewer=False)
            tasks.create_task(node.run())


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("role", choices=["writer", "query"])
    parser.add_argument("name")
    parser.add_argument("store", type=Path)
    parser.add_argument("--memory", type=int, help="of each node, in bytes")
    parser.add_argument("--nodes", nargs="+", default=[], help="the names of its query nodes")
    logging.basicConfig(level=logging.WARNING, format="%(asctime)s %(levelname)s %(message)s")
    asyncio.run(serve(parser.parse_args()))
