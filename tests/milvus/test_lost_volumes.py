"""Volumes are lost under a Milvus whose store backs up to MinIO, or that MinIO fails. The remedy
that Quorate prints is run as it stands, and Milvus must then have every row."""

import re
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import pytest

from harness.backups import One
from harness.waiting import wait_for
from lab.kept import Kept
from lab.moving.site import Site, until_sessions_end

# Whether garbage collection is paused once Milvus is healthy. A slow answer may have come by then.
PAUSES = {"up": False, "slow": None, "very-slow": None, "down": True, "mute": True}
DELAY_SECONDS = {"slow": 1, "very-slow": 8}  # of each request


def backed_up(on: str, kept: Kept, found: dict[str, object]) -> Site:
    site = kept.cluster(on, partial(Site, on, bucket=True))
    site.begin(found)
    site.backed_up()
    return site


@pytest.fixture
def site(kept: Kept, found: dict[str, object]) -> Site:
    return backed_up("group", kept, found)


def health_at(site: Site, member: int, words: str) -> str:
    """What `health` prints at this member, once it has these words."""
    address = site.group.addresses(member).partition(",")[2]

    def printed() -> str | None:
        said = site.group.ask("health", "--coordinators", address).stdout
        return said if words in said else None

    return wait_for(f"health to say `{words}`", 60, printed)


@pytest.mark.parametrize("how", ["lost", "rolled-back"])
def test_the_volume_of_a_standalone(how: str, kept: Kept, found: dict[str, object]) -> None:
    site = backed_up("standalone", kept, found)
    assert isinstance(site.group, One)
    if how == "lost":
        site.group.wipe()
        site.milvus.stop()
    else:
        site.roll_back()
    typed = site.group.attempt()
    typed.expect(1 not in site.group.members, "it started")
    site.follow_first(typed.said().splitlines()[-1], "quorate backup restore")
    site.group.start()
    site.goes_on()


@contextmanager
def bucket_is(state: str, site: Site) -> Iterator[None]:
    site.relay.delay_seconds = DELAY_SECONDS.get(state, 0)
    site.relay.is_silent = state == "mute"
    if state == "down":
        site.minio.process.kill()
    yield
    if state == "down":
        site.minio.start()
    site.relay.delay_seconds, site.relay.is_silent = 0, False
    site.relay.reset()


@pytest.mark.parametrize("state", PAUSES)
def test_a_sound_group_restarts_while_its_bucket_is(state: str, site: Site) -> None:
    site.milvus.stop()
    # Before the group stops, or this wait would give a slow bucket a head start.
    until_sessions_end(site.group)
    site.stop_all()
    with bucket_is(state, site):
        site.group.start()
        begin, logged = time.monotonic(), site.log_size()
        site.milvus.start()
        site.found["seconds until Milvus is healthy"] = round(time.monotonic() - begin, 1)
        assert not site.refusals(logged)
        assert PAUSES[state] in (None, site.group.reports("milvus_cleanup_off"))
        site.whole()
    wait_for("the pause to end", 120, lambda: not site.group.reports("milvus_cleanup_off"))


def test_one_volume_of_three(site: Site) -> None:
    """Milvus goes on running."""
    group = site.group
    group.kill(2)
    shutil.rmtree(group.data / "2")
    group.start_empty(2)
    said = health_at(site, 2, "remedy")
    assert "backup restore" not in said, "a restore is advised beside a living group"
    site.follow_first(said, "quorate member replace")
    group.caught_up(2)
    group.kill(1)
    wait_for("members 2 and 3 to take writes", 30, group.writable)
    group.start()
    site.fill()
    site.whole()


def test_all_volumes(site: Site) -> None:
    site.group.wipe()
    site.milvus.stop()
    site.follow_first(health_at(site, 3, "there is a backup"), "quorate backup restore")
    site.group.start()
    site.goes_on()


def test_the_volumes_of_the_quorum(site: Site) -> None:
    group = site.group
    group.caught_up(1)
    for member in (2, 3):
        group.kill(member)
        shutil.rmtree(group.data / str(member))
    said = health_at(site, 1, "no leader with a quorum")
    site.milvus.stop()
    group.terminate(1)
    assert "repeat with --yes" in site.follow_first(said, "quorate member recover", code=4)
    done = site.follow_first(said, "quorate member recover", " --yes")
    for member in group.numbers:
        group.start_empty(member)
    for command in re.findall(r"^  (quorate member add .*)", done, re.M):
        site.shell.run(command)
    assert group.voters() == {1, 2, 3}
    group.start()
    site.goes_on()
