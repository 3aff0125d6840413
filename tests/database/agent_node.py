"""A query node whose session is kept by the Rust agent, in a child process.

The lines between the two are described in crates/quorate-client/examples/piped_query_node.rs.
"""

import asyncio
import os
import sys
import time
from collections.abc import Sequence

from quorate import Segment

from shelf import Key, Plan, Shelf, command_line
from vectordb.store import Store


class Node:
    def __init__(self, store: Store) -> None:
        self.shelf = Shelf(store, lambda: time.monotonic() < self.lease_until)
        self.shelf.on_broken = lambda key, why: self.say("broken", *key, why)
        self.lease_until = 0.0
        self.calls: dict[str, asyncio.Task[None]] = {}

    async def run(self, name: str, zone: str) -> None:
        address, pipe = await self.shelf.listen(), asyncio.subprocess.PIPE
        words = [os.environ[it] for it in ("LAB_QUERY_AGENT", "QUORATE_COORDINATORS")]
        agent = await asyncio.create_subprocess_exec(
            *words, name, address, zone, stdin=pipe, stdout=pipe
        )
        assert agent.stdin and agent.stdout
        self.answers = agent.stdin
        async for line in agent.stdout:
            match line.decode().split():
                case ["lease", ms]:
                    self.lease_until = time.monotonic() + int(ms) / 1000
                    memory = self.shelf.engine.memory()
                    self.say("memory", memory.total_bytes, memory.used_bytes)
                case ["cancel", number]:
                    if number in self.calls:
                        self.calls.pop(number).cancel()
                case ["call", number, *words]:
                    self.calls[number] = asyncio.create_task(self.answer(number, words))
        sys.exit(f"the agent has ended with {await agent.wait()}")

    async def answer(self, number: str, words: Sequence[str]) -> None:
        try:
            await self.obey(words)
            self.say("done", number)
        except FileNotFoundError as error:
            self.say("missing", number, error)
        except (RuntimeError, OSError) as error:
            self.say("failed", number, error)
        del self.calls[number]

    async def obey(self, words: Sequence[str]) -> None:
        match words:
            case ["load", item, collection_id, channel, rows, size, level_zero, *metadata]:
                replica_id, segment_id = key_of(item)
                segment = Segment(
                    collection_id=int(collection_id),
                    partition_id=1,
                    segment_id=int(segment_id),
                    channel=channel,
                    rows=int(rows),
                    memory_bytes=int(size),
                    metadata="".join(metadata).encode(),
                    level_zero=level_zero == "true",
                    indexed=False,
                    field_ids=(),
                )
                await self.shelf.load(replica_id, segment)
            case ["lead", item, collection_id]:
                self.shelf.lead(key_of(item), int(collection_id))
            case ["view", item, "incomplete"]:
                await self.shelf.show(key_of(item), None)
            case ["view", item, position, *routes]:
                plan = Plan(position.removeprefix("at=").encode(), [], {})
                for segment_text, _, address in (it.partition("@") for it in routes):
                    ids = plan.sealed.setdefault(address, []) if address else plan.deletions
                    ids.append(int(segment_text))
                await self.shelf.show(key_of(item), plan)
            case ["release", item]:
                await self.shelf.release(key_of(item))
            case ["stop"]:
                self.lease_until = 0.0
                self.shelf.clear()
            case _:
                sys.exit(f"the agent said {words}")

    def say(self, *words: object) -> None:
        self.answers.write(" ".join(map(str, words)).replace("\n", " ").encode() + b"\n")


def key_of(item: str) -> Key:
    """From r1/s2, or r1/CHANNEL."""
    replica, _, name = item.partition("/")
    return int(replica[1:]), int(name[1:]) if name[1:].isdecimal() else name


if __name__ == "__main__":
    options = command_line()
    asyncio.run(Node(Store(options.store)).run(options.name, options.zone))
