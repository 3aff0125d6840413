"""The files for Milvus' chart and Operator: merged by Helm, and read by Milvus' own code."""

import json
from pathlib import Path

import pytest
import yaml

from chart import HELM, NEEDS_HELM, milvus_settings
from etcd_client import EtcdClient
from harness.milvus_pkg import PKG_TAGS
from hosts import Site
from members import Members
from milvus_pod import CONFIGS, MilvusPod, put_setting, read_and_poll
from programs import run
from samples import SAMPLES, Tree, documented

ROOT, AUTHORIZATION = "mine", "common.security.authorizationEnabled"
OWN_CONFIG = {"common": {"security": {"authorizationEnabled": True}}, "etcd": {"rootPath": ROOT}}
OWN_VALUES: Tree = {
    "extraConfigFiles": {"user.yaml": json.dumps(OWN_CONFIG)},
    "proxy": {"extraEnv": [{"name": "GOGC", "value": "50"}]},
}

pytestmark = NEEDS_HELM


def merged(folder: Path, ours_first: bool = False) -> Tree:
    """What any chart gets from a user's values and ours."""
    chart = folder / "echo"
    (chart / "templates").mkdir(parents=True, exist_ok=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: echo, version: 1.0.0}")
    (chart / "templates/all.yaml").write_text("{{ toYaml .Values }}")
    (folder / "mine.yaml").write_text(json.dumps(OWN_VALUES))
    flags = [f"--values={folder}/mine.yaml", f"--values={SAMPLES}/milvus/helm-values.yaml"]
    return dict(yaml.safe_load(run(HELM, "template", chart, *flags[:: -1 if ours_first else 1])))


def secret_files(site: Site, pod: Tree) -> dict[str, Path]:
    """Where the documented Secret puts them."""
    (volume,) = pod["volumes"]
    (folder,) = (it["mountPath"] for it in pod["volumeMounts"] if it["name"] == volume["name"])
    words = documented(f"kubectl create secret generic {volume['secret']['secretName']}")
    return {f"{folder}/{Path(it).name}": site.certs / Path(it).name for it in words[1::2]}


def by_chart(values: Tree) -> dict[str, str]:
    """Milvus' chart has all `extraConfigFiles` in one volume, and mounts only two files itself."""
    default = {"etcd": {"endpoints": values["externalEtcd"]["endpoints"]}}
    volume = {"default.yaml": json.dumps(default), **values["extraConfigFiles"]}
    files = {f"{CONFIGS}/{name}": volume[name] for name in ("default.yaml", "user.yaml")}
    mounts = (it for it in values["volumeMounts"] if it["name"] == "milvus-config")
    return files | {it["mountPath"]: volume[it["subPath"]] for it in mounts}


def by_operator(spec: Tree) -> dict[str, str]:
    added = {"endpoints": spec["dependencies"]["etcd"]["endpoints"], "rootPath": ROOT}
    config = spec["config"] | {"etcd": spec["config"]["etcd"] | added}
    return {f"{CONFIGS}/user.yaml": json.dumps(config)}


def without(key: str, files: dict[str, str]) -> dict[str, str]:
    """The same, less that key below `etcd`."""
    configs = {path: yaml.safe_load(text) for path, text in files.items()}
    for config in configs.values():
        config["etcd"].pop(key, None)
    return {path: json.dumps(config) for path, config in configs.items()}


def test_a_users_values_are_kept_in_either_order(tmp_path: Path) -> None:
    values = merged(tmp_path)
    assert json.loads(by_chart(values)[f"{CONFIGS}/user.yaml"]) == OWN_CONFIG
    assert values["proxy"] == OWN_VALUES["proxy"]
    assert merged(tmp_path, ours_first=True) == values


@pytest.mark.slow
def test_milvus_starts_over_tls_and_3_0_only_without_its_default_login(site: Site) -> None:
    members = Members(site).found()
    run(site.binary, "cert", "client", *documented("quorate cert client")[:-1], site.certs)
    adding = ["user", "add", "milvus"]
    members.ask(*adding, *documented(f"kubectl exec quorate-1 -- quorate {' '.join(adding)}"))
    values, spec = merged(site.folder), milvus_settings("operator")["spec"]
    secret = secret_files(site, values)
    assert secret == secret_files(site, spec["components"])
    site.files |= secret
    names = {"cacert": "ca.pem", "cert": "milvus.pem", "key": "milvus.key"}
    flags = [f"--{flag}={site.certs / name}" for flag, name in names.items()]
    endpoints = values["externalEtcd"]["endpoints"] + spec["dependencies"]["etcd"]["endpoints"]
    client = EtcdClient(site, endpoints, flags)
    client.begins_only_after(lambda: members.ask("milvus", "new"))
    assert [EtcdClient(site, [it], flags).has_begun() for it in set(endpoints)] == [True] * 6

    put_setting(client, ROOT, "false")
    both = by_chart(values), by_operator(spec)
    pods = [MilvusPod(site, version, files) for files in both for version in PKG_TAGS]
    password = members.ask("user", "add", "own", "--role", "worker").strip()
    login = {"enabled": True, "userName": "own", "password": password}
    own = {f"{CONFIGS}/user.yaml": json.dumps({"etcd": {"rootPath": ROOT, "auth": login}})}
    logged_in = [MilvusPod(site, version, both[0] | own) for version in PKG_TAGS]
    read_and_poll(pods + logged_in, client, ROOT)
    assert [pod.setting(AUTHORIZATION) for pod in pods] == ["true", "true", "", ""]
    assert {pod.setting("grpc.client.minSessionCheckInterval") for pod in pods} == {"0"}
    assert {pod.setting("etcd.auth.enabled") for pod in logged_in} == {"true"}

    refused = MilvusPod(site, "3.0.0", without("auth", both[0])).process
    assert refused.exited() != 0 and "authentication failed" in refused.tail()


@pytest.mark.slow
def test_milvus_starts_without_tls(site: Site) -> None:
    Members(site, has_tls=False).found().ask("milvus", "new")
    values, spec = merged(site.folder), milvus_settings("operator")["spec"]
    client = EtcdClient(site, values["externalEtcd"]["endpoints"])
    put_setting(client, ROOT, "false")
    both = [without("ssl", files) for files in (by_chart(values), by_operator(spec))]
    read_and_poll([MilvusPod(site, it, files) for files in both for it in PKG_TAGS], client, ROOT)
