"""Whatever was deleted by the list of garbage, any time within the retention can be restored."""

import asyncio
import dataclasses
import json
import math
import shutil
import time
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from random import Random

from cluster import WRITERS, Cluster
from harness.waiting import until
from service import CONFIG
from supervisor import Supervisor
from tenants import Tenant, Tenants
from vectordb.processes import MEMBERS

RETENTION_SECONDS = 20
NODES = ("a1", "b1")


@dataclass
class Moment:
    at: float  # on the wall clock, which the group's log follows
    tenants: list[Tenant]

    @property
    def flag(self) -> str:
        return f"--at={datetime.fromtimestamp(self.at, UTC):%Y-%m-%dT%H:%M:%S.%f}"[:-3] + "Z"


class Story:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.tenants = cluster, Tenants(cluster)
        self.backups = cluster.folder / "backups"
        self.generation = 0

    async def live(self, seconds: float) -> list[Moment]:
        """Whole rounds of about 6 s with writes. After each, one tenant goes and another comes."""
        tenants, moments = self.tenants, list[Moment]()
        writing = self.cluster.beside(tenants.keep_writing())
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for _ in range(12):
                await asyncio.sleep(tenants.random.uniform(0.1, 0.7))
                moments.append(Moment(time.time(), list(tenants.served)))
            await asyncio.sleep(0.1)  # so that the drop is not in the same millisecond
            await tenants.drop(tenants.busy[0])
            tenants.served.append(await tenants.add())
            tenants.busy.append(tenants.served[-1])
        writing.cancel()
        return moments

    async def lose_everything(self) -> float:
        """All but the store and the backup. Returns the time up to which files were deleted."""

        async def is_backed_up() -> bool:
            status = await self.cluster.cli("status", "--output=json", check=False)
            backup = json.loads(status.stdout).get("backup") or {}
            return bool(backup.get("through_ms", 0) >= ended * 1000)

        self.cluster.kill(*WRITERS, *NODES)
        ended = time.time()
        await self.cluster.operator.allocate_ids(1)  # a backup ends with its last write
        await until("the backup has caught up", is_backed_up)
        self.cluster.kill(*MEMBERS)
        return ended

    async def restore(self, moment: Moment, file: Path | None = None) -> None:
        """Into new nodes, which have to load every file of that time, and read the logs from it."""
        cluster, tenants = self.cluster, self.tenants
        for name in MEMBERS:
            shutil.rmtree(cluster.folder / name)
        await asyncio.gather(*map(cluster.restart, MEMBERS))
        self.generation += 1
        source = [str(file)] if file else [str(self.backups), moment.flag]
        flag = f"--generation={self.generation}"
        await cluster.cli("backup", "restore", *source, flag, *cluster.members)
        for name in NODES:
            await cluster.restart(name)
        tenants.served, tenants.busy = list(moment.tenants), moment.tenants[-3:]
        tenants.meanings = {(it.name, it): math.inf for it in moment.tenants}
        names = {it.name for it in await cluster.operator.collections()}
        assert names == {it.name for it in moment.tenants}
        try:
            await tenants.answer()
        finally:
            Supervisor(cluster).check_events()

    async def resume_writing(self) -> None:
        """And deleting, for which a restored group needs consent."""
        await self.cluster.follow_advice("garbage_held", "settings set")
        assert not await self.cluster.health_says("garbage_held")
        for name in WRITERS:
            await self.cluster.restart(name)

    def copy(self, source: Path, target: Path) -> None:
        for folder in ("store", "backups"):
            shutil.rmtree(target / folder, ignore_errors=True)
            shutil.copytree(source / folder, target / folder)


def retained(moments: list[Moment], ended: float) -> list[Moment]:
    return [it for it in moments if it.at > ended - RETENTION_SECONDS]


async def test_restores_within_the_retention(work: Path) -> None:
    random = Random(1)
    config = dataclasses.replace(CONFIG, keep_files_seconds=RETENTION_SECONDS)
    cluster = Cluster(work, config)
    cluster.member_flags = [f"--backup-to={work / 'backups'}"]
    async with cluster.group():
        story, store = Story(cluster), cluster.store
        await cluster.add_nodes(*NODES)
        await story.tenants.serve(6, busy=3)
        first_files, first_dropped = set(store.segment_files()), story.tenants.busy[0]
        earlier = await story.live(2 * RETENTION_SECONDS)
        saved = Moment(time.time(), list(story.tenants.served))
        await cluster.cli("backup", "save", str(work / "saved"))
        later = [saved, *await story.live(1)]
        ended = await story.lose_everything()
        moments = retained(earlier + later, ended)
        assert saved in moments
        deleted = first_files - set(store.segment_files())
        assert deleted and not (store.root / first_dropped.judge.database.channels[0]).exists()
        with_holes = [it for it in store.root.glob("*/log") if it.read_bytes()[:1] == b"\0"]
        print(f"{len(deleted)} of the first files were deleted, and {len(with_holes)} logs trimmed")
        assert with_holes

        too_old = [str(story.backups), earlier[0].flag, "--dry-run"]
        plan = await cluster.cli("backup", "restore", *too_old)
        assert f'"{first_dropped.name}"' in plan.stdout + plan.stderr

        # Each begins with the store as it was then, since these restores take longer than it keeps.
        story.copy(work, work / "then")
        drawn = [moments[0], *random.sample(moments[1:], 9)]
        assert any(it.tenants != moments[-1].tenants for it in drawn)
        for moment, file in [*((it, None) for it in drawn), (saved, work / "saved")]:
            await story.restore(moment, file)
            print(f"restored to {ended - moment.at:.1f} s before the end, from {file or 'the log'}")
            cluster.kill(*MEMBERS, *NODES)
            story.copy(work / "then", work)

        # A restored group deletes nothing that a second restore to before the first would need.
        await story.restore(moments[-1])
        await story.resume_writing()
        await story.live(1)
        await story.lose_everything()
        await story.restore(moments[0])

        # And the list of a restored group is as safe as that of the first.
        await story.resume_writing()
        files = set(store.segment_files())
        moments = await story.live(1.5 * RETENTION_SECONDS)
        ended = await story.lose_everything()
        assert files - set(store.segment_files())
        await story.restore(retained(moments, ended)[0])

        async def only_those_in_use_are_left() -> bool:
            return not await story.tenants.unneeded_files()

        await story.resume_writing()
        await until("all garbage is deleted", only_those_in_use_are_left, 4 * RETENTION_SECONDS)
        await story.tenants.answer()
        Supervisor(cluster).check_events()
