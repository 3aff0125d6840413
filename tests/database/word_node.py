"""A query node for words, whose queries say what they cost. It notes events in NAME.events.

| query | does |
|---|---|
| `alone SECONDS` | sleeps, one search at a time |
| `sleep SECONDS` | sleeps, beside any others |
| `hold` | waits until the file `go` is there |
| `fatal SECONDS WORD` | sleeps and ends the process, in every segment whose word begins so |

Any query ends the process in a segment with the word `toxic`, until the file `mended` is there.
"""

import asyncio
import os
import signal
import sys
import threading
import time
from pathlib import Path

import quorate


class Costly(quorate.Engine[bytes]):
    def __init__(self, stem: Path) -> None:
        self.stem, self.lock = stem, threading.Lock()

    def load(self, segment: quorate.Segment) -> bytes:
        time.sleep(0.1)
        return segment.metadata

    def search(self, loaded: bytes, query: bytes) -> bytes:
        word, (what, seconds, prefix, *_) = loaded.decode(), f"{query.decode()}   ".split(" ")
        self.note(what or "plain", word)
        if what == "alone":
            with self.lock:
                time.sleep(float(seconds))
        elif what in ("sleep", "fatal"):
            time.sleep(float(seconds))
        while what == "hold" and not self.stem.with_name("go").exists():
            time.sleep(0.02)
        is_toxic = word == "toxic" and not self.stem.with_name("mended").exists()
        if is_toxic or (what == "fatal" and word.startswith(prefix)):
            os.kill(os.getpid(), signal.SIGKILL)
        return loaded

    def memory(self) -> quorate.Memory:
        return quorate.Memory(16 << 30, 1 << 30)

    def note(self, event: str, word: str) -> None:
        with self.stem.with_suffix(".events").open("a") as file:
            file.write(f"{event} {word}\n")


async def serve(name: str, store: Path) -> None:
    async with quorate.Client() as client:
        await quorate.QueryNode(client, name, Costly(store.with_name(name))).run()


if __name__ == "__main__":
    asyncio.run(serve(sys.argv[2], Path(sys.argv[3])))
