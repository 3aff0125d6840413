"""The manifests and the container file, as text. tests/containers runs them."""

import re
import tomllib

import kubernetes_validate
import pytest

from harness.paths import ROOT
from hosts import PROGRAM, Site
from programs import run
from samples import HOSTS, NAMESPACE, SAMPLES, instructions, resources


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


def test_the_certificate_fits_the_usual_names_of_pods_and_service(site: Site) -> None:
    site.certify(HOSTS)
    files = {"ca": "ca.pem", "cert": "member.pem", "key": "member.key"}
    flags = [f"--tls-{flag}={site.certs / file}" for flag, file in files.items()]
    for domain in ("", f".{NAMESPACE}", f".{NAMESPACE}.svc", f".{NAMESPACE}.svc.cluster.local"):
        names = f"--advertise-client=quorate{domain}:1 --advertise-peer=quorate-1.quorate{domain}:2"
        run(site.binary, "config", "show", "--member=1", "--data-dir=data", *flags, *names.split())
