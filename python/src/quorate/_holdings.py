"""A query node's duties: brings what it holds in line with its directives, and reports on it.

Under a new epoch or generation, copies are compared by content. That covers segments that were
kept, and the lower epochs of a restored group. Under the same ones, the first description stands.
"""

import asyncio
import errno
import functools
import heapq
import itertools
import os
from collections import Counter
from collections.abc import Callable

from ._acks import REPORT_ACKS_MAX, Acks
from ._client import Client, generation_of
from ._copies import Copy, Key, Sealed, Shard
from ._engine import Engine, Memory, Segment
from ._errors import shortened
from ._runtime import Tasks, Threads, ends_within, log, now
from ._session import Session
from .v1 import node_pb2 as pb

KEPT_MAX, FIGURES_MAX, FIGURE_MAX = 100_000, 10_000, 1 << 40
FAILURES = (pb.ITEM_RESULT_FAILED, pb.ITEM_RESULT_EXHAUSTED, pb.ITEM_RESULT_MISSING)
# What broke is not loaded again for so long. If it never answered, its queries may be to blame.
REFUSE_SECONDS, REFUSE_UNPROVEN_SECONDS = 60.0, 10.0
FIGURES_SECONDS = 2.0


class Holdings[S]:
    def __init__(
        self,
        client: Client,
        session: Session,
        engine: Engine[S],
        *,
        keep: bool,
        report_loads: bool,
        loads_max: int,
        load_timeout: float,
    ) -> None:
        self.session, self.engine = session, engine
        self.threads, self.tasks = Threads(), Tasks()
        # The last measurement, and the sizes of the segments in memory: then, and now.
        self.memory, self.measured_bytes, self.segment_bytes = Memory(), 0, 0
        self.held: dict[Key, Sealed[S] | Shard[S]] = {}
        # From an earlier session, by collection and segment; each with its replica of that time.
        self.kept: dict[tuple[int, int], tuple[int, Sealed[S]]] = {}
        self._client, self._keep, self._report_loads = client, keep, report_loads
        self._turns, self._load_timeout = asyncio.Semaphore(loads_max), load_timeout
        self._release_turns = asyncio.Semaphore(loads_max)
        self._wanted: dict[Key, pb.ItemDirective] = {}
        self._loading: dict[Key, tuple[Segment | None, asyncio.Task[None]]] = {}
        self._releasing: dict[Key, asyncio.Task[None]] = {}
        # Loads whose thread runs, or whose result is unwanted and not released yet.
        self._unfreed: Counter[Key] = Counter()
        self._following: dict[Key, asyncio.Task[None]] = {}
        self._acks: Acks[Key, pb.ItemAck] = Acks(session.hurry)
        self._views_due: dict[Key, int] = {}
        self._revision = 0
        self._keep_until = self._figures_at = now()
        # By collection and item: until when, and why.
        self._refused: dict[tuple[int, str | int], tuple[float, str]] = {}
        self._broken: dict[Key, pb.ItemAck] = {}  # failures of what was served

    def give_up(self, broken: Copy, why: str) -> None:
        """Frees the copy, reports it, and refuses it for a while, which tells `health` why."""
        key = next((key for key, it in self.held.items() if it is broken), None)
        if key is None:
            return
        name, collection = self.session.who.name, broken.collection_id
        log.error("%s gives up %s of collection %d: %s", name, key[1], collection, why)
        seconds = REFUSE_UNPROVEN_SECONDS if broken.good_query is None else REFUSE_SECONDS
        self._refuse(collection, key[1], seconds, why)
        self._drop(key)
        if key not in self._loading:  # else its reload replaces it
            self._answer(key, pb.ITEM_RESULT_FAILED, why)
            self._broken[key] = self._acks.latest[key]

    def _refuse(self, collection_id: int, item: str | int, seconds: float, why: str) -> None:
        self._refused = {name: it for name, it in self._refused.items() if now() < it[0]}
        self._refused[collection_id, item] = now() + seconds, why

    def _refusal(self, collection_id: int, item: str | int) -> str:
        until, why = self._refused.get((collection_id, item), (0.0, ""))
        return why if now() < until else ""

    def introduce(self, register: pb.Register) -> None:
        copies = self.held.items() if self._keep else ()
        held = [(key[0], it) for key, it in copies if isinstance(it, Sealed)]
        groups: dict[tuple[int, int], list[int]] = {}
        for replica, it in [*held, *self.kept.values()][:KEPT_MAX]:
            groups.setdefault((it.segment.collection_id, replica), []).append(it.segment.segment_id)
        for (collection, replica), ids in groups.items():
            register.kept.add(collection_id=collection, replica_id=replica, segment_ids=ids)

    def connected(self, *, is_restored: bool) -> None:
        # Time without a group does not count: nobody could ask for what is kept.
        self._keep_until = now() + self.session.granted.keep_ms / 1000
        if is_restored:
            self._acks.clear()
            self._views_due.clear()
            return
        shards = ((key, it) for key, it in self.held.items() if isinstance(it, Shard))
        self._views_due = {key: it.known for key, it in shards if it.known}

    def direct(self, directives: pb.Directives) -> None:
        put = {_key(it.key): it for it in directives.items}
        self._revision = directives.to_revision
        gone = {_key(it) for it in directives.items_gone}
        if directives.full:
            gone = self._wanted.keys() - put.keys()
        for key in gone:
            self._wanted.pop(key, None)
            self._broken.pop(key, None)
            self._acks.forget(key)
        self._wanted |= put
        for key in (*gone, *sorted(put, key=lambda key: put[key].low_priority)):
            self._reconcile(key)
        for notice in directives.views:
            self._want_view((notice.replica_id, notice.channel), notice.revision)

    def report(self, seq: int, report: pb.Report) -> None:
        if now() >= self._keep_until:
            self._release_kept()
        report.item_acks.extend(self._acks.report(seq))
        for ack in report.item_acks:
            if isinstance(shard := self.held.get(_key(ack.key)), Shard):
                ack.view_revision = shard.known
        for key in list(itertools.islice(self._views_due, REPORT_ACKS_MAX)):
            revision = self._views_due.pop(key)
            report.view_acks.add(replica_id=key[0], channel=str(key[1]), revision=revision)
        if self._views_due:
            self.session.hurry()
        report.memory_bytes, report.used_bytes = self.memory.total_bytes, self._used_bytes()
        report.cpus = os.cpu_count() or 0
        if self._report_loads and now() - self._figures_at >= FIGURES_SECONDS:
            report.item_loads.CopyFrom(self._figures())

    def renewed(self, message: pb.SessionResponse) -> None:
        for it in message.renewed.items:
            key = _key(it.key)
            if not it.verdict:  # it may not know enough to take over
                self._want_view(key, message.revision)
            # While an item moves away, its failure is not taken. It is repeated, since the move may
            # fail and leave the item here.
            elif it.verdict != pb.VERDICT_STALE or not self._was_broken_in(key, message.seq):
                self._acks.settle(key, message.seq)

    def _used_bytes(self) -> int:
        """As of now. The group would take what was released since the measurement for other use."""
        if not 0 < self.memory.used_bytes <= self.memory.total_bytes:
            return self.memory.used_bytes
        used = self.memory.used_bytes + self.segment_bytes - self.measured_bytes
        return min(max(used, 1), self.memory.total_bytes)

    def _was_broken_in(self, key: Key, seq: int) -> bool:
        return self._acks.was_in(key, seq) and self._acks.latest[key] == self._broken.get(key)

    def is_loading(self) -> bool:
        """Whether the group would suspect an item if the node died now."""
        return bool(self._loading or self._acks.pending)

    def is_idle(self) -> bool:
        return not self._wanted

    async def end(self, *, keep: bool) -> None:
        for key, copy in list(self.held.items()):
            if keep and isinstance(copy, Sealed):
                name = (copy.segment.collection_id, copy.segment.segment_id)
                if name not in self.kept:
                    self.kept[name] = key[0], copy
                    del self.held[key]
        self.direct(pb.Directives(full=True))
        if not keep:
            self._release_kept()

    def _reconcile(self, key: Key) -> None:
        want = self._wanted.get(key)
        if key in self._loading:
            if want and not want.release and _content(want) == self._loading[key][0]:
                return
            self._loading.pop(key)[1].cancel()
        if want and not want.release:
            self._serve(key, want)
        elif key in self.held:
            self._drop(key)
        elif want and key not in self._releasing and key not in self._unfreed:
            self._answer(key, pb.ITEM_RESULT_RELEASED)

    def _serve(self, key: Key, want: pb.ItemDirective) -> None:
        content, name = _content(want), (want.collection_id, want.key.segment_id)
        if key not in self.held and name in self.kept and self.kept[name][1].segment == content:
            self.held[key] = self.kept.pop(name)[1]
        copy, answered = self.held.get(key), self._acks.latest.get(key)
        if isinstance(copy, Shard):
            copy.want(self._revision)
            if copy.known:
                self._answer(key, pb.ITEM_RESULT_LOADED)
        elif copy and copy.segment == content:
            copy.generations.add(generation_of(self._revision))
            self._answer(key, pb.ITEM_RESULT_LOADED)
        elif answered and answered.epoch == want.epoch and answered.result in FAILURES:
            pass  # the group says when to try again
        elif why := self._refusal(want.collection_id, key[1]):
            self._answer(key, pb.ITEM_RESULT_FAILED, why)
        else:
            self._loading[key] = content, self.tasks.start(self._load(key, want))

    async def _load(self, key: Key, want: pb.ItemDirective) -> None:
        def load() -> Sealed[S] | Shard[S]:
            if segment := _content(want):
                return Sealed(segment, self.engine.load(segment), self.engine.release)
            leader = self.engine.lead(want.collection_id, want.key.channel)
            return Shard(want.collection_id, leader, functools.partial(self._view_known, key))

        try:
            copy = await self._in_turn(key, load)
        except Exception as error:
            log.exception("cannot load %s", key[1])
            del self._loading[key]
            self._answer(key, _failure(error), f"{type(error).__name__}: {error}")
            return
        del self._loading[key]
        if key in self.held:  # it was served during its reload
            self._drop(key)
        self.held[key] = copy
        if isinstance(copy, Shard):
            self._following[key] = self.tasks.start(copy.follow(self._client, key))
        self._reconcile(key)

    async def _in_turn(
        self, key: Key, load: Callable[[], Sealed[S] | Shard[S]]
    ) -> Sealed[S] | Shard[S]:
        def announced() -> Sealed[S] | Shard[S]:
            with self.session.renewer.loading(self._load_timeout):
                return load()

        async with self._turns:
            await self.session.catch_up()
            self._unfreed[key] += 1
            loading = self.threads.start(announced)
            in_time = self.tasks.start(ends_within(loading, self._load_timeout))
            try:
                if not await asyncio.shield(in_time):
                    raise TimeoutError(f"the load hangs: no result in {self._load_timeout:g} s")
            except BaseException:
                self.tasks.start(self._abandon(key, loading, in_time))
                raise
            self._count_freed(key)
            self.segment_bytes += _size(loading.result())
            return loading.result()

    async def _abandon(
        self, key: Key, loading: asyncio.Future[Sealed[S] | Shard[S]], in_time: asyncio.Task[bool]
    ) -> None:
        """A thread cannot be stopped, and the group gives its memory to others once the release is
        acknowledged. So that waits for the thread, unless it hangs.
        """

        async def discard() -> None:
            if not loading.exception():
                self.segment_bytes += _size(loading.result())
                await self._release(loading.result())

        if await in_time:
            await discard()
        else:
            loading.add_done_callback(lambda _: self.tasks.start(discard()))
        self._count_freed(key)
        self._reconcile(key)

    def _count_freed(self, key: Key) -> None:
        self._unfreed[key] -= 1
        if not self._unfreed[key]:
            del self._unfreed[key]

    def _drop(self, key: Key) -> None:
        def released(task: asyncio.Task[None]) -> None:
            if self._releasing.get(key) is task:
                del self._releasing[key]
                self._reconcile(key)

        if key in self._following:
            self._following.pop(key).cancel()
            self._views_due.pop(key, None)
        self._releasing[key] = self.tasks.start(self._release(self.held.pop(key)))
        self._releasing[key].add_done_callback(released)

    async def _release(self, copy: Copy) -> None:
        """One that fails counts as done: what it leaves shows in the memory that is reported."""

        async def release() -> None:
            while copy.searches:
                await asyncio.wait(copy.searches)
            try:
                async with self._release_turns:
                    await asyncio.shield(self.threads.start(copy.release))
            except Exception:
                log.exception("a release failed")

        if not await ends_within(self.tasks.start(release()), self._load_timeout):
            log.error("a release hangs: no result in %g s", self._load_timeout)
        self.segment_bytes -= _size(copy)

    def _release_kept(self) -> None:
        while self.kept:
            self.tasks.start(self._release(self.kept.popitem()[1][1]))

    def _want_view(self, key: Key, revision: int) -> None:
        if isinstance(shard := self.held.get(key), Shard):
            shard.want(revision)

    def _view_known(self, key: Key) -> None:
        if isinstance(shard := self.held.get(key), Shard) and shard.known:
            self._views_due[key] = shard.known
            self._answer(key, pb.ITEM_RESULT_LOADED)
            self.session.hurry()

    def _answer(self, key: Key, result: pb.ItemResult, why: str = "") -> None:
        want = self._wanted[key]
        ack = pb.ItemAck(key=want.key, epoch=want.epoch, result=result, reason=shortened(why))
        self._acks.give(key, ack)

    def _figures(self) -> pb.ItemLoads:
        seconds, self._figures_at = now() - self._figures_at, now()
        figures = pb.ItemLoads()
        for key, copy in heapq.nlargest(FIGURES_MAX, self.held.items(), lambda it: it[1].cost):
            if load := round(min(copy.cost / seconds, FIGURE_MAX)):
                figures.items.add(key=self._wanted[key].key, load=load)
        for copy in self.held.values():
            copy.cost = 0.0
        return figures


def _key(key: pb.ItemKey) -> Key:
    return key.replica_id, key.channel or key.segment_id


def _size(copy: Copy) -> int:
    return copy.segment.memory_bytes if isinstance(copy, Sealed) else 0


def _content(want: pb.ItemDirective) -> Segment | None:
    if want.key.channel:
        return None
    return Segment(
        collection_id=want.collection_id,
        partition_id=want.partition_id,
        segment_id=want.key.segment_id,
        channel=want.channel,
        rows=want.rows,
        memory_bytes=want.bytes,
        metadata=want.metadata,
        level_zero=want.level_zero,
        indexed=want.indexed,
        field_ids=tuple(want.field_ids),
    )


def _failure(error: Exception) -> pb.ItemResult:
    if isinstance(error, FileNotFoundError):
        return pb.ITEM_RESULT_MISSING
    if isinstance(error, MemoryError) or getattr(error, "errno", 0) in (errno.ENOSPC, errno.ENOMEM):
        return pb.ITEM_RESULT_EXHAUSTED
    return pb.ITEM_RESULT_FAILED
