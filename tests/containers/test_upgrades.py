"""`helm upgrade` and `helm rollback` restart the members in turn, or say why they cannot."""

import re

from client import Client
from images import NEW
from manual import commands
from release import UPGRADE, Release

BRIEFLY = "--set automation.patience=30s"


def restarted(log: str) -> list[str]:
    return re.findall(r"restarting pod (quorate-\d)", log)


def test_a_setting_is_changed_and_rolled_back(release: Release) -> None:
    release.install()
    client, before = Client(release), release.arguments()
    (leader,) = (it["member"] for it in release.members() if it["state"] == "leader")
    order = restarted(release.follow("Change a setting"))
    assert len(set(order)) == len(order) == 3 and order[-1] == f"quorate-{leader}"
    assert release.arguments() == {"--limits-connections=2000"}
    assert len(restarted(release.follow("Go back"))) == 3
    assert release.arguments() == before
    client.assert_undisturbed()


def test_nothing_restarts_beside_a_member_that_is_down(release: Release) -> None:
    release.install()
    client, (restart,) = Client(release), commands("Restart all members")
    others = [release.pods()[f"quorate-{it}"] for it in (1, 2)]
    # Only the nodes of the other members are left, which will do for the jobs.
    taken = ",".join(pod["spec"]["nodeName"] for pod in others)
    release.run(f"kubectl cordon -l 'kubernetes.io/hostname notin ({taken})'")
    try:
        release.run("kubectl delete pod quorate-3")
        refusal = release.refused("kubectl exec quorate-1 -- quorate member may-stop 2")
        assert "member 3 does not answer" in refusal and "exit code 4" in refusal
        log = release.refused(f"{restart} {BRIEFLY}")
    finally:
        release.run("kubectl uncordon -l kubernetes.io/os")
    assert restarted(log) == ["quorate-3"]
    assert "pod quorate-3 does not run: Unschedulable" in log
    kept = {pod["metadata"]["uid"] for pod in others}
    assert kept < release.uids()
    release.run(restart)
    assert not kept & release.uids()
    client.assert_undisturbed()


def test_a_template_that_does_not_start_costs_one_pod_at_most(release: Release) -> None:
    release.install()
    client, before = Client(release), release.uids()
    missing = f"{UPGRADE} --set image=REGISTRY/quorate:missing"
    release.refused(f"{missing} --timeout 20s")
    assert release.uids() == before, "the first job has the same image"

    release.refused(f"{missing},automation.image={NEW} --timeout 20s")
    assert release.uids() == before, "the first job asks that image for its level"

    log = release.refused(f"{UPGRADE} --set 'extraArgs={{--misspelt}}'")
    assert re.search(r"does not run: .*--misspelt.*No further pod", log)
    assert len(release.uids() & before) == 2

    assert len(restarted(release.run("helm rollback quorate 1"))) == 1
    assert len(release.uids() & before) == 2
    assert "healthy" in release.follow("Check it")
    client.assert_undisturbed()
