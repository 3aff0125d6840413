"""The plain manifests, without Helm."""

import re

from client import Client
from harness.paths import ROOT
from harness.waiting import wait_for
from images import NEW
from manual import commands
from release import Release, confirmed

QUORATE = "kubectl exec quorate-1 -- quorate"
KEYS = f"{QUORATE} keys list writer/ --limit 1"


def apply(release: Release) -> None:
    for file in (ROOT / "deploy/kubernetes").iterdir():
        (release.folder / file.name).write_text(file.read_text().replace("quorate:local", NEW))
    for heading in ("Certificates of your own", "Apply the manifests", "Users of your own"):
        release.follow(heading)
    release.run(commands("Install")[1])


def until_ready(release: Release, *members: int) -> None:
    release.until_started(*members)
    pods = " ".join(f"pod/quorate-{it}" for it in members)
    release.run(f"kubectl wait --for=condition=Ready --timeout=2m {pods}")


def scale(release: Release, replicas: int) -> None:
    release.run(f"kubectl scale statefulset quorate --replicas={replicas}")
    wait_for(f"{replicas} pods", 120, lambda: len(release.pods()) == replicas, every=1)


def test_the_manifests_are_applied_restarted_in_turn_and_restored(release: Release) -> None:
    apply(release)
    client, before = Client(release), release.uids()
    assert "saved /backups/" in release.run_now("quorate-backup")
    (restart,) = commands("Restart the pods yourself")
    for member in "123":
        release.run(re.sub(r"\bN\b", member, restart))
    assert not release.uids() & before
    client.assert_undisturbed()

    client.stop()
    (file,) = re.findall(r"saved /backups/(\S+)", release.run_now("quorate-backup"))
    release.lose_volumes(1, 2, 3)
    release.run(f"sed -i s/BACKUP_FILE/{file}/ restore.yaml")
    plan = release.follow("Repair without Helm")
    release.run(confirmed("sed -i 's/- --dry-run/- --confirm=CODE/' restore.yaml", plan))
    assert "exists, generation 1" in release.follow("Repair without Helm")
    assert client.report()["lost"] == []


def test_pods_come_back_one_by_one_and_with_a_new_certificate(release: Release) -> None:
    apply(release)
    client = Client(release)
    client.stop()
    scale(release, 0)
    scale(release, 1)
    release.until_started(1)
    assert not release.pods()["quorate-1"]["status"]["containerStatuses"][0]["ready"]
    scale(release, 2)
    until_ready(release, 1, 2)
    scale(release, 3)
    until_ready(release, 3)
    release.run("kubectl delete job quorate-bootstrap")
    release.follow("Apply the manifests")

    _, renew, secret = commands("Certificates of your own")
    release.run(f"{renew}; {secret} --dry-run=client -o yaml | kubectl replace -f -")
    release.lose_volumes(3)
    spared = f"{QUORATE} member may-stop 2"
    wait_for("its vote", 120, lambda: release.attempt(spared).returncode == 0, every=1)
    assert client.report()["lost"] == []
    for pod in release.pods().values():
        assert pod["status"]["containerStatuses"][0]["restartCount"] == 0


def test_the_last_survivor_is_recovered_once(release: Release) -> None:
    def recover(outcome: str) -> str:
        release.run("kubectl apply -f recover.yaml")
        release.run(f"kubectl wait --for=condition={outcome} --timeout=2m job/quorate-recover")
        said = release.run("kubectl logs job/quorate-recover")
        release.run("kubectl delete job quorate-recover --cascade=foreground")
        return said

    apply(release)
    client = Client(release)
    client.stop()
    release.run(KEYS)  # now member 1 has every write
    scale(release, 0)
    release.run("sed -i s/SURVIVOR/1/ recover.yaml")
    plan = recover("complete")
    release.run(confirmed("sed -i 's/- --dry-run/- --confirm=CODE/' recover.yaml", plan))
    recover("complete")
    release.run("kubectl delete pvc data-quorate-2 data-quorate-3")
    scale(release, 3)
    release.until_started(1, 2, 3)
    for member in (2, 3):
        host = f"quorate-{member}.quorate.NAMESPACE.svc"
        release.run(f"{QUORATE} member add {member}={host}:7421,{host}:7420")
    until_ready(release, 1, 2, 3)
    assert client.report()["lost"] == []

    scale(release, 0)
    assert "is not the plan" in recover("failed")
