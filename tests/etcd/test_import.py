"""Imports many keys under steady writes, at two sizes, and gives them back to etcd."""

import argparse
import json
import random
import re
import threading
import time
from contextlib import closing
from pathlib import Path

import pytest

from filling import key
from harness.checks import require
from harness.command_line import Typed
from harness.etcd_server import PROGRAMS, Source, save
from harness.speed import IS_JUDGED
from harness.waiting import wait_for
from moving.judge import same
from moving.scene import Scene, populate, staged
from stores import etcd_version, memory_mib, note
from wire import Connection, Message, path, request

RATE, SECONDS = 500, 120
# Buffers fill up in a longer run. Keeping even 20 bytes for each of a million keys takes more.
SLACK_MIB = 16
# Otherwise the peak includes what the allocator keeps after it was freed, which varies by more.
ONLY_LIVE_MEMORY = {"MIMALLOC_PURGE_DELAY": "0", "MIMALLOC_ALLOW_THP": "0"}


class Steady(threading.Thread):
    """Overwrites, adds and deletes keys at a fixed rate, without waiting for the answers."""

    def __init__(self, endpoint: str, keys: int) -> None:
        super().__init__(daemon=True)
        self.endpoint, self.keys = endpoint, keys
        self.acknowledged, self.ended = 0, threading.Event()

    def answered(self, future: Message) -> None:
        self.acknowledged += future.code().name == "OK"

    def run(self) -> None:
        drawn, due = random.Random(1), time.monotonic()
        with closing(Connection(self.endpoint)) as connection:
            while not self.ended.wait(max(0, due - time.monotonic())):
                due += 10 / RATE
                for method in ["Put"] * 9 + ["DeleteRange"]:
                    sent = request(method, key=key(drawn.randrange(self.keys)))
                    if method == "Put":
                        sent.key += b"/new" * (drawn.random() < 0.15)
                        sent.value, sent.lease = drawn.randbytes(320), drawn.choice([0, 0, 0, 7])
                    call = connection.channel.unary_unary(path(method))
                    call.future(sent.SerializeToString(), 30).add_done_callback(self.answered)


def measured(typed: Typed) -> tuple[float, float]:
    """Seconds, and the kernel's peak of resident memory in MiB."""
    begin, peak = time.monotonic(), 0

    def ended() -> bool:
        nonlocal peak
        status = Path(f"/proc/{typed.process.popen.pid}/status").read_text()
        peak = max([peak, *map(int, re.findall(r"VmHWM:\s*(\d+)", status))])
        return not typed.process.running()

    wait_for(typed.line, 10 * SECONDS, ended)
    typed.succeeds()
    return round(time.monotonic() - begin, 1), round(peak / 1024, 1)


def move_in(scene: Scene, keys: int, figures: dict[str, float]) -> None:
    populate(scene.etcd, keys)
    scene.group.variables = scene.group.variables | ONLY_LIVE_MEMORY
    note(f"importing {keys} keys")
    writer, begin = Steady(scene.etcd.endpoints, keys), time.monotonic()
    writer.start()
    figures["import seconds"], figures["import MiB"] = measured(scene.copy())
    figures["writes a second"] = round(writer.acknowledged / (time.monotonic() - begin))
    switch = scene.switch("-o", "json")
    figures["switch seconds"], figures["switch MiB"] = measured(switch)
    writer.ended.set()
    writer.join()
    said = switch.said()
    figures["frozen ms"] = json.loads(said[said.index("{") : said.rindex("}") + 1])["frozen_ms"]
    figures["largest member MiB"] = max(memory_mib(scene.group, "VmHWM"))
    scene.revive()
    figures |= same(scene.etcd.endpoints, scene.group.endpoint(2))
    scene.etcd.stop()


def move_back(scene: Scene, figures: dict[str, float]) -> None:
    begin = time.monotonic()
    file = save(scene.group.endpoint(1), scene.data / "snapshot.db")
    figures["snapshot seconds"] = round(time.monotonic() - begin, 1)
    figures["snapshot MiB"] = file.stat().st_size >> 20
    for version, programs in PROGRAMS.items():
        name = f"etcd {etcd_version(programs)}"
        note(f"restoring with {name}")
        etcd = Source(scene.processes, scene.etcd.data, version=version)
        etcd.restore(file)
        # The file is marked as compacted at the next revision, where etcd then begins.
        served = same(etcd.endpoints, scene.group.endpoint(3), ahead=range(-1, 0))
        figures[f"keys served by {name}"] = served["keys"]
        etcd.ctl("put", "after", "the way back")
        etcd.stop()


@pytest.mark.defaults(keys=1_000_000)
def test_a_large_import_and_the_way_back(
    options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    small, large = dict[str, float](), dict[str, float]()
    for keys, figures in ((max(1, options.keys // 10), small), (options.keys, large)):
        found[f"{keys} keys"] = figures
        with staged(work, str(keys)) as scene:
            move_in(scene, keys, figures)
            if figures is large:
                move_back(scene, figures)
    rate = large["writes a second"]
    require(rate, "etcd took no writes during the import")
    if IS_JUDGED:
        require(large["import seconds"] <= SECONDS, f"the import took more than {SECONDS} s")
        require(rate >= 0.95 * RATE, f"etcd did not take {RATE} writes a second")
    for line in ("import MiB", "switch MiB"):
        require(large[line] <= small[line] + SLACK_MIB, f"{line} grows with the keys")
