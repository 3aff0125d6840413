"""The manifests and the container file: checked as text, and played with real processes."""

import re
import tomllib
from pathlib import Path
from signal import SIGKILL, SIGTERM

import kubernetes_validate
import pytest

from cluster import HOSTS, NAMESPACE, Cluster
from harness.checks import Failed
from harness.paths import ROOT
from harness.tls import shows
from hosts import PROGRAM, Site
from programs import run
from samples import SAMPLES, documented, instructions, resources


@pytest.mark.parametrize("version", ["1.31", "1.37"])
def test_every_resource_fits_the_strict_schema(version: str) -> None:
    for file in (SAMPLES / "kubernetes").iterdir():
        for resource in resources(file.stem).values():
            kubernetes_validate.validate(resource, version, strict=True)
    misspelt = resources("quorate")["StatefulSet"]
    misspelt["spec"]["template"]["spec"]["containers"][0]["readynessProbe"] = {}
    with pytest.raises(kubernetes_validate.ValidationError):
        kubernetes_validate.validate(misspelt, version, strict=True)


def test_service_budget_and_policy_fit_the_pods() -> None:
    manifest = resources("quorate")
    members, service = manifest["StatefulSet"]["spec"], manifest["Service"]["spec"]
    budget, policy = manifest["PodDisruptionBudget"]["spec"], manifest["NetworkPolicy"]["spec"]
    labels = members["template"]["metadata"]["labels"]
    assert members["serviceName"] == manifest["Service"]["metadata"]["name"]
    assert (service["selector"], service["clusterIP"]) == (labels, "None")
    for selector in (members["selector"], budget["selector"], policy["podSelector"]):
        assert selector == {"matchLabels": labels}
    assert 0 < budget["maxUnavailable"] < members["replicas"] / 2
    (container,) = members["template"]["spec"]["containers"]
    for port in service["ports"]:
        assert f"--{port['name']}-listen=[::]:{port['port']}" in container["args"]


def test_no_update_takes_a_pod_while_another_is_down() -> None:
    assert resources("quorate")["StatefulSet"]["spec"]["updateStrategy"] == {"type": "OnDelete"}


def test_the_container_file_fits_the_workspace_and_the_pods() -> None:
    rust = tomllib.loads((ROOT / "rust-toolchain.toml").read_text())["toolchain"]["channel"]
    package = tomllib.loads((ROOT / "crates/cli/Cargo.toml").read_text())
    build, *_, final = instructions("FROM")
    # The program needs a C library that is no older than the one it was built with.
    release = final.removeprefix("debian:").removesuffix("-slim")
    assert build == f"rust:{rust}-{release} AS build"
    assert instructions("RUN")[0].endswith(f"--release --package {package['package']['name']}")
    name = package["bin"][0]["name"]
    assert instructions("RUN")[1].endswith(f"cp target/release/{name} LICENSE /out/")
    assert instructions("COPY")[-1] == f"--from=chosen /out/{name} {PROGRAM}"
    assert instructions("ARG")[0] == "BINARY=build", "without an argument it must compile"
    workflow = (ROOT / ".github/workflows/ci.yml").read_text()
    assert set(re.findall(r"image: (\S+)", workflow)) == {f"rust:{rust}-{release}"}
    user, group = map(int, instructions("USER")[-1].split(":"))
    pod = resources("quorate")["StatefulSet"]["spec"]["template"]["spec"]
    assert user != 0 and group == pod["securityContext"]["fsGroup"]


def test_a_group_is_founded_and_comes_back_after_an_outage_of_all(site: Site) -> None:
    cluster = Cluster(site)
    cluster.until_started()
    assert [pod.ready for pod in cluster.pods.values()] == [False] * 3
    cluster.found()
    cluster.ask("rg", "create", "before_outage")
    for ordinal in cluster.ordinals:
        cluster.delete(ordinal, SIGKILL)

    cluster.pending = {2, 3}
    cluster.until_started()
    assert not cluster.pods[1].ready
    for ordinal in (2, 3):
        cluster.pending.remove(ordinal)
        cluster.until_ready()
    cluster.complete(resources("bootstrap")["Job"])
    assert "before_outage" in cluster.ask("rg", "list")
    cluster.ask("rg", "create", "after_outage")


def test_a_rolling_update_to_new_addresses_keeps_a_quorum(site: Site) -> None:
    cluster = Cluster(site)
    cluster.found()
    for ordinal in reversed(cluster.ordinals):
        assert cluster.delete(ordinal, SIGTERM) == 0
        cluster.ask("rg", "create", f"without_{ordinal}")
        cluster.until_ready()
    cluster.ask("member", "witness")


def test_a_pod_that_lost_its_volume_rejoins_while_the_secret_is_renewed(site: Site) -> None:
    cluster = Cluster(site)
    cluster.found()
    site.certify(HOSTS)
    for pod in cluster.pods.values():
        pod.project_secrets()
    cluster.wipe(3)
    cluster.until_ready()
    cluster.until("three voters", lambda: cluster.ask("member", "list").count(" true ") == 3)
    first, new = f"{cluster.pods[1].host.address}:7420", site.certs / "member.pem"
    cluster.until("the new certificate", lambda: shows(first, new))
    cluster.delete(2, SIGKILL)
    cluster.ask("rg", "create", "needs_the_vote_of_3")


def test_the_restore_job_brings_back_what_the_backup_job_saved(site: Site) -> None:
    cluster, backup = Cluster(site), resources("backup")
    cluster.found()
    cluster.ask("rg", "create", "in_backup")
    *flags, _, token = documented("kubectl exec quorate-1 -- quorate user add backup")
    (site.certs / Path(token).name).write_text(cluster.ask("user", "add", "backup", *flags))
    said = cluster.complete(backup["CronJob"]["spec"]["jobTemplate"])
    volume = site.volume(backup["PersistentVolumeClaim"]["metadata"]["name"])
    (file,) = (path.name for path in volume.iterdir() if path.is_file())
    assert file in said
    for ordinal in cluster.ordinals:
        cluster.wipe(ordinal)

    job = resources("restore")["Job"]
    (container,) = job["spec"]["template"]["spec"]["containers"]
    container["args"] = [word.replace("BACKUP_FILE", file) for word in container["args"]]
    job = cluster.confirmed(job)
    cluster.complete(job)
    cluster.until_ready()
    assert "in_backup" in cluster.ask("rg", "list")
    cluster.complete(backup["CronJob"]["spec"]["jobTemplate"])  # its user is back too

    for ordinal in cluster.ordinals:
        cluster.wipe(ordinal)
    cluster.until_started()
    job["spec"]["backoffLimit"] = 0
    with pytest.raises(Failed, match="is not the plan"):
        cluster.complete(job)


def test_the_certificate_fits_the_usual_names_of_pods_and_service(site: Site) -> None:
    site.certify(HOSTS)
    files = {"ca": "ca.pem", "cert": "member.pem", "key": "member.key"}
    flags = [f"--tls-{flag}={site.certs / file}" for flag, file in files.items()]
    for domain in ("", f".{NAMESPACE}", f".{NAMESPACE}.svc", f".{NAMESPACE}.svc.cluster.local"):
        names = f"--advertise-client=quorate{domain}:1 --advertise-peer=quorate-1.quorate{domain}:2"
        run(site.binary, "config", "show", "--member=1", "--data-dir=data", *flags, *names.split())


def test_the_recover_job_makes_a_group_of_the_last_survivor(site: Site) -> None:
    cluster = Cluster(site)
    cluster.found()
    cluster.ask("rg", "create", "before_loss")
    assert "before_loss" in cluster.ask("rg", "list")
    cluster.pending = {1, 2, 3}
    cluster.wipe(2)
    cluster.wipe(3)
    cluster.delete(1, SIGTERM)

    job = resources("recover")["Job"]
    pod = job["spec"]["template"]["spec"]
    claim = pod["volumes"][0]["persistentVolumeClaim"]
    claim["claimName"] = claim["claimName"].replace("SURVIVOR", "1")
    job = cluster.confirmed(job)
    cluster.complete(job)
    cluster.pending.clear()
    cluster.until_started()
    for n in (2, 3):
        host = f"quorate-{n}.quorate.{NAMESPACE}.svc"
        cluster.ask("member", "add", f"{n}={host}:7421,{host}:7420")
    cluster.until_ready()
    assert "before_loss" in cluster.ask("rg", "list")

    cluster.pending = {1, 2, 3}
    for ordinal in cluster.ordinals:
        cluster.delete(ordinal, SIGTERM)
    with pytest.raises(Failed, match="is not the plan"):
        cluster.complete(job)
