"""Milvus deletes every file that its metadata does not reference. One Milvus meets every state of
its store, and no file may go. The printed command brings every flushed row back."""

import time
from functools import partial
from pathlib import Path

import pytest

from harness.backups import One, Three
from harness.checks import Failed
from harness.command_line import Typed
from harness.etcd_server import save
from harness.groups import Etcd
from harness.paths import ETCDCTL
from harness.processes import Processes, tool
from harness.waiting import wait_for
from lab import story
from lab.kept import Kept
from lab.moving.site import PATIENCE, SEGMENTS, Site, delete, until_sessions_end
from lab.moving.upgraded import Upgraded

PAUSE = "by-dev/config/dataCoord.enableGarbageCollection"


class Former(Etcd):
    numbers, port = (1,), 2479


@pytest.fixture(scope="module", params=["group", "standalone"])
def on(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def site(on: str, kept: Kept, found: dict[str, object]) -> Site:
    site = kept.cluster(on, partial(Site, on))
    site.begin(found)
    return site


def test_empty_and_then_left_behind(on: str, kept: Kept, found: dict[str, object]) -> None:
    """Milvus comes from an etcd, and is later started on that again."""
    kept.end()
    site = kept.cluster(on, partial(Site, on))
    site.found, etcd = found, Former(site.group.processes, site.data / "etcd")
    etcd.start()
    site.launch(ETCD_ENDPOINTS=etcd.endpoints)
    site.milvus.healthy("standalone", 19091)
    story.connect()
    site.fill()
    site.milvus.stop()

    site.group.start()
    advice = site.held()
    assert "quorate milvus new" in advice and site.remedy("milvus_needs_consent")
    until_sessions_end(etcd)
    site.follow(advice, "quorate etcd import", ADDRESSES=etcd.endpoints)
    site.start()
    site.whole()

    site.fill()
    site.milvus.stop()
    site.launch(ETCD_ENDPOINTS=etcd.endpoints)
    time.sleep(PATIENCE)  # for the start
    site.kept("left behind")
    site.milvus.stop()
    etcd.stop()
    site.start()
    site.whole()


def test_partly_deleted(site: Site) -> None:
    site.milvus.stop()
    assert delete(site.group, SEGMENTS)
    site.follow(site.held(), "quorate undo")
    site.goes_on()


def test_old_beside_its_backup(site: Site) -> None:
    site.roll_back()
    if isinstance(site.group, One):
        # It knows before it opens its port, so no Milvus ever reaches these keys.
        typed = site.group.attempt()
        typed.fails("backup restore")
        advice = typed.said()
        site.launch()
        site.kept("refused")
    else:
        site.group.start()
        advice = site.held()
    site.restore(advice)
    site.goes_on()


def test_old_beside_a_silent_backup(site: Site) -> None:
    site.roll_back()
    site.silence()
    site.group.start()
    site.start()
    site.kept("while the backup is silent")
    site.answer()
    advice = wait_for("the finding", 90, lambda: site.remedy("milvus_keys_outdated"))
    site.kept("once it has answered")
    site.restore(advice)
    site.goes_on()


def test_sound_beside_a_silent_backup(site: Site) -> None:
    """Milvus is not kept down, and the pause ends by itself."""
    site.stop_all()
    site.silence()
    site.group.start()
    site.start()
    site.whole()
    assert site.remedy("milvus_cleanup_off"), "garbage collection is not paused"
    site.answer()
    wait_for("the pause to end", 90, lambda: not site.remedy("milvus_cleanup_off"))


@pytest.mark.parametrize("source", ["backup", pytest.param("snapshot", marks=pytest.mark.slow)])
def test_from_an_older_file(site: Site, source: str, work: Path) -> None:
    """Its end shows that the garbage collector would have run all along."""
    file, before, rows, group = work / "saved", set(site.files), list(site.rows), site.group
    if source == "backup":
        group.order("backup", "save", str(file))
    else:
        save(group.endpoint(1), file, ETCDCTL.parent)
    site.fill()
    site.milvus.stop()
    if source == "snapshot":
        site.erase()
        group.start()
        Typed(group, "etcd", "import", "--file", file).succeeds()
    elif isinstance(group, One):
        group.wipe()
        group.restore(file)
    else:
        group.wipe()
        group.order("backup", "restore", str(file), "--same-members")
    if source == "backup":
        tool(ETCDCTL, f"--endpoints={group.endpoints}", "del", PAUSE)
    site.rows = rows
    site.goes_on()
    site.milvus.stop()
    site.start()
    newer, site.files = site.files - before, before
    wait_for("the newer files to go", 60, lambda: not any(it.exists() for it in newer))
    site.whole()


@pytest.mark.slow
def test_without_the_guard_all_files_go(kept: Kept, found: dict[str, object]) -> None:
    site = kept.cluster("unguarded", partial(Site, "group"))
    site.begin(found)
    site.erase()
    assert isinstance(site.group, Three)
    site.group.settings["QUORATE_MILVUS__REQUIRE_CONSENT"] = "false"
    site.group.start()
    site.milvus.start()
    # No longer than the other tests wait, or they would show nothing.
    wait_for("the deletion", PATIENCE, lambda: not any(it.exists() for it in site.files))
    assert site.group.reports("milvus_began_empty")
    Typed(site.group, "health").succeeds()


@pytest.mark.slow
def test_milvus_starts_before_its_restored_store(
    kept: Kept, work: Path, found: dict[str, object]
) -> None:
    """It may so miss that its garbage collection is off."""
    site, fates = kept.cluster("early", partial(Site, "standalone")), set[str]()
    site.begin(found)
    site.group.order("backup", "save", str(work / "saved"))
    site.fill()
    for lead in (0, 7, 15):
        site.erase()
        site.group.restoring(work / "saved").succeeds()
        site.launch()
        time.sleep(lead)
        site.group.start()
        fates.add(fate := supervise(site))
        site.kept(f"{lead} s early, {fate}")
        site.milvus.check()
    assert "refused" in fates, "no Milvus has missed the setting"


def supervise(site: Site) -> str:
    """Restarts Milvus once if it exits, as any service manager does."""
    process = site.milvus.running["standalone"]
    try:
        site.milvus.healthy("standalone", 19091)
    except Failed:
        if process.running():
            raise
        site.milvus.start()
        said = site.group.members[1].log.read_text()
        return "refused" if "has not read that setting" in said else "gave up"
    return "admitted"


@pytest.mark.slow
def test_an_upgrade_asks_for_no_new_step(
    old: Path, kept: Kept, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    kept.end()
    Upgraded(old, processes, work).run(found)
