"""The number of members is a value, and one that has lost its volume needs no command."""

import time
from datetime import datetime

from client import Client
from harness.waiting import wait_for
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


def test_a_member_on_a_new_volume_votes_again_within_a_minute(release: Release) -> None:
    release.install()
    client, claim = Client(release), release.get("pvc/data-quorate-3")
    release.run("kubectl exec quorate-1 -- quorate member transfer-leader --to 3")
    release.follow("A lost volume")
    release.until_started(3)
    assert release.get("pvc/data-quorate-3")["metadata"]["uid"] != claim["metadata"]["uid"]
    (status,) = release.pods()["quorate-3"]["status"]["containerStatuses"]
    started = datetime.fromisoformat(status["state"]["running"]["startedAt"]).timestamp()

    # Member 2 may stop only once member 3 is a voter that has every write.
    spared = "kubectl exec quorate-1 -- quorate member may-stop 2"
    wait_for("its vote", 120, lambda: release.attempt(spared).returncode == 0, every=1)
    seconds = time.time() - started
    print(f"VOTER after {seconds:.0f} s")
    assert seconds < 60 and release.voters() == [1, 2, 3]
    client.assert_undisturbed()
