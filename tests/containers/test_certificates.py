"""The members' certificate: renewed by the chart, or taken from cert-manager."""

import base64
import re
import ssl
import time

from client import Client
from harness.waiting import wait_for
from manual import commands
from release import Release

KEYS = "kubectl exec quorate-1 -- quorate keys list writer/ --limit 1000"


def served(release: Release) -> set[str]:
    addresses = (pod["status"]["podIP"] for pod in release.pods().values())
    return {ssl.get_server_certificate((it, 7420), timeout=10) for it in addresses}


def test_the_certificate_is_renewed_before_it_ends(release: Release) -> None:
    release.install("--set tls.validFor=4m,tls.renewSchedule='* * * * *'")
    ended = time.monotonic() + 240
    client, before = Client(release), release.uids()
    ca, (first,) = release.get("secret/quorate-ca"), served(release)
    wait_for("a new certificate", 240, lambda: first not in served(release), every=5)
    stored = base64.b64decode(release.get("secret/quorate-tls")["data"]["member.pem"]).decode()
    assert served(release) == {stored}
    assert release.uids() == before and release.get("secret/quorate-ca") == ca

    # A pod that starts now has to make new connections, which the first certificate would fail.
    wait_for("the first one to end", 240, lambda: time.monotonic() > ended, every=1)
    release.run("kubectl delete pod quorate-3")
    release.until_started(3)
    release.run("kubectl wait --for=condition=Ready --timeout=2m pod/quorate-3")
    client.assert_undisturbed()


def test_a_secret_of_cert_manager_serves_members_and_jobs(release: Release) -> None:
    """The test issues what the Certificate asks for, in cert-manager's place."""
    (install,) = commands("Certificates from cert-manager")
    release.run(f"{install} --no-hooks")
    wanted = release.get("certificate/quorate")["spec"]
    assert wanted["commonName"] == "quorate-member"
    assert {"server auth", "client auth"} <= set(wanted["usages"])
    release.run(f"quorate cert init; quorate cert member --host '{','.join(wanted['dnsNames'])}'")
    files = {"ca.crt": "ca.pem", "tls.crt": "member.pem", "tls.key": "member.key"}
    sources = " ".join(f"--from-file {key}=certs/{file}" for key, file in files.items())
    release.run(f"kubectl create secret generic {wanted['secretName']} {sources}")
    secret = release.get("secret/quorate-tls")
    release.run("kubectl wait --for=condition=complete --timeout=4m job/quorate-bootstrap-1")
    release.run("helm upgrade quorate deploy/chart --reuse-values")
    assert "saved /backups/" in release.run_now("quorate-backup")
    assert release.get("secret/quorate-tls") == secret
    assert not release.get("secret/quorate-ca") and not release.get("cronjob/quorate-renew")


def test_after_a_new_ca_milvus_gets_a_certificate_that_works(release: Release) -> None:
    release.install()
    client = Client(release)
    client.stop()
    written = client.report()["acknowledged"]
    release.run("kubectl delete pod writer --grace-period=1")
    release.uninstall()
    release.run("kubectl delete secret quorate-ca quorate-tls")
    assert "restart the pods that use it" in release.run(commands("Install")[0])
    assert len(re.findall(r"\d{8}", release.run(KEYS))) >= written
    Client(release).assert_undisturbed()
