"""Asks again and again, and remembers when each answer came and whether it was right."""

import json
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from types import TracebackType
from typing import Self

import grpc

from harness.waiting import wait_for

TIMEOUT = 2  # seconds for one call; others are made meanwhile
SETTLED = 2.0


@dataclass(frozen=True)
class Answer:
    """Times are those of `time.monotonic`."""

    begin: float
    end: float
    error: str  # empty: the answer was right


class Wrong(Exception):
    """A success that is none: some rows are missing, or there are too many."""


class Meter:
    """Makes the call every so many seconds, though earlier ones still wait: but no more than `most`
    at a time, which would only burden a slow server. `with` begins and ends."""

    def __init__(self, name: str, every: float, most: int, call: Callable[[int], object]) -> None:
        self.name, self.every, self.call = name, every, call
        self.answers, self.wrong = list[Answer](), list[str]()
        self.ended = threading.Event()
        self.pool, self.free = ThreadPoolExecutor(most), threading.Semaphore(most)
        self.thread = threading.Thread(target=self.ask)

    def ask(self) -> None:
        due = time.monotonic()
        while not self.ended.wait(max(0, due - time.monotonic())):
            if self.free.acquire(blocking=False):
                self.pool.submit(self.once)
            due = max(due + self.every, time.monotonic())

    def once(self) -> None:
        begin, error = time.monotonic(), ""
        try:
            self.call(TIMEOUT)
        except Wrong as wrong:
            error = str(wrong)
            self.wrong.append(error)
        except grpc.RpcError as failure:
            error = f"{failure.code().name}: {failure.details()}"[:160]
        except Exception as failure:  # whatever it is: this call had no answer
            error = f"{type(failure).__name__}: {failure}"[:160]
        self.answers.append(Answer(begin, time.monotonic(), error))
        self.free.release()

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.ended.set()
        self.thread.join()
        self.pool.shutdown(wait=kind is None, cancel_futures=True)

    def settle(self, since: float, seconds: float) -> None:
        """Waits until every call of the last moments was answered rightly."""

        def look() -> bool:
            now = time.monotonic()
            recent = [it for it in list(self.answers) if it.begin > now - SETTLED]
            good = all(not it.error for it in recent)
            return now > since + SETTLED and good and len(recent) > SETTLED / self.every / 2

        wait_for(f"{self.name} to be right again", seconds, look)

    def whole_after(self, since: float) -> float:
        """How long after this moment there was a right answer that no later call was denied."""
        answers = [it for it in list(self.answers) if it.end >= since]
        failed = max((it.begin for it in answers if it.error), default=None)
        if failed is None:
            return 0.0
        right = (it.end for it in answers if not it.error and it.begin > failed)
        return round(min(right, default=time.monotonic()) - since, 2)

    def right_after(self, since: float) -> float | None:
        """Seconds until the first right answer to a call that began after this moment, and after
        every call that failed. None while there is no such answer."""
        answers = [it for it in list(self.answers) if it.begin > since]
        failed = max((it.begin for it in answers if it.error), default=since)
        return min((round(it.end - since, 2) for it in answers if it.begin > failed), default=None)

    def gap(self, since: float) -> float:
        """The longest time without a right answer."""
        answers = list(self.answers)
        ends = sorted(it.end for it in answers if not it.error and it.end >= since)
        edges = [since, *ends, max(it.end for it in answers)]
        return round(max(b - a for a, b in zip(edges, edges[1:], strict=False)), 2)

    def summary(self) -> dict[str, object]:
        errors = Counter(it.error for it in self.answers if it.error)
        return {
            "calls": len(self.answers),
            "wrong": len(self.wrong),
            "errors": dict(errors.most_common(5)),
        }

    def write(self, path: Path) -> None:
        """Each answer on a line of its own."""
        lines = [json.dumps(asdict(answer)) for answer in self.answers]
        path.write_text("\n".join(lines) + "\n")
