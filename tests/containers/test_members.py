"""The number of members is a value."""

from client import Client
from manual import commands
from release import UPGRADE, Release


def test_three_members_become_five_restart_and_become_three(release: Release) -> None:
    release.cluster.grow_to(5)
    release.install()
    client, before = Client(release), release.uids()
    grow, shrink = commands("Three or five members")
    release.run(grow)
    assert release.voters() == [1, 2, 3, 4, 5] and before < release.uids()

    release.follow("Restart all members")
    assert len(release.uids() - before) == 5
    # The client knows only the first three, and the leader may be any.
    release.run("kubectl exec quorate-1 -- quorate member transfer-leader --to 5")
    log = release.run(shrink)
    assert "removed member 4" in log and "removed member 5" in log
    assert release.voters() == [1, 2, 3]
    release.run("kubectl wait --for=delete --timeout=2m pvc/data-quorate-4 pvc/data-quorate-5")
    assert len(release.pods()) == 3

    release.run("kubectl scale statefulset quorate --replicas=5")
    assert "scaled to 5 by hand" in release.refused(UPGRADE)
    client.assert_undisturbed()
