"""A query node whose loads and searches can hold the interpreter lock.

A segment or query `lock N` holds it for N seconds. Like many programs it has no guard around its
main code, so it would start a second node if the package imported it again.
"""

import asyncio
import ctypes
import json
import logging
import os
import sys
from pathlib import Path

import quorate

NAME, OPTIONS = sys.argv[1], json.loads(sys.argv[2])


def obey(words: bytes) -> None:
    if words.startswith(b"lock "):
        with Path(os.environ["LOCKS"]).open("a") as file:
            file.write(f"{NAME}\n")
        ctypes.PyDLL(None).sleep(int(words.split()[1]))  # unlike CDLL, it keeps the lock
    if words == b"fork" and os.fork() == 0:  # it inherits every pipe, and outlives the node
        ctypes.PyDLL(None).sleep(10)
        os._exit(0)


class Locking(quorate.Engine[bytes]):
    def load(self, segment: quorate.Segment) -> bytes:
        obey(segment.metadata)
        return segment.metadata

    def search(self, loaded: bytes, query: bytes) -> bytes:
        obey(query)
        return loaded


async def main() -> None:
    async with quorate.Client() as client:
        await quorate.QueryNode(client, NAME, Locking(), **OPTIONS).run()


logging.basicConfig(level=logging.INFO)
asyncio.run(main())
