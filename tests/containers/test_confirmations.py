"""Helm and files keep a confirmation for good. It must hold once, for the plan that was shown."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

from client import Client
from harness.waiting import wait_for
from manual import commands
from release import UPGRADE, Release, confirmed

# Helm is interrupted, and its job goes on. The next `--reuse-values` takes the values from before.
ROLLOUT = "job/quorate-rollout-4"
INTERRUPTED = f" & kubectl wait --for=create --timeout=2m {ROLLOUT}; kill $!; wait $!"


@contextmanager
def no_room_for_pods(release: Release) -> Iterator[str]:
    """Gives the value that makes them fit again."""
    release.run("kubectl taint nodes --all full=yes:NoSchedule")
    try:
        yield "--set 'tolerations[0].operator=Exists'"
    finally:
        release.run("kubectl taint nodes --all full-")


def group(release: Release) -> str:
    """Empty if member 1 has none."""
    done = release.attempt("kubectl exec quorate-1 -- quorate status -o json")
    return str(json.loads(done.stdout or "{}").get("cluster_id") or "")


def test_a_recovery_is_not_repeated(release: Release) -> None:
    release.install()
    preview, confirm, start = commands("Recover from a lost quorum")
    release.lose_volumes(2, 3)
    confirm = confirmed(confirm, release.run(preview))
    release.run(confirm)
    release.refused(start + INTERRUPTED)
    release.run(f"kubectl wait --for=condition=complete --timeout=4m {ROLLOUT}")
    client, before = Client(release), (group(release), release.claims())
    assert before[0]

    # Member 1 falls behind, and then the others are down too. All volumes are sound.
    with no_room_for_pods(release) as fitting:
        release.evict(1)
        client.until_more_than(client.report()["acknowledged"] + 20)
        client.stop()
        release.evict(2, 3)
        release.run(f"{UPGRADE} {fitting}")
    assert (release.claims(), group(release)) == before[::-1]
    assert client.report()["lost"] == []

    # Stopped members are what a confirmed recovery expects to find.
    release.run("kubectl scale statefulset quorate --replicas=0")
    wait_for("the members to end", 120, lambda: not release.pods(), every=1)
    assert "is not the plan" in release.refused(confirm)
    assert "has the code" in release.refused(f"{UPGRADE} --set recover.confirmed=true")
    release.run(start)
    assert (release.claims(), group(release)) == before[::-1]
    assert client.report()["lost"] == []


def test_a_restore_is_not_repeated(release: Release) -> None:
    release.install()
    client, (preview, confirm) = Client(release), commands("Restore")
    client.stop()
    release.run_now("quorate-backup")
    release.lose_volumes(1, 2, 3)
    release.run(confirmed(confirm, release.run(preview)))
    (file,) = (it for it in release.run_now("quorate-backup").split() if it.endswith(".snap"))

    release.lose_volumes(1, 2, 3)
    for later in (UPGRADE, f"{UPGRADE} --set restore.from={file.removeprefix('/backups/')}"):
        release.attempt(later)
        assert not group(release), f"`{later}` has restored something that nobody has seen"
    release.run(confirmed(confirm, release.run(preview)))
    assert client.report()["lost"] == []
