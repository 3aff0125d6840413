"""A release of 0.4.0's chart goes on with its values, Secrets and volumes. Helm 3 runs this."""

from pathlib import Path

from client import Client
from harness.paths import ROOT, TOOLS
from images import NEW, OLD
from manual import commands
from release import UPGRADE, Release

COMMIT = "677f44a2"


def test_a_release_of_the_former_chart_upgrades(release: Release, old: Path) -> None:
    (release.folder / "bin/helm").symlink_to(TOOLS / "helm3/usr/bin/helm")
    release.run(f"mkdir old; git -C {ROOT} archive {COMMIT} deploy/chart | tar -x -C old")
    release.run(f"helm install quorate old/deploy/chart --set image={OLD}")
    release.run(commands("Install")[1])
    client = Client(release)
    secrets = [release.get(f"secret/{it}") for it in ("quorate-tls", "quorate-backup-token")]

    release.follow("Upgrade to a new release")
    assert release.images() == {NEW}
    assert "saved /backups/" in release.run_now("quorate-backup")

    release.follow("Go back")
    assert release.images() == {OLD}
    for secret in secrets:
        assert secret["data"] == release.get(f"secret/{secret['metadata']['name']}")["data"]
    client.assert_undisturbed()


def test_an_image_that_does_not_fit_changes_nothing(release: Release, old: Path) -> None:
    release.install()
    client, before = Client(release), release.uids()
    said = release.refused(f"{UPGRADE} --set image={OLD},automation.image={NEW}")
    assert "the group is at level 11, which Quorate 0.4.0" in said
    assert "--chart" in release.refused(f"{UPGRADE} --set image={OLD}")
    release.run(f"mkdir old; git -C {ROOT} archive {COMMIT} deploy/chart | tar -x -C old")
    said = release.refused(f"helm upgrade quorate old/deploy/chart --set image={NEW}")
    assert "take the chart of" in said
    assert release.uids() == before and release.images() == {NEW}
    client.assert_undisturbed()
