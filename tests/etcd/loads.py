"""What the heavy clients of `crowd` do. Each load checks its answers, and says what it got."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from filling import RECORD_BYTES, Watchers, fill, first, key
from harness.checks import Failed
from wire import Connection, Fields, Refused, Stream, decode, get, put, request

FULL = 300_000
PATIENCE = 300


class Loads:
    def __init__(self, keys: int) -> None:
        self.keys, self.leader, self.follower = keys, "", ""
        self.missing, self.resume_from = range(keys), 0
        self.recent = range(keys - self.scaled(90_000), keys)
        self.all: dict[str, Callable[[], str]] = {
            "watches that resume": self.resume,
            "delete beside watches": self.delete,
            "reads at once": self.reads,
            "ranges in a transaction": lambda: self.ranges(self.leader, []),
            "ranges and a put at a follower": lambda: self.ranges(self.follower, [put(b"mark")]),
            "watchers that do not read": self.stalled,
        }

    def scaled(self, number: int) -> int:
        return max(1, number * self.keys // FULL)

    def prepare(self) -> None:
        """Every load begins with all keys."""
        with closing(Connection(self.leader, PATIENCE)) as connection:
            if not self.resume_from:
                fill(connection, range(self.recent.start))
                self.resume_from, self.missing = connection.revision() + 1, self.recent
            fill(connection, self.missing)
        self.missing = range(0)

    def resume(self) -> str:
        count = self.scaled(4000)
        numbers = self.recent[:: len(self.recent) // count][:count]
        watches = [{"key": key(it), "start_revision": self.resume_from} for it in numbers]
        with closing(Watchers(self.leader, watches)) as watchers:
            watchers.each_hears_once()
        return f"{count} watches, {len(self.recent)} changes back"

    def delete(self) -> str:
        self.missing = range(self.scaled(110_000))
        watches = [{"key": b"other/%d" % it} for it in range(self.scaled(1000))]
        with (
            closing(Watchers(self.leader, watches, each=250)) as watchers,
            closing(Connection(self.leader, PATIENCE)) as connection,
        ):
            deleted = connection.call("DeleteRange", **first(len(self.missing))).deleted
            watchers.touch(connection)
            watchers.each_hears_once()
        if deleted != len(self.missing):
            raise Failed(f"{deleted} keys were deleted, not {len(self.missing)}")
        return f"{deleted} keys, {len(watches)} watches"

    @staticmethod
    def megabytes(endpoint: str, keys: int, method: str, fields: Fields) -> float:
        """Of an answer that must hold so many keys. Decoding it would take the members' time."""
        with closing(Connection(endpoint, PATIENCE)) as connection:
            size = len(connection.raw(method, request(method, **fields).SerializeToString()))
        if size < keys * RECORD_BYTES:
            raise Failed(f"{size} bytes cannot hold {keys} keys")
        return size / 1e6

    def reads(self) -> str:
        keys = self.scaled(50_000_000 // RECORD_BYTES)
        with ThreadPoolExecutor(60) as pool:
            asked = (self.leader, keys, "Range", first(keys))
            calls = [pool.submit(self.megabytes, *asked) for _ in range(60)]
        return f"{len(calls)} answers of {min(it.result() for it in calls):.1f} MB"

    def ranges(self, endpoint: str, writes: list[Fields]) -> str:
        keys = self.scaled(25_000_000 // RECORD_BYTES)
        reads = [get(**first(keys))] * (128 - len(writes))
        try:
            size = self.megabytes(endpoint, keys * len(reads), "Txn", {"success": reads + writes})
        except Refused as refused:
            # At full size the answer is beyond the 2 GiB that a message can have.
            if refused.status.code != "RESOURCE_EXHAUSTED":
                raise
            return f"refused: {refused.status.text}"
        return f"an answer of {size:.0f} MB"

    def stalled(self) -> str:
        count = self.scaled(120_000)
        with ExitStack() as stack:
            for _ in range(40):
                # Or gRPC widens its window, and reads for us.
                connection = Connection(self.leader, PATIENCE, ("grpc.http2.bdp_probe", 0))
                stack.callback(connection.close)
                stream = stack.enter_context(closing(Stream(connection, "Watch", reading=False)))
                stream.send(create_request=first(self.keys) | {"prev_kv": True})
                if decode("Watch", next(stream.call)).canceled:
                    raise Failed("a watch was refused")
            fill(stack.enter_context(closing(Connection(self.leader, PATIENCE))), range(count))
        return f"{count} keys written again"
