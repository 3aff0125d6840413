"""The chart with values and names at the edge of what Helm and Kubernetes take."""

import json
import re
from pathlib import Path

import pytest
import yaml

from chart import CHART, HELM, KINDS, NEEDS_HELM, automated, in_cluster, rendered
from harness.checks import Failed
from programs import run
from samples import Tree

QUOTA = "--quota-for-memory="
USUAL = {"cpu": "500m", "memory": "7Gi"}
# Kubernetes adds 11 characters to the name of a CronJob or StatefulSet, and makes a label of that.
LONGEST = {"CronJob": 52, "StatefulSet": 52, "Job": 63, "Service": 63, "Pod": 63}
BYTES: dict[str | float, int] = {
    "1Gi": 2**30,
    "1.5Gi": 3 * 2**29,
    ".5Ti": 2**39,
    "+512Mi": 2**29,
    "1048576Ki": 2**30,
    "1Pi": 2**50,
    "1Ei": 2**60,
    "500000k": 5 * 10**8,
    "1100M": 11 * 10**8,
    "1.1G": 11 * 10**8,
    "2T": 2 * 10**12,
    "1P": 10**15,
    "1E": 10**18,
    "1e9": 10**9,
    "1.2E+9": 12 * 10**8,
    "20000000000e-1": 2 * 10**9,
    "1288490188800m": 1288490189,
    "1000000000000000u": 10**9,
    "1000000000000000000n": 10**9,
    "1073741824": 2**30,
    2**31: 2**31,
    3e9: 3 * 10**9,
}

pytestmark = NEEDS_HELM


def container(resource: Tree) -> Tree:
    return dict(resource["spec"]["template"]["spec"]["containers"][0])


def quota(chart: dict[str, Tree]) -> list[str]:
    return [it.removeprefix(QUOTA) for it in container(chart["Job"])["args"] if QUOTA in it]


def of_release(release: str, *flags: str, chart: Path = CHART) -> list[Tree]:
    text = run(HELM, "template", release, chart, *flags)
    return [resource for resource in yaml.safe_load_all(text) if resource]


@pytest.mark.parametrize(
    ("values", "requests"),
    [
        ("resources=null", None),
        ("resources.requests=null", None),
        ("resources.limits=null", USUAL),
        ("resources.limits.memory=null", USUAL),
        ("resources.requests=null,resources.limits=null", None),
        ("resources.requests=null,resources.limits.cpu=1", None),
    ],
)
def test_any_part_of_the_resources_may_be_null(values: str, requests: Tree | None) -> None:
    chart = rendered(f"--set={values}")
    assert (container(chart["StatefulSet"])["resources"] or {}).get("requests") == requests
    assert not quota(chart)


@pytest.mark.parametrize(
    ("given", "requests"),
    [
        ({"limits": {"memory": "1Gi"}}, USUAL | {"memory": "1Gi"}),
        ({"limits": {"memory": "7G"}}, USUAL | {"memory": "7G"}),
        ({"limits": {"cpu": 0.25}}, USUAL | {"cpu": 0.25}),
        ({"limits": {"memory": "7168Mi", "cpu": "0.5"}}, USUAL),
        ({"limits": {"memory": "8G", "cpu": 2, "ephemeral-storage": "1Gi"}}, USUAL),
        ({"limits": {"memory": "4Gi"}, "requests": {"memory": "3Gi"}}, USUAL | {"memory": "3Gi"}),
        ({"limits": {"memory": "4Gi"}, "requests": {"memory": None}}, {"cpu": "500m"}),
    ],
)
def test_a_request_follows_only_a_smaller_limit(given: Tree, requests: Tree) -> None:
    members = rendered(f"--set-json=resources={json.dumps(given)}")["StatefulSet"]
    assert container(members)["resources"] == given | {"requests": requests}


@pytest.mark.parametrize("limit", BYTES)
def test_every_quantity_gives_its_bytes_to_the_quota(limit: str | float) -> None:
    chart = rendered(f"--set-json=resources.limits.memory={json.dumps(limit)}")
    assert quota(chart) == [str(BYTES[limit])]
    request = container(chart["StatefulSet"])["resources"]["requests"]["memory"]
    assert request == (limit if BYTES[limit] < 7 * 2**30 else "7Gi")


def test_only_a_bootstrap_fits_the_quota_to_the_memory(tmp_path: Path) -> None:
    limit = "--set=resources.limits.memory=1Gi"
    assert json.dumps(automated(limit)).count(QUOTA) == 1
    assert QUOTA not in json.dumps(automated(limit, "--set=restore.from=newest"))
    running = in_cluster(tmp_path, StatefulSet={"status": {"readyReplicas": 3}})
    assert QUOTA not in json.dumps(automated(limit, chart=running))


@pytest.mark.parametrize("survivor", [4, 5])
def test_the_survivor_must_be_a_member_that_is_started_afterwards(
    survivor: int, tmp_path: Path
) -> None:
    value, chart = f"--set=recover.survivor={survivor}", in_cluster(tmp_path)
    for flags in ([], ["--set=recover.confirmed=g1-0a"]):
        with pytest.raises(Failed, match=f"survivor is {survivor}, but members is 3.*members=5"):
            automated(value, *flags, chart=chart)
    of_five = automated(value, "--set=members=5", chart=chart)
    assert f'"claimName": "data-quorate-{survivor}"' in json.dumps(of_five)
    assert automated("--set=recover.survivor=3", chart=chart)
    assert automated(f"--set=repair.survivor={survivor}"), "for a group that was scaled by hand"


@pytest.mark.parametrize(
    "value", ["tls.secret", "login.adminSecret", "login.backupSecret", "continuousBackup.secret"]
)
def test_no_value_gives_a_pod_the_key_of_the_ca(value: str, tmp_path: Path) -> None:
    for flags in (f"{value}=quorate-ca", f"{value}=meta-ca,fullnameOverride=meta"):
        with pytest.raises(Failed, match=f"{value} must not be .*-ca.*the CA's key"):
            automated(f"--set={flags}")
    assert automated(f"--set={value}=quorate-ca,fullnameOverride=meta")
    running = in_cluster(tmp_path, StatefulSet={"spec": {"replicas": 3}})
    assert automated(f"--set={value}=quorate-ca", chart=running), "installed values go on working"


@pytest.mark.parametrize("length", [45, 46, 47, 50, 52])
def test_a_long_release_changes_only_the_names_that_would_not_fit(
    length: int, tmp_path: Path
) -> None:
    repairs, live = "--set=recover.survivor=1,repair.restore=file", in_cluster(tmp_path)
    (live / "templates/notes.yaml").unlink()
    for flag, chart in ((KINDS, CHART), (KINDS, live), (repairs, live)):
        one, other = ("x" * (length - 1) + end for end in "ab")
        charts = [of_release(it, flag, chart=chart) for it in ("short", one, other)]
        for usual, ours, theirs in zip(*charts, strict=True):
            name, limit = ours["metadata"]["name"], LONGEST.get(ours["kind"], 253)
            assert len(name) <= limit and name != theirs["metadata"]["name"]
            assert all(len(it) <= 63 for it in ours["metadata"].get("labels", {}).values())
            whole = usual["metadata"]["name"].replace("short", one)
            assert name == whole or len(whole) > limit


def test_the_notes_name_the_job_of_a_long_release(tmp_path: Path) -> None:
    formed = {"metadata": {"annotations": {"quorate/group": "formed"}}}
    chart = in_cluster(tmp_path, Service=formed)
    for value in ("members=3", "recover.survivor=1", "restore.from=newest"):
        found = of_release("x" * 52, f"--set={value}", chart=chart)
        (text,) = (it["text"] for it in found if it["kind"] == "Notes")
        (job,) = re.findall(r"job[ /](x\S+)", text)
        assert job in [it["metadata"]["name"] for it in found if it.get("kind") == "Job"]


def test_a_release_whose_pods_could_not_be_labelled_is_not_installed() -> None:
    with pytest.raises(Failed, match="at most 52 characters.*scopedNames=true"):
        of_release("x" * 53)
    assert of_release("x" * 53, "--set=scopedNames=true")


def test_only_a_release_of_its_own_offers_helms_commands_as_remedies(tmp_path: Path) -> None:
    live = in_cluster(tmp_path / "charts")
    parent = {"apiVersion": "v2", "name": "parent", "version": "1.0.0"}
    (tmp_path / "Chart.yaml").write_text(json.dumps(parent))
    assert "QUORATE_HELM_RELEASE" in json.dumps(automated(chart=live))
    for chart in (tmp_path, CHART):
        text = json.dumps(automated(chart=chart))
        assert "QUORATE_MEMBER" in text and "QUORATE_HELM_RELEASE" not in text
