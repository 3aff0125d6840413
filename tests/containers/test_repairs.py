"""A restore after the loss of all volumes, and a recovery after that of the quorum."""

import json
import re
from datetime import datetime

import pod_identity
from addresses import IPV4
from client import Client
from harness.http_client import probe
from harness.processes import Processes
from harness.waiting import wait_for
from manual import commands
from programs import ENVIRONMENT
from release import UPGRADE, Release, confirmed

KEYS = {"MINIO_ROOT_USER": "quorate", "MINIO_ROOT_PASSWORD": "only-for-tests"}


def start_minio(release: Release, processes: Processes) -> None:
    (release.folder / "store/backups").mkdir(parents=True)
    env = ENVIRONMENT | KEYS | {"MINIO_UPDATE": "off", "HOME": str(release.folder)}
    processes.start("minio", ["minio", "server", "store"], env, release.folder)
    host = f"{IPV4.gateway}:9000"
    wait_for("MinIO", 60, lambda: probe(f"http://{host}/minio/health/cluster") is not None)
    release.words |= {"BUCKET": "backups", "HOST:9000": host}


def last_write(release: Release, preview: str) -> float:
    """Helm has printed it, and so does the command in its notes."""
    (logs,) = re.findall(r"kubectl .* logs job/\S+", preview)
    (time,) = re.findall(r"last write +(\S+Z)", release.run(logs))
    assert time in preview
    return datetime.fromisoformat(time).timestamp()


def assert_kept_until(client: Client, moment: float) -> list[float]:
    """Returns when the lost writes were acknowledged."""
    report = client.report()
    print(f"CLIENT {report['acknowledged']} writes, {len(report['lost'])} lost")
    assert report["acknowledged"] > len(report["lost"])
    assert all(acknowledged >= moment for acknowledged in report["lost"])
    return list(report["lost"])


def test_the_newest_file_is_restored_once_for_each_confirmation(release: Release) -> None:
    release.install()
    client, (preview, confirm) = Client(release), commands("Restore")
    release.run_now("quorate-backup")
    client.until_more_than(client.report()["acknowledged"] + 10)
    client.stop()
    for _ in range(2):
        release.lose_volumes(1, 2, 3)
        plan = release.run(preview)
        assert "Nothing was restored yet" in plan and "there is no group" in plan
        assert "exists, generation" in release.run(confirmed(confirm, plan))
        assert len(assert_kept_until(client, last_write(release, plan))) >= 10
        assert "generation" not in release.run(UPGRADE), "the values of the restore are spent"
    assert "saved /backups/" in release.run_now("quorate-backup")


def test_the_continuous_backup_is_restored(release: Release, processes: Processes) -> None:
    start_minio(release, processes)
    names = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
    lines = (f"{name}={key}\n" for name, key in zip(names, KEYS.values(), strict=True))
    (release.folder / "bucket.env").write_text("".join(lines))

    release.install()
    client = Client(release)
    release.follow("Continuous backup")
    client.assert_undisturbed()
    release.lose_volumes(1, 2, 3)
    client.stop()
    release.uninstall()
    bucket = release.written(commands("Continuous backup")[1]).partition("--set")[2]
    assert "no empty group was formed" in release.refused(
        f"{commands('Install')[0]} --set {bucket}"
    )
    restore_continuous(release, client)


def restore_continuous(release: Release, client: Client) -> None:
    preview, confirm = (it.replace("newest", "continuous") for it in commands("Restore"))
    plan = release.run(preview)
    release.run(confirmed(confirm, plan))
    assert len(assert_kept_until(client, last_write(release, plan))) < 50


def lose_and_restore(release: Release, client: Client) -> None:
    client.assert_undisturbed()
    assert not [it for it in release.findings(1) if it.startswith("backup")]
    release.lose_volumes(1, 2, 3)
    client.stop()
    restore_continuous(release, client)


def test_a_share_holds_the_continuous_backup(release: Release) -> None:
    release.cluster.add_volumes(1, "ReadWriteMany")
    spec = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "nfs"}}
    release.run("kubectl create -f -", json.dumps(claim | {"spec": spec}))
    release.words["CLAIM"] = "nfs"
    release.install()
    client = Client(release)
    assert "no continuous backup" not in release.follow("On a share")
    lose_and_restore(release, client)


def test_a_cloud_role_needs_no_secret(release: Release, processes: Processes) -> None:
    """The values add to the pods what EKS adds for Pod Identity."""
    start_minio(release, processes)
    release.words["ROLE"] = "arn:aws:iam::123456789012:role/quorate"
    trusted = f"system:serviceaccount:{release.namespace}:quorate"
    with pod_identity.agent(trusted, *KEYS.values()) as values:
        (release.folder / "eks.json").write_text(json.dumps(values))
        release.install("--values eks.json")
        client = Client(release)
        release.follow("With a cloud role")
        lose_and_restore(release, client)


def test_a_recovery_a_refused_rollback_and_then_a_restore(release: Release) -> None:
    release.install()
    client, before = Client(release), release.uids()
    preview, confirm, start = commands("Recover from a lost quorum")
    assert "the group has a quorum" in release.refused(preview)
    assert release.uids() == before
    client.assert_undisturbed()

    release.lose_volumes(2, 3)
    client.stop()
    assert "pod quorate-2 has no data" in release.refused(preview.replace("=1", "=2"))
    plan = release.run(preview)
    assert "may be missing" in plan and "would delete the claim data-quorate-2" in plan
    assert release.get("pvc/data-quorate-2")
    moment = last_write(release, plan)
    release.run(confirmed(confirm, plan))
    release.run(start)
    assert release.voters() == [1, 2, 3]
    assert_kept_until(client, moment)

    # The revision before has the values of the recovery, which would stop every member.
    before = release.uids()
    assert "the group has a quorum" in release.refused(commands("Go back")[0])
    assert release.uids() == before
    release.run_now("quorate-backup")
    lost = client.report()["lost"]
    # No finished pod of the recovery holds the survivor's claim.
    release.lose_volumes(1, 2, 3)
    preview, confirm = commands("Restore")
    release.run(confirmed(confirm, release.run(preview)))
    assert client.report()["lost"] == lost
