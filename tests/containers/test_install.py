"""One command gives a group with TLS, backups, alerts and credentials for Milvus."""

import base64
import json
import socket
import ssl
from http.client import HTTPConnection

from client import Client
from harness.http_client import probe
from harness.processes import Processes
from harness.waiting import wait_for
from manual import commands
from release import UPGRADE, Release


def scrape(release: Release, pod: str) -> str:
    """As the PodMonitor tells Prometheus to."""
    (endpoint,) = release.get("podmonitor/quorate")["spec"]["podMetricsEndpoints"]
    tls, token = endpoint["tlsConfig"], endpoint["authorization"]["credentials"]
    ca, token = (
        base64.b64decode(release.get(f"secret/{it['name']}")["data"][it["key"]]).decode()
        for it in (tls["ca"]["secret"], token)
    )
    member = release.pods()[pod]
    ports = {it["name"]: it["containerPort"] for it in member["spec"]["containers"][0]["ports"]}
    plain = socket.create_connection((member["status"]["podIP"], ports[endpoint["port"]]), 10)
    context, http = ssl.create_default_context(cadata=ca), HTTPConnection(tls["serverName"])
    http.sock = context.wrap_socket(plain, server_hostname=tls["serverName"])
    http.request("GET", "/metrics", headers={"Authorization": f"Bearer {token}"})
    return http.getresponse().read().decode()


def test_an_installation_needs_nothing_more(release: Release, processes: Processes) -> None:
    release.install()
    client = Client(release)
    release.run("kubectl wait --for=condition=complete --timeout=1m job/quorate-bootstrap-1")
    assert "saved /backups/" in release.run_now("quorate-backup")
    assert "healthy" in release.follow("Check it")
    assert "quorate-ca" not in json.dumps(release.pods())

    before = release.uids()
    release.follow("Alerts")
    assert all("quorate_raft_has_leader 1" in scrape(release, pod) for pod in release.pods())
    assert release.get("prometheusrule/quorate")["spec"]["groups"][0]["rules"]
    assert release.uids() == before, "no member has a reason to restart"

    *steps, forward = commands("Open the page")
    for step in steps:
        release.run(step)
    processes.start("forward", ["bash", "-c", f"exec {forward}"], release.env)
    context = ssl.create_default_context(cafile=release.folder / "ca.pem")
    wait_for("the page", 30, lambda: probe("https://localhost:7422/ui/", 5, context), every=0.5)

    account = f"--as=system:serviceaccount:{release.namespace}:quorate-renew"
    assert "yes" in release.run(f"kubectl auth can-i {account} get secret/quorate-ca")
    for other in ("get secret/other", "create secrets", "list secrets", "delete pod/quorate-1"):
        assert "no" in release.refused(f"kubectl auth can-i {account} {other}")
    assert release.named("roles").keys() == {"quorate-renew"}, "those of the hooks are gone"
    client.assert_undisturbed()

    client.stop()
    secrets = release.named("secrets -l app.kubernetes.io/managed-by=quorate")
    release.uninstall()
    release.run(commands("Install")[0])
    assert release.named("secrets -l app.kubernetes.io/managed-by=quorate") == secrets
    assert client.report()["lost"] == []


def test_claims_grow_without_a_restart(release: Release) -> None:
    """No volume really grows: nothing here acts on the new size of a claim."""
    release.install()
    client, before = Client(release), release.uids()
    (enlarge,) = commands("Enlarge the volumes")
    assert "support resize" in release.refused(enlarge)
    assert release.get("statefulset/quorate")
    release.run("""kubectl patch storageclass folders -p '{"allowVolumeExpansion": true}'""")
    release.run(enlarge)
    claims = [release.get(f"pvc/data-quorate-{it}") for it in (1, 2, 3)]
    claims += release.get("statefulset/quorate")["spec"]["volumeClaimTemplates"]
    assert {it["spec"]["resources"]["requests"]["storage"] for it in claims} == {"50Gi"}
    assert release.uids() == before
    release.run(f"{UPGRADE} --set storage.size=25Gi")
    client.assert_undisturbed()
