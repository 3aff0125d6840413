"""Searches at a fixed rate, however they fare. As a program it also runs on an older package."""

import asyncio
import json
import sys
import time
from collections import Counter
from collections.abc import Sequence

import quorate

# With `word_node`, which can do ten of them a second.
ALONE, CAPACITY, SECONDS = b"alone 0.1", 10, 8


async def outcome(router: quorate.Router, name: str, query: bytes, timeout: float) -> str:
    try:
        assert (await router.search(name, query, timeout=timeout)).parts
    except quorate.QuorateError as error:
        return error.reason
    return "answered"


async def flood(
    router: quorate.Router,
    names: Sequence[str],
    rate: int,
    query: bytes = ALONE,
    timeout: float = 1.0,
) -> Counter[str]:
    """The names take turns."""
    began, searches = time.monotonic(), []
    for number in range(rate * SECONDS):
        await asyncio.sleep(began + number / rate - time.monotonic())
        name = names[number % len(names)]
        searches.append(asyncio.create_task(outcome(router, name, query, timeout)))
    return Counter(await asyncio.gather(*searches))


async def main(name: str) -> None:
    async with quorate.Client() as client, quorate.Router(client) as router:
        print(json.dumps(await flood(router, [name], 2 * CAPACITY)))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
