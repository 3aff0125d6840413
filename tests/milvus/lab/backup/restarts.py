"""A sound group and its Milvus restart while the bucket is up, slow or down. No start is held."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pymilvus import Collection

from harness.checks import require
from harness.processes import Processes
from harness.waiting import wait_for
from lab import story
from lab.backup.bucket import Scene
from lab.milvus import BRISK, Standalone
from lab.moving.cleanup import HASTY, ROWS
from lab.moving.guards import HELD, until_sessions_end

# Whether garbage collection is paused once Milvus is healthy. A slow answer may have come by then.
PAUSES = {"up": False, "slow": None, "very slow": None, "down": True, "mute": True}
DELAY_SECONDS = {"slow": 1, "very slow": 8}  # of each request


@contextmanager
def bucket_is(state: str, scene: Scene) -> Iterator[None]:
    scene.relay.delay_seconds = DELAY_SECONDS.get(state, 0)
    scene.relay.is_silent = state == "mute"
    if state == "down":
        scene.store.process.kill()
    yield
    if state == "down":
        scene.store.start()
    scene.relay.delay_seconds, scene.relay.is_silent = 0, False
    scene.relay.reset()


def restart(state: str, scene: Scene, milvus: Standalone) -> float:
    """Returns the seconds until Milvus is healthy."""
    group = scene.group
    milvus.stop()
    # Before the group stops, or this wait would give a slow bucket a head start.
    until_sessions_end(group)
    scene.caught_up()
    group.stop()
    with bucket_is(state, scene):
        group.start()
        begin = time.monotonic()
        milvus.start()
        seconds = round(time.monotonic() - begin, 1)
        log = milvus.running["standalone"].log.read_text(errors="replace")
        require(not any(it in log for it in HELD), f"{state}: the start was refused")
        is_paused = group.reports("milvus_cleanup_off")
        require(PAUSES[state] in (None, is_paused), f"{state}: paused is {is_paused}")
        books = Collection("books")
        books.load(timeout=60)
        rows = len(books.query("id >= 0", timeout=30))
        require(rows == ROWS, f"{state}: {rows} of {ROWS} rows")
        books.release(timeout=60)
    wait_for("the pause to end", 120, lambda: not group.reports("milvus_cleanup_off"))
    return seconds


def run(times: int, data: Path, found: dict[str, object]) -> None:
    with Processes(data / "logs") as processes:
        scene = Scene(processes, data, tls=False)
        scene.group.start()
        milvus = Standalone(processes, data / "milvus", scene.group)
        milvus.settings |= BRISK | HASTY
        milvus.start()
        story.connect()
        story.filled(ROWS, "books", 1).release()
        for state in PAUSES:
            seconds = [restart(state, scene, milvus) for _ in range(times)]
            found[f"seconds until Milvus is healthy, if the bucket is {state}"] = seconds
