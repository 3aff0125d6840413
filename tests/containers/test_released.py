"""A release of 0.2.0's chart goes on with its values, Secrets and volumes. Helm 3 runs this."""

from pathlib import Path

from client import Client
from harness.paths import ROOT, TOOLS
from images import NEW, OLD
from manual import commands
from release import UPGRADE, Release

COMMIT = "fe9651f"


def images(release: Release) -> set[str]:
    return {pod["spec"]["containers"][0]["image"] for pod in release.pods().values()}


def test_a_release_of_the_former_chart_upgrades(release: Release, old: Path) -> None:
    (release.folder / "bin/helm").symlink_to(TOOLS / "helm3/usr/bin/helm")
    release.run(f"mkdir old; git -C {ROOT} archive {COMMIT} deploy/chart | tar -x -C old")
    release.follow("Certificates of your own")
    release.run(f"helm install quorate old/deploy/chart --set image={OLD}")
    release.run("kubectl wait --for=condition=complete --timeout=5m job/quorate-bootstrap")
    release.follow("Users of your own")
    release.run(commands("Install")[1])
    client, before = Client(release), release.uids()
    secrets = [release.get(f"secret/{it}") for it in ("quorate-tls", "quorate-backup")]

    assert "too old for the job rollout" in release.run(UPGRADE)
    assert release.uids() == before
    assert "saved /backups/" in release.run_now("quorate-backup")
    assert "set automation.image" in release.refused(f"{UPGRADE} --set members=5")

    assert "quorate-tls is yours" in release.follow("Upgrade to a new release")
    assert images(release) == {NEW}
    assert "saved /backups/" in release.run_now("quorate-backup")

    release.words = {"REGISTRY/quorate:OLD": OLD, **release.words}
    release.follow("Older images")
    assert images(release) == {OLD}
    assert secrets == [release.get(f"secret/{it['metadata']['name']}") for it in secrets]
    assert not release.get("secret/quorate-ca")
    client.assert_undisturbed()
