"""Thousands of leases and many watches, over changes of the leader.

No renewed lease ends, every other one ends in time, and each watch is told every change once.
"""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import grpc

from harness.checks import Failed
from harness.etcd_client import Client, kv, rpc
from harness.groups import MEMBERS, Group
from harness.waiting import wait_for
from lab.watcher import Watcher

WATCHES, STREAMS = 100, 10
LATE = 5.0  # seconds that a lease may live longer than it must


class Leases:
    """Each lease holds one key; every second one is renewed."""

    def __init__(self, group: Group, number: int, ttl: int, found: dict[str, object]) -> None:
        self.group, self.number, self.ttl, self.found = group, number, ttl, found
        self.client = Client(group.endpoints)
        self.begin = dict[bytes, tuple[float, float]]()  # when its lease was asked for, and known
        self.kept = dict[int, bytes]()  # the renewed ones, with their keys
        self.renewed = set[bytes]()
        self.written = set[tuple[bytes, int]]()
        self.refused, self.unknown, self.ended = list[bytes](), 0, threading.Event()

    def key(self, number: int) -> bytes:
        return f"leases/{number % WATCHES:02}/{number}".encode()

    def grant(self, number: int) -> None:
        key, asked = self.key(number), time.monotonic()
        lease = self.client.leases.LeaseGrant(rpc.LeaseGrantRequest(TTL=self.ttl), timeout=30).ID
        known = time.monotonic()
        self.write(key, b"", lease)
        self.begin[key] = (asked, known)
        if number % 2:
            self.kept[lease] = key
            self.renewed.add(key)

    def write(self, key: bytes, value: bytes, lease: int = 0) -> None:
        request = rpc.PutRequest(key=key, value=value, lease=lease)
        answer = self.client.keys.Put(request, timeout=30)
        self.written.add((key, answer.header.revision))

    def renewals(self, broken: threading.Event) -> Iterator[object]:
        """As etcd's client does: one stream for all, each lease every third of its time."""
        while not self.ended.is_set() and not broken.is_set():
            for lease in list(self.kept):
                yield rpc.LeaseKeepAliveRequest(ID=lease)
            broken.wait(self.ttl / 3)

    def renew(self) -> None:
        while not self.ended.is_set():
            broken = threading.Event()
            try:
                for answer in self.client.leases.LeaseKeepAlive(self.renewals(broken)):
                    if answer.TTL <= 0:
                        self.refused.append(self.kept[answer.ID])
            except grpc.RpcError:
                time.sleep(0.1)
            broken.set()

    def change(self) -> None:
        """Changes something for each watch, again and again."""
        number = 0
        while not self.ended.wait(0.005):
            number += 1
            try:
                self.write(f"leases/{number % WATCHES:02}/changes".encode(), b"%d" % number)
            except grpc.RpcError:
                self.unknown += 1  # a watch may see it, or not

    def run(self, only_measure: bool) -> None:
        watchers = self.watch()
        renewing = [threading.Thread(target=it) for it in (self.renew, self.change)]
        begin = time.monotonic()
        for thread in renewing:
            thread.start()
        try:
            with ThreadPoolExecutor(100) as pool:
                list(pool.map(self.grant, range(self.number)))
            self.found["seconds to grant"] = round(time.monotonic() - begin, 1)
            for _ in range(3):
                killed = self.group.kill_leader()
                self.group.start_member(killed)
                self.group.caught_up(killed)
            last = max(known for _, known in self.begin.values()) + self.ttl + 2 * LATE
            wait_for("the leases to end", last - time.monotonic() + 60, lambda: self.over(last))
        finally:
            self.ended.set()
            for thread in renewing:
                thread.join()
        problems = self.judge(watchers)
        if problems and not only_measure:
            raise Failed(f"{len(problems)} faults, such as: {'; '.join(problems[:5])}")

    def over(self, last: float) -> bool:
        """Whether half of the keys are gone, and long enough to see one too many go."""
        time.sleep(0.5)
        return time.monotonic() > last and self.left() <= self.number // 2

    def left(self) -> int:
        return len(self.client.prefix(b"leases/")) - WATCHES

    def watch(self) -> list[Watcher]:
        revision = self.client.keys.Range(rpc.RangeRequest(key=b"x"), timeout=10).header.revision
        prefixes = [f"leases/{number:02}/".encode() for number in range(WATCHES)]
        watchers = list[Watcher]()
        for number in range(STREAMS):
            endpoints = [self.group.endpoint(MEMBERS[(number + at) % 3]) for at in range(3)]
            watchers.append(Watcher(endpoints, prefixes[number::STREAMS], revision + 1))
            watchers[-1].start()
        return watchers

    def judge(self, watchers: list[Watcher]) -> list[str]:
        """What was told must lead to what is there, and hold all that was written."""
        problems, lives = (
            [f"{key!r} was refused its renewal" for key in self.refused],
            list[float](),
        )
        for watcher in watchers:
            for prefix, events in watcher.events.items():
                there = self.client.prefix(prefix)
                wait_for(f"the watch of {prefix!r}", 20, partial(leads_to, events, there))
                told = {(event.kv.key, event.kv.mod_revision) for _, event in events}
                missed = {it for it in self.written if it[0].startswith(prefix)} - told
                problems += [f"{key!r} at {revision} was never told" for key, revision in missed]
                for when, event in events:
                    if event.type == kv.Event.DELETE:
                        problems += self.ended_well(event.kv.key, when, lives)
            watcher.end()
            problems += watcher.errors
        self.found |= {
            "leases": self.number,
            "ended": len(lives),
            "shortest and longest life": [round(min(lives), 1), round(max(lives), 1)],
            "changes told": sum(len(it) for watcher in watchers for it in watcher.events.values()),
            "streams opened again": sum(watcher.reopened for watcher in watchers),
        }
        return problems

    def ended_well(self, key: bytes, when: float, lives: list[float]) -> Iterator[str]:
        """Whether this lease had to end, and did so in time."""
        asked, known = self.begin[key]
        lives.append(when - known)
        if key in self.renewed:
            yield f"{key!r} ended although it was renewed"
        elif when < asked + self.ttl:
            yield f"{key!r} ended {asked + self.ttl - when:.1f} s early"
        elif when > known + self.ttl + LATE:
            yield f"{key!r} ended {when - known - self.ttl:.1f} s late"


def leads_to(events: list[tuple[float, Any]], there: dict[bytes, bytes]) -> bool:
    """Whether someone who was told these events knows these keys."""
    keys = dict[bytes, bytes]()
    for _, event in list(events):
        if event.type == kv.Event.PUT:
            keys[event.kv.key] = event.kv.value
        else:
            del keys[event.kv.key]
    return keys == there
