"""Starts a group of three and a vector database, and searches while you kill their processes."""

import argparse
import asyncio
import contextlib
import math
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import numpy as np
import quorate

from . import vectors
from .database import COLLECTION, COLLECTION_ID, Database
from .processes import Processes, forget_other_groups
from .store import Array, Config, Store

RESTART_SECONDS = 20.0
# The demo has no backup to restore, so only its stale searches need what was removed.
KEEP_FILES_SECONDS = 300
PRINT_SECONDS = 2.0


async def start(processes: Processes, operator: quorate.Operator, store: Store) -> None:
    await operator.configure(
        zone_label="zone",
        stale_read_ms=KEEP_FILES_SECONDS * 1000,
        replace_dead_query_nodes=True,
        **store.config.garbage_settings(),
    )
    for zone in "ab":
        processes.start_worker("writer", f"writer-{zone}")
        for number in (1, 2):
            processes.start_worker("query", f"query-{zone}{number}", "--zone", zone)
    await processes.registered(operator, *processes.workers)
    await operator.create_collection(COLLECTION_ID, COLLECTION, store.channels)


async def revive(processes: Processes, name: str) -> None:
    while True:
        await asyncio.sleep(0.2)
        if processes.running[name].poll() is not None:
            print(f"{name} has ended; it starts again in {RESTART_SECONDS:g} s")
            await asyncio.sleep(RESTART_SECONDS)
            try:
                await processes.restart(name)
                print(f"{name} is now process {processes.running[name].pid}")
            except OSError as error:
                print(error)


async def search(database: Database, data: Array, ids: Array, counts: Counter[str]) -> None:
    """Replaces a row before each search, and compares the result with brute force."""
    random, due = np.random.default_rng(), 0.0
    while True:
        row = random.integers(min(len(data), 500), size=1)
        database.delete(ids[row])
        ids[row] = database.insert(data[row])
        query, began = data[random.integers(len(data))], time.monotonic()
        try:
            found = await database.search(query, accept_stale=True)
            last = f"{found.rows:,} rows in {(time.monotonic() - began) * 1000:.0f} ms"
            distances = np.square(data - query).sum(axis=1)
            best = np.sort(distances)[:10]
            recall = np.isin(ids[distances <= best[-1] * 1.0001], found.ids).sum() / len(best)
            is_exact = database.store.config.index == "Flat"
            is_wrong = found.rows != len(data) or (is_exact and recall < 1)
            counts.update(answered=1, stale=int(found.stale), wrong=int(is_wrong))
            last += f", recall {recall:.0%}"
        except quorate.QuorateError as error:
            counts["failed"] += 1
            last = str(error)
        if time.monotonic() >= due:
            due = time.monotonic() + PRINT_SECONDS
            print(f"{summary(counts)}; last: {last}")
        await asyncio.sleep(0.1)


def summary(counts: Counter[str]) -> str:
    return ", ".join(f"{counts[it]} {it}" for it in ("answered", "stale", "failed", "wrong"))


async def demo(
    options: argparse.Namespace, data: Array, processes: Processes, counts: Counter[str]
) -> None:
    rows = min(max(200, len(data) // 16), 20_000)
    config = Config(
        data.shape[1], index=options.index, segment_rows=rows, keep_files_seconds=KEEP_FILES_SECONDS
    )
    store = Store.create(processes.folder / "store", config)
    await processes.start_group()
    async with quorate.Client(processes.coordinators) as client, quorate.Router(client) as router:
        operator, database = quorate.Operator(client), Database(store, router)
        await start(processes, operator, store)
        print(f"inserting {len(data):,} vectors of {data.shape[1]} dimensions")
        ids = database.insert(data)
        while (await operator.describe(COLLECTION)).rows < len(data):
            await processes.starting("writer-a")
        await operator.load(COLLECTION, replicas=options.replicas)
        print(f"\nfiles and logs: {processes.folder}")
        print(f"health: {options.quorate} --coordinators {processes.coordinators} health\n")
        for name, process in sorted(processes.running.items()):
            member = processes.addresses.get(name)
            page = f"page: http://{member['http']}/" if member else ""
            print(f"  {name:<9} kill -9 {process.pid:<8} {page}".rstrip())
        print("\nKill any of them in another terminal. Ctrl-C stops all, and deletes the files.\n")
        reviving = (revive(processes, name) for name in processes.running)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(options.seconds):
                await asyncio.gather(search(database, data, ids, counts), *reviving)


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.py", description=__doc__)
    add = parser.add_argument
    add("files", nargs="*", type=Path, help=".npy or .fvecs; default: 1,797 handwritten digits")
    add("--replicas", type=int, choices=[1, 2], default=2, help="default: 2, one in each zone")
    add("--index", choices=["Flat", "HNSW32"], default="Flat", help="default: Flat, which is exact")
    add("--seconds", type=float, default=math.inf, help="stop after searching for so long")
    add("--quorate", metavar="PROGRAM", default="quorate", help="the coordinator to run")
    options = parser.parse_args()
    forget_other_groups()
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: signal.raise_signal(signal.SIGINT))
    signal.signal(signal.SIGINT, signal.default_int_handler)
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    counts: Counter[str] = Counter()
    try:
        first = vectors.read(options.files[0]) if options.files else vectors.digits()
        data = np.vstack([first, *(vectors.read(it, first.shape[1]) for it in options.files[1:])])
        if not shutil.which(options.quorate):
            raise ValueError(f"there is no program {options.quorate}: give --quorate")
        with (
            tempfile.TemporaryDirectory(prefix="vectordb-") as folder,
            contextlib.closing(Processes(options.quorate, Path(folder))) as processes,
            contextlib.suppress(KeyboardInterrupt),
        ):
            asyncio.run(demo(options, data, processes, counts))
    except (quorate.QuorateError, OSError, ValueError) as error:
        sys.exit(f"error: {error}")
    print(f"in all: {summary(counts)}")
    sys.exit(1 if counts["wrong"] else 0)


if __name__ == "__main__":
    main()
