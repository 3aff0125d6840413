"""Every task of the chart ends as usual, although each call of its jobs to Kubernetes is upset."""

import pytest

from client import Client
from gate import gate
from images import GATED
from manual import commands
from release import UPGRADE, Release, confirmed

CHANGES = {
    "PATCH secrets",
    "PATCH services",
    "POST pods eviction",
    "PATCH persistentvolumeclaims",
    "DELETE persistentvolumeclaims",
    "DELETE statefulsets",
    "DELETE jobs",
}


@pytest.mark.parametrize("fault", ["killed", "busy"])
def test_each_task_ends_in_the_same_state(release: Release, fault: str) -> None:
    release.cluster.grow_to(5)
    release.cluster.add_volumes(4)
    release.run("""kubectl patch storageclass folders -p '{"allowVolumeExpansion": true}'""")
    release.words["REGISTRY/quorate:TAG"] = GATED
    release.words["deploy/chart"] = "deploy/chart --timeout 10m"
    with gate(release.cluster, kills=fault == "killed") as upset:
        release.install()
        client = Client(release)
        release.follow("Change a setting")
        assert release.arguments() == {"--limits-connections=2000"}
        grow, shrink = commands("Three or five members")
        release.run(grow)
        assert release.voters() == [1, 2, 3, 4, 5]
        release.run(shrink)
        assert release.voters() == [1, 2, 3]
        release.run("kubectl wait --for=delete --timeout=2m pvc/data-quorate-4 pvc/data-quorate-5")
        before = release.uids()
        release.follow("Enlarge the volumes")
        claims = (release.get(f"pvc/data-quorate-{it}") for it in (1, 2, 3))
        assert {it["spec"]["resources"]["requests"]["storage"] for it in claims} == {"50Gi"}
        assert release.uids() == before
        # No volume here is that large.
        release.run(f"{UPGRADE} --set storage.size=25Gi")
        client.assert_undisturbed()

        client.stop()
        release.run_now("quorate-backup")
        release.lose_volumes(1, 2, 3)
        preview, confirm = commands("Restore")
        release.run(confirmed(confirm, release.run(preview)))
        assert client.report()["lost"] == []

        release.lose_volumes(2, 3)
        preview, confirm, start = commands("Recover from a lost quorum")
        release.run(confirmed(confirm, release.run(preview)))
        release.run(start)
        assert release.voters() == [1, 2, 3] and client.report()["lost"] == []
        assert "saved /backups/" in release.run_now("quorate-backup")
    print(f"UPSET {upset.total()} calls: {dict(upset)}")
    assert upset.keys() >= CHANGES
