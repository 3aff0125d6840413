"""A first installation that fails, and Helm when it waits and rolls back by itself."""

import pytest

from client import Client
from harness.paths import TOOLS
from images import NEW
from manual import commands
from release import UPGRADE, Release

ATOMIC = {"helm": "--rollback-on-failure", "helm3": "--atomic"}


@pytest.mark.parametrize(
    "fault", ["image=REGISTRY/quorate:missing --timeout 15s", "'extraArgs={--misspelt}'"]
)
def test_a_failed_installation_is_repeated(release: Release, fault: str) -> None:
    install, consent = commands("Install")
    release.refused(f"{install} --set {fault}")
    said = release.follow("After a failed installation")
    assert "quorate milvus new" in said and "There is no continuous backup" in said
    release.run(consent)
    Client(release).assert_undisturbed()
    assert "saved /backups/" in release.run_now("quorate-backup")


@pytest.mark.parametrize("helm", ATOMIC)
def test_helm_may_wait_and_roll_back_by_itself(release: Release, helm: str) -> None:
    """The cluster's claims bind only when a pod mounts them."""
    (release.folder / "bin/helm").symlink_to(TOOLS / helm / "usr/bin/helm")
    flags = f"--wait --wait-for-jobs {ATOMIC[helm]}"
    release.install(flags)
    client, before = Client(release), release.arguments()
    assert "saved /backups/" in release.run_now("quorate-backup")

    release.run(f"{UPGRADE} {flags} --set backup.enabled=false")
    release.run("kubectl delete pvc quorate-backups --timeout=2m")
    release.run(f"{UPGRADE} {flags} --set backup.enabled=true")

    assert "No further pod" in release.refused(
        f"{UPGRADE} {flags} --set 'extraArgs={{--misspelt}}'"
    )
    assert release.arguments() == before and release.images() == {NEW}
    assert "healthy" in release.follow("Check it")

    # A rollback that the job refuses, and one that Helm gives up, leave upgrades possible.
    release.run("kubectl scale statefulset quorate --replicas=5")
    assert "taken out of Helm's history" in release.refused("helm rollback quorate 1")
    release.run("kubectl scale statefulset quorate --replicas=3")
    release.run(UPGRADE)
    rollback, unblock = commands("Go back")
    release.refused(f"{rollback} --timeout 1s")
    assert "another operation" in release.refused(UPGRADE)
    release.run(unblock)
    release.run(UPGRADE)
    client.assert_undisturbed()


def test_a_parent_chart_may_wait_for_the_group(release: Release) -> None:
    """Without hooks, as while Helm still waits."""
    release.run(
        f"{commands('Install')[0]} --set tls.enabled=false --no-hooks --wait --wait-for-jobs"
    )
    release.run("kubectl wait --for=condition=complete --timeout=2m job/quorate-bootstrap-1")
    assert release.voters() == [1, 2, 3]
