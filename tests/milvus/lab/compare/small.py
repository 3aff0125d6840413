"""Many small collections: their load, what they cost at rest, and their end."""

import json
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from harness.checks import Failed
from harness.groups import Quorate
from harness.waiting import wait_for
from lab import story
from lab.compare.large import INDEX, TIMEOUT, counted, schema
from lab.compare.relay import Relay
from lab.internal import Inside
from lab.stories.client import Handler

ROWS, CLIENTS = 100, 8
GONE_WITHIN, SETTLING = 30.0, 10.0


class Small:
    def __init__(self, number: int) -> None:
        self.names = [f"small_{each}" for each in range(number)]
        self.relays = list[Relay]()

    def each(self, call: Callable[[str], object]) -> None:
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(call, self.names))

    def fill(self, handler: Handler) -> None:
        rows = [{"id": key, "v": story.vector(key)} for key in range(ROWS)]

        def make(name: str) -> None:
            handler.create_collection(name, schema(story.DIMENSIONS), shards_num=1, timeout=TIMEOUT)
            handler.insert_rows(name, rows, timeout=TIMEOUT)
            handler.create_index(name, "v", INDEX, sync=False, timeout=TIMEOUT)

        self.each(make)
        handler.flush(self.names, timeout=TIMEOUT)
        self.each(lambda name: handler.wait_for_creating_index(name, "", timeout=TIMEOUT))

    def load(self, handler: Handler) -> float:
        """All are asked for first, as by a program at its start."""
        handler.flush(self.names, timeout=TIMEOUT)  # returns once the data node has every channel

        def served(name: str) -> None:
            handler.wait_for_loading_collection(name, timeout=TIMEOUT)
            counted(handler, name, ROWS)

        begin = time.monotonic()
        self.each(lambda name: handler.load_collection(name, _async=True, timeout=TIMEOUT))
        self.each(served)
        return time.monotonic() - begin

    def idle(self, group: Quorate, handler: Handler, seconds: float) -> dict[str, float]:
        """Our calls a second to the root and data coordinators, by method."""
        relays = [Relay(Inside(group), role) for role in ("rootcoord", "datacoord")]
        time.sleep(SETTLING)  # what follows a load is no idling
        before = [len(relay.calls) for relay in relays]
        time.sleep(seconds)
        after = [len(relay.calls) for relay in relays]
        handler.release_collection(self.names[0], timeout=TIMEOUT)
        handler.load_collection(self.names[0], timeout=TIMEOUT)
        calls = Counter[str]()
        for relay, first, end in zip(relays, before, after, strict=True):
            if len(relay.calls) == end:
                raise Failed("a load passed a relay unseen, so its count says nothing")
            calls.update(relay.calls[first:end])
        self.relays = relays  # Milvus may have come to use them too
        return {method: number / seconds for method, number in sorted(calls.items())}

    def drop(self, group: Quorate, handler: Handler) -> tuple[float, int]:
        """Seconds from Milvus' end of the drops until nothing is left, and what is left if 30 s
        were not enough."""
        inside = Inside(group)

        def left() -> int:
            listed = json.loads(group.order("collection", "list", "-o", "json"))
            held = inside.distribution(1)
            return max(len(listed), len({it.collection for it in (*held.segments, *held.channels)}))

        def finished() -> bool:
            """Milvus answers a drop at once, and takes the channels from its data node later. Its
            record of the collection stays for hours, until the files are collected."""
            return not inside.keys.prefix(b"by-dev/meta/channelwatch/")

        if left() != len(self.names) or finished():
            raise Failed("the collections are not found before they are dropped")
        self.each(lambda name: handler.drop_collection(name, timeout=TIMEOUT))
        wait_for("Milvus to finish the drops", 300, finished)
        begin = time.monotonic()
        while (remaining := left()) and time.monotonic() < begin + GONE_WITHIN:
            time.sleep(0.2)
        return time.monotonic() - begin, remaining
