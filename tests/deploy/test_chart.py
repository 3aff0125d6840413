"""The Helm chart."""

import json
import re
from pathlib import Path

import pytest

from chart import (
    BY_HAND,
    CHART,
    CONVENTIONS,
    HELM,
    NEEDS_HELM,
    PLAIN,
    automated,
    in_cluster,
    rendered,
)
from harness.checks import Failed
from harness.groups import Quorate
from harness.kubernetes import ApiServer
from harness.paths import ROOT, TOOLS
from hosts import Site
from programs import run
from samples import SAMPLES, Tree, documented, resources

KEYS = [{"secretRef": {"name": "quorate-bucket", "optional": True}}]
BUCKET = "s3://backups/quorate?endpoint=http://127.0.0.1:9000&region=here"
CONTINUOUS = f"--set=continuousBackup.to={BUCKET}"
EVERY_OPTION = (
    "--set=imagePullSecrets[0].name=registry,tls.secret=other,storage.className=fast,spreadBy=,"
    "nodeSelector.disk=ssd,tolerations[0].operator=Exists,extraArgs={--insecure},"
    "networkPolicy.namespaces={milvus-operator},backup.storage.className=far,backup.keep=7,"
    f"continuousBackup.to={BUCKET},continuousBackup.secret=keys"
)

pytestmark = NEEDS_HELM


def repair(*flags: str) -> Tree:
    return rendered("--show-only=templates/repair.yaml", *flags)["Job"]


def assert_same(ours: Tree, plain: Tree) -> None:
    """But for the labels that only a chart has."""
    assert ours["metadata"].pop("labels", {}).items() >= plain["metadata"].pop("labels", {}).items()
    assert ours == plain


def test_the_chart_gives_the_plain_manifests() -> None:
    """So what test_kubernetes.py shows of those holds for the chart."""
    chart = rendered()
    kept = chart["PersistentVolumeClaim"]["metadata"].pop("annotations")
    assert kept == {"helm.sh/resource-policy": "keep"}
    plain = resources("quorate") | resources("bootstrap") | resources("backup")
    assert chart.keys() == plain.keys()
    for kind, resource in plain.items():
        assert_same(chart[kind], resource)
    assert_same(repair("--set=repair.restore=BACKUP_FILE"), resources("restore")["Job"])
    recover = json.dumps(resources("recover")["Job"]).replace("SURVIVOR", "2")
    assert_same(repair("--set=repair.survivor=2"), json.loads(recover))


def test_dead_processes_are_revoked_and_the_policy_lets_the_leader_reach_them() -> None:
    def revoked(*flags: str) -> list[str]:
        return re.findall(r"--milvus-revoke-dead-(\w+)", json.dumps(rendered(*flags)))

    assert revoked() == ["processes"]
    assert revoked("--set=revokeDeadNodes=false") == []
    # As under `--reuse-values` of an installation that never had this value.
    assert revoked("--set=revokeDeadProcesses=null") == ["nodes"]
    assert rendered()["NetworkPolicy"]["spec"]["policyTypes"] == ["Ingress"]


def test_members_and_restore_get_the_bucket_and_its_secret() -> None:
    restore = "--set=repair.restore=continuous,repair.restoreArgs={--at=1h}"
    job = repair(CONTINUOUS, restore)
    members = rendered(CONTINUOUS)["StatefulSet"]
    for resource, words in ((members, {f"--backup-to={BUCKET}"}), (job, {BUCKET, "--at=1h"})):
        (container,) = resource["spec"]["template"]["spec"]["containers"]
        assert words <= set(container["args"])
        assert container["envFrom"] == KEYS
    assert "quorate-bucket" in json.dumps(repair(CONTINUOUS, "--set=repair.survivor=2"))
    assert "persistentVolumeClaim" not in json.dumps(job), "that claim may be lost too"
    assert rendered("--set=continuousBackup=null") == rendered()
    with pytest.raises(Failed, match="set continuousBackup.to"):
        repair(restore)
    named = rendered(CONTINUOUS, "--set=continuousBackup.secret=keys")["StatefulSet"]
    assert '{"secretRef": {"name": "keys"}}' in json.dumps(named), "one that is named must exist"


@pytest.mark.parametrize("value", ["continuousBackup.to", "milvusStorage"])
def test_a_directory_must_be_on_a_share(value: str) -> None:
    share = "--set=extraVolumeMounts[0].name=share,extraVolumeMounts[0].mountPath=/share/"
    for place in ("/share", "/share/quorate"):
        members = json.dumps(rendered(share, f"--set={value}={place}")["StatefulSet"])
        assert f'{place}"' in members and "envFrom" not in members
    for place in ("/var/lib/quorate/backups", "/shared", "/share/../tmp", "gs://bucket"):
        with pytest.raises(Failed, match="neither a bucket nor on a mounted share"):
            rendered(share, f"--set={value}={place}")


@pytest.mark.parametrize(
    ("given", "cause"),
    [
        ("continuousBackup.to=s3://KEY:se/cret@bucket/quorate", "has keys in it"),
        ("continuousBackup.to=s3://", "neither a bucket nor"),
        ("extraVolumes[0].name=backups", "the chart uses itself"),
        ("extraVolumeMounts[0].name=share,extraVolumeMounts[0].mountPath=/backups/", "uses itself"),
        ("serviceAccount.annotations.role=some", "needs serviceAccount.create=true"),
    ],
)
def test_values_that_cannot_work_are_refused(given: str, cause: str) -> None:
    with pytest.raises(Failed, match=cause):
        rendered(f"--set={given}")


def test_the_account_of_the_members_gets_rights_only_where_a_job_needs_its_cloud_role() -> None:
    def is_bound(*values: str) -> bool:
        chart = automated("--set=serviceAccount.name=shared,restore.from=newest", *values)
        return any(it.get("subjects", [{}])[0].get("name") == "shared" for it in chart)

    assert is_bound(CONTINUOUS)
    assert not is_bound() and not is_bound(CONTINUOUS, "--set=continuousBackup.secret=keys")


def test_members_and_repairs_get_the_storage_of_milvus_and_its_secret() -> None:
    given = f"--set=milvusStorage={BUCKET}"
    members, job = rendered(given)["StatefulSet"], repair(given, "--set=repair.restore=newest")
    for resource in (members, job):
        (container,) = resource["spec"]["template"]["spec"]["containers"]
        assert {"name": "QUORATE_MILVUS__STORAGE", "value": BUCKET} in container["env"]
        assert container["envFrom"] == KEYS
    assert "QUORATE_MILVUS__STORAGE" in json.dumps(repair(given, "--set=repair.survivor=2"))
    assert rendered("--set=milvusStorage=null") == rendered()


def test_only_new_members_are_bootstrapped(tmp_path: Path) -> None:
    running = in_cluster(tmp_path, StatefulSet={"spec": {"replicas": 3}})
    assert "Job" not in rendered(chart=running) | rendered("--set=bootstrap=false")
    assert "Job" in rendered("--set=bootstrapOnUpgrade=true", chart=running)


def test_no_name_is_shared_by_two_releases() -> None:
    text = re.sub(r'"helm.sh/chart": "[^"]+"', "", json.dumps(rendered(release="other")))
    assert "quorate-" not in text and "quorate." not in text and '/name": "quorate' not in text


def test_lint_passes_and_a_misspelt_value_does_not() -> None:
    for flags in ([], [PLAIN], [EVERY_OPTION, CONVENTIONS, "--set=monitoring.enabled=true"]):
        run(HELM, "lint", "--strict", CHART, *flags)
    with pytest.raises(Failed, match="'enable' not allowed"):
        rendered("--set=tls.enable=false")


@pytest.mark.slow
def test_a_real_api_server_takes_install_upgrade_and_uninstall(site: Site) -> None:
    group = Quorate(site.processes, site.folder / "store", False)
    group.start()
    server = ApiServer(group)
    access = ["--kube-apiserver=https://127.0.0.1:6443", f"--kube-token={server.token}"]
    access += [f"--kube-ca-file={server.certificate}", "--kubeconfig=/dev/null"]
    options = [EVERY_OPTION, CONVENTIONS, "--set=fullnameOverride=meta"]
    for name, flags in (("usual", []), ("plain", [PLAIN]), ("options", options)):
        labels = {"pod-security.kubernetes.io/warn": "restricted"}
        metadata = {"name": name, "labels": labels}
        server.ask("POST", "/api/v1/namespaces", {"metadata": metadata}, 201)
        helm = ["env", f"HOME={site.folder}", str(HELM), *access, f"--namespace={name}"]
        said = run(*helm, "install", "meta", CHART, BY_HAND, *flags)
        assert "quorate milvus new" in said and "warning" not in said.lower()
        jobs = f"/apis/batch/v1/namespaces/{name}/jobs"
        server.ask("GET", f"{jobs}/meta-bootstrap")
        run(*helm, "upgrade", "meta", CHART, "--reuse-values", "--set=image=quorate:next")
        assert server.ask("GET", jobs)["items"] == []
        for renamed in ("other", "" if name == "options" else "meta"):
            with pytest.raises(Failed, match="StatefulSet meta cannot be renamed"):
                run(*helm, "upgrade", "meta", CHART, f"--set=fullnameOverride={renamed}")
        members = server.ask("GET", f"/apis/apps/v1/namespaces/{name}/statefulsets/meta")["spec"]
        assert members["template"]["spec"]["containers"][0]["image"] == "quorate:next"
        assert members["updateStrategy"] == {"type": "OnDelete"}
        for job in ("--set=repair.restore=file", "--set=repair.survivor=1"):
            server.ask("POST", f"{jobs}?fieldValidation=Strict", repair(job, *flags), 201)
        from_bucket = repair("--set=repair.restore=continuous", CONTINUOUS, *flags)
        from_bucket["metadata"]["name"] = "from-bucket"
        server.ask("POST", f"{jobs}?fieldValidation=Strict", from_bucket, 201)
        run(*helm, "uninstall", "meta")
        server.ask("GET", f"/api/v1/namespaces/{name}/persistentvolumeclaims/meta-backups")


@pytest.mark.slow
def test_the_documented_commands_start_a_new_restore_job_each_time(site: Site) -> None:
    group = Quorate(site.processes, site.folder / "store", False)
    group.start()
    server = ApiServer(group)
    access = site.folder / "kubeconfig"
    cluster = {"server": "https://127.0.0.1:6443", "certificate-authority": str(server.certificate)}
    config = {
        "clusters": [{"name": "lab", "cluster": cluster}],
        "users": [{"name": "lab", "user": {"token": server.token}}],
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "lab"}}],
        "current-context": "lab",
    }
    access.write_text(json.dumps(config))
    path = f"PATH={TOOLS}/kubectl/usr/bin:{HELM.parent}:/usr/bin:/bin"
    shell = ["env", path, f"HOME={site.folder}", f"KUBECONFIG={access}", "bash", "-eo", "pipefail"]
    run(*shell, "-c", f"helm install quorate {CHART} {BY_HAND}")
    jobs = set()
    for folder, begin in 2 * [(SAMPLES / "kubernetes", "kubectl replace"), (ROOT, "helm get")]:
        run(*shell, "-c", f"cd {folder}; {begin} {' '.join(documented(begin))}")
        job = server.ask("GET", "/apis/batch/v1/namespaces/default/jobs/quorate-restore")
        jobs.add(job["metadata"]["uid"])
    assert len(jobs) == 4
