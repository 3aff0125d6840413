"""What the chart gives the jobs that call Kubernetes. tests/containers runs them."""

import json
import re
from pathlib import Path

import kubernetes_validate
import pytest
import yaml

from chart import CHART, CONVENTIONS, KINDS, NEEDS_HELM, PLAIN, automated, in_cluster, rendered
from harness.checks import Failed
from programs import run
from samples import NAMESPACE, SAMPLES, Tree

FORMED = {"metadata": {"annotations": {"quorate/group": "formed", "quorate/restored": "g1-0a"}}}
BOUND = {"status": {"phase": "Bound"}}

pytestmark = NEEDS_HELM


def of_kind(kind: str, resources: list[Tree]) -> list[Tree]:
    return [it for it in resources if it["kind"] == kind]


def arguments(chart: list[Tree]) -> dict[str, list[str]]:
    """Of each job."""
    pods = (it["spec"]["template"]["spec"] for it in of_kind("Job", chart))
    return {it["name"]: it["args"] for pod in pods for it in pod["containers"]}


@pytest.mark.parametrize(
    "flag",
    [
        CONVENTIONS,
        PLAIN,
        "--set=recover.survivor=2",
        "--set=restore.from=newest,automation.image=a",
    ],
)
def test_jobs_fit_the_schema_and_their_roles_name_each_object(flag: str, tmp_path: Path) -> None:
    chart = automated(flag, chart=in_cluster(tmp_path))
    for job in (it for it in chart if it["kind"] in ("Job", "CronJob", "Pod")):
        kubernetes_validate.validate(job, "1.31", strict=True)
    rules = [rule for role in of_kind("Role", chart) for rule in role["rules"]]
    assert rules and all(rule["resourceNames"] for rule in rules)
    own = r"(data-|milvus-)?quorate(-[1-5]|-ca|-tls|-backup-token)?"
    own += r"|quorate-(recover|(prepare|rollout|bootstrap)-1)"
    own += r"|sh\.helm\.release\.v1\.quorate\.v\d+"
    assert all(re.fullmatch(own, name) for rule in rules for name in rule["resourceNames"])
    assert not of_kind("Secret", chart), "`helm template` would replace it each time"


def test_the_jobs_change_a_pod_only_by_the_name_of_the_release(tmp_path: Path) -> None:
    flags = "--set=members=5,monitoring.enabled=true,fullnameOverride=meta"
    (members,) = of_kind("StatefulSet", automated(flags, chart=in_cluster(tmp_path)))
    (container,) = members["spec"]["template"]["spec"]["containers"]
    container["env"].remove({"name": "QUORATE_HELM_RELEASE", "value": "quorate"})
    by_hand = rendered("--set=fullnameOverride=meta")["StatefulSet"]
    assert members["spec"] == by_hand["spec"] | {"replicas": 5}


def test_no_job_may_touch_a_secret_that_the_values_name() -> None:
    chart = automated("--set=tls.secret=mine,login.backupSecret=mine")
    assert "secrets" not in json.dumps(of_kind("Role", chart))


@pytest.mark.parametrize(
    "asked", ["recover.survivor=1", "restore.from=newest", "repair.survivor=1", "repair.restore=f"]
)
def test_only_the_code_of_a_plan_confirms_it(asked: str, tmp_path: Path) -> None:
    def jobs(value: str) -> str:
        confirmed = f"{asked.partition('.')[0]}.confirmed={value}"
        return json.dumps(automated(f"--set={asked},{confirmed}", chart=in_cluster(tmp_path)))

    assert "--dry-run" in jobs("false")
    assert "--confirm=g1-0a" in jobs("g1-0a") and "--dry-run" not in jobs("g1-0a")
    # The job itself judges that of a restore, which may be left over beside a running group.
    if not asked.startswith("restore"):
        with pytest.raises(Failed, match="confirmed=false to see the plan"):
            jobs("true")


@pytest.mark.parametrize(
    ("found", "values", "jobs", "beginning"),
    [
        ({}, "", {"bootstrap"}, "bootstrap"),
        ({"PersistentVolumeClaim": BOUND}, "", {"bootstrap"}, "bootstrap"),
        ({}, "bootstrap=false", {"bootstrap"}, None),
        ({"Service": FORMED}, "", {"bootstrap"}, None),
        ({"Service": FORMED, "PersistentVolumeClaim": BOUND}, "", set(), None),
        ({"PersistentVolumeClaim": BOUND}, "restore.from=newest", set(), "restore"),
        (
            {"Service": FORMED, "PersistentVolumeClaim": BOUND},
            "restore.from=newest,restore.confirmed=g1-0a",
            set(),
            None,
        ),
    ],
)
def test_the_cluster_decides_and_not_what_helm_calls_the_change(
    found: dict[str, Tree], values: str, jobs: set[str], beginning: str | None, tmp_path: Path
) -> None:
    chart = in_cluster(tmp_path, **found)
    installation = automated(f"--set={values}", chart=chart)
    assert installation == automated(f"--set={values}", "--is-upgrade", chart=chart)
    given = arguments(installation)
    assert given.keys() == {"prepare", "rollout", *jobs}
    assert {"bootstrap", "restore"} & set(given["rollout"]) == {beginning} - {None}
    mounts_claim = "quorate-backups" in json.dumps(of_kind("Job", installation))
    assert mounts_claim == bool(jobs or beginning), "a lost claim must not stop other upgrades"


def test_a_rendering_has_new_jobs_unless_argo_cd_compares_it() -> None:
    def names(*flags: str) -> set[str]:
        return {it["metadata"]["name"] for it in of_kind("Job", automated(*flags))}

    assert not names() & names()
    assert automated(KINDS) == automated(KINDS)
    compared = [automated(KINDS, f"--set=restore.from={it}") for it in ("", "newest")]
    assert of_kind("StatefulSet", compared[0]) != of_kind("StatefulSet", compared[1])


def test_the_alert_rules_are_those_of_the_sample_for_one_release(tmp_path: Path) -> None:
    sample = SAMPLES / "monitoring/alerts.yaml"
    copy = CHART / "files/alerts.yaml"
    assert copy.read_text() == sample.read_text(), f"a chart reads only its own files: renew {copy}"
    (rule,) = of_kind("PrometheusRule", automated("--set=monitoring.enabled=true"))
    (tmp_path / "rules.yaml").write_text(yaml.safe_dump(rule["spec"]))
    run("promtool", "check", "rules", tmp_path / "rules.yaml")
    queries = " ".join(it["expr"] for it in rule["spec"]["groups"][0]["rules"])
    selectors = re.findall(r"\b(?:up|quorate_\w+)\b(\{[^,}]*)?", queries)
    assert set(selectors) == {f'{{job="{NAMESPACE}/quorate"'}
