"""Many keys of 350 bytes, and many watches."""

import random
from concurrent.futures import ThreadPoolExecutor

from harness.checks import Failed
from wire import Connection, Fields, Stream, put

RECORD_BYTES = 350
PUTS = 128  # in one transaction
WATCHES = 1000  # on one stream


def key(number: int) -> bytes:
    return b"by-dev/meta/segment/%010d" % number


def first(count: int) -> Fields:
    return {"key": key(0), "range_end": key(count)}


def fill(connection: Connection, numbers: range) -> None:
    """The values are random, so that compression gains nothing."""
    size = RECORD_BYTES - len(key(0))

    def write(at: int) -> None:
        steps = [put(key(number), random.randbytes(size)) for number in numbers[at : at + PUTS]]
        connection.call("Txn", success=steps)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write, range(0, len(numbers), PUTS)))


class Watchers:
    """Returns once all watches are created."""

    def __init__(self, endpoint: str, watches: list[Fields], each: int = WATCHES) -> None:
        shares = [watches[at : at + each] for at in range(0, len(watches), each)]
        self.streams = {Stream(Connection(endpoint, 300), "Watch"): share for share in shares}
        self.heard = {stream: list[bytes]() for stream in self.streams}
        for stream, share in self.streams.items():
            for fields in share:
                stream.send(create_request=fields)
        for stream, share in self.streams.items():
            created = 0
            while created < len(share):
                created += self.read(stream)

    def read(self, stream: Stream) -> bool:
        answer = stream.receive()
        if answer.canceled:
            raise Failed(f"a watch was cancelled: {answer.cancel_reason or 'compacted'}")
        self.heard[stream] += [event.kv.key for event in answer.events]
        return bool(answer.created)

    def touch(self, connection: Connection) -> None:
        """Writes the first key of each watch."""
        steps = [put(fields["key"]) for share in self.streams.values() for fields in share]
        for at in range(0, len(steps), PUTS):
            connection.call("Txn", success=steps[at : at + PUTS])

    def each_hears_once(self) -> None:
        for stream, share in self.streams.items():
            while len(self.heard[stream]) < len(share):
                self.read(stream)
            if sorted(self.heard[stream]) != sorted(fields["key"] for fields in share):
                raise Failed("watches heard of the wrong keys")

    def close(self) -> None:
        for stream in self.streams:
            stream.close()
            stream.connection.close()
