"""Old members return after a recover or a restore, while etcdctl uses all three addresses."""

import json
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from threading import Event
from typing import NamedTuple

from harness.checks import Failed
from harness.groups import Quorate
from harness.paths import ETCDCTL
from harness.processes import Command
from harness.waiting import wait_for

FENCED_WITHIN, WATCHED_FOR = 2.0, 5.0
CALLS = (["put", "key", "value"], ["get", "key"], ["get", "key", "--consistency=s"])


class Answer(NamedTuple):
    begun: float
    ended: float
    cluster: int | None  # None: the call failed


def call(endpoints: str, words: list[str]) -> Answer:
    begun = time.monotonic()
    command: Command = [ETCDCTL, f"--endpoints={endpoints}", "--command-timeout=1s", "-w=json"]
    done = subprocess.run([*command, *words], capture_output=True, check=False)
    cluster = json.loads(done.stdout)["header"]["cluster_id"] if done.returncode == 0 else None
    return Answer(begun, time.monotonic(), cluster)


def keep_calling(endpoints: str, answers: list[Answer], over: Event) -> None:
    calls = cycle(CALLS)
    while not over.is_set():
        answers.append(call(endpoints, next(calls)))


def replace(group: Quorate, how: str) -> None:
    """Leaves member 1 as a new group, and all three stopped."""
    backup = str(group.data / "backup")
    group.order("snapshot", "save", backup)
    group.stop()
    if how == "recover":
        group.order("member", "recover", "--data-dir", str(group.data / "1"), "--yes")
        return
    shutil.rmtree(group.data / "1")
    group.start_empty(1)
    group.order("snapshot", "restore", backup, group.addresses(1))
    group.terminate(1)


def trial(group: Quorate, how: str, order: tuple[int, ...]) -> dict[str, float]:
    """Starts the members in this order."""
    group.start()
    old = wait_for("a write", 10, lambda: call(group.endpoints, CALLS[0]).cluster)
    replace(group, how)
    answers, over = list[Answer](), Event()
    with ThreadPoolExecutor() as pool:
        try:
            caller = pool.submit(keep_calling, group.endpoints, answers, over)
            for member in order[:-1]:
                group.start_empty(member)
            wait_for("an answer", 30, lambda: any(one.cluster for one in answers))
            if order[:2] == (2, 3):
                group.caught_up(2)
            met = time.monotonic()
            group.start_member(order[-1])
            wait_for("calls", 30, lambda: answers[-1].begun > met + WATCHED_FOR)
        finally:
            over.set()
    caller.result()
    last = max([met, *(one.ended for one in answers if one.cluster == old)]) - met
    later = [one.cluster for one in answers if one.begun > met + FENCED_WITHIN]
    if last > FENCED_WITHIN or None in later:
        failed = later.count(None)
        raise Failed(f"{how} {order}: the old group answered after {last:.1f} s; {failed} failed")
    group.stop()
    return {"last_old_answer_s": round(last, 2), "later_calls": len(later)}
