"""The commands that `health` prints in a pod, run as they are printed."""

from pathlib import Path
from signal import SIGCONT, SIGSTOP

from client import Client
from harness.waiting import wait_for
from manual import commands
from release import Release, confirmed


def remedy(release: Release, reason: str, having: str = "") -> list[str]:
    """The commands that member 1 prints for that finding, once it has those words."""

    def printed() -> str:
        text = str(release.findings(1).get(reason, {}).get("remedy", ""))
        return text if having in text else ""

    text = wait_for(f"{reason} with `{having}`", 90, printed, every=1)
    print(f"REMEDY of {reason}: {text}")
    return release.printed(text)


def until_gone(release: Release, *reasons: str) -> None:
    wait_for(f"the end of {reasons}", 90, lambda: release.findings(1).keys().isdisjoint(reasons), 1)


def test_a_member_whose_volume_cannot_be_mounted_is_replaced(release: Release) -> None:
    release.install("--set autoRejoin=false")
    client, volume = Client(release), release.get("pvc/data-quorate-3")["spec"]["volumeName"]
    folder = Path(release.get(f"pv/{volume}")["spec"]["local"]["path"])
    folder.rename(folder.with_suffix(".lost"))
    release.run("kubectl delete pod quorate-3")
    describe, _, *new_volume = remedy(release, "member_away")
    wait_for("the cause", 60, lambda: "FailedMount" in release.run(describe), every=2)
    for command in new_volume:
        release.run(command)
    release.until_started(3)
    (replace,) = remedy(release, "member_away", "member replace")
    release.run(replace)
    until_gone(release, "member_away", "learner")
    assert release.voters() == [1, 2, 3]
    client.assert_undisturbed()


def test_a_lost_quorum_is_recovered(release: Release) -> None:
    release.install()
    client = Client(release)
    release.lose_volumes(2, 3)
    client.stop()
    (preview,) = remedy(release, "no_quorum", "one of those volumes")
    plan = release.run(preview)
    assert "may be missing" in plan
    for command in commands("Recover from a lost quorum")[1:]:
        release.run(confirmed(command, plan))
    until_gone(release, "no_quorum", "member_away", "learner")
    report = client.report()
    assert report["acknowledged"] > len(report["lost"])


def test_members_that_are_full_get_more_memory(release: Release) -> None:
    def takes(key: int) -> bool:
        address = release.pods()["quorate-1"]["status"]["podIP"]
        done = release.attempt(f"etcdctl --endpoints {address}:2379 put {key}", "x" * 1_000_000)
        assert done.returncode == 0 or "database space exceeded" in done.stderr
        return done.returncode == 0

    memory = "resources.limits.memory=256Mi,resources.requests.memory=256Mi"
    release.install(f"--set tls.enabled=false,{memory}")
    refused = next(key for key in range(256) if not takes(key))
    (upgrade,) = remedy(release, "quota_full", "helm upgrade")
    release.run(upgrade)
    # The chart derives the quota only at the installation. It counts less than the memory does.
    (raise_quota,) = remedy(release, "quota_low", "etcd_quota_bytes")
    release.run(raise_quota)
    until_gone(release, "quota_full", "quota_low")
    assert takes(refused)


def test_a_command_reaches_its_own_member_without_a_name_server(release: Release) -> None:
    release.install()
    (leader,) = (it["member"] for it in release.members() if it["state"] == "leader")
    (names,) = (it for it in release.cluster.processes.started if it.name == "coredns")
    names.signal(SIGSTOP)
    try:
        release.run(f"kubectl exec quorate-{leader} -- quorate user add anna --role read")
        assert "name_unresolved" in release.findings(leader % 3 + 1)
    finally:
        names.signal(SIGCONT)
