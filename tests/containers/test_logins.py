"""Probes and jobs work without TLS, and after `etcdctl auth enable`."""

import pytest

from addresses import in_url
from manual import commands
from release import UPGRADE, Release, confirmed

QUORATE = "kubectl exec quorate-1 -- quorate"
ROOT = "root:open-sesame-now"


@pytest.mark.parametrize("has_tls", [False, True])
def test_a_restart_a_backup_and_a_restore(release: Release, has_tls: bool) -> None:
    def etcdctl(flags: str) -> str:
        address = release.pods()["quorate-1"]["status"]["podIP"]
        tls = "--insecure-transport=false --insecure-skip-tls-verify" if has_tls else ""
        return f"etcdctl --endpoints={in_url(address)}:2379 {tls} {flags}"

    release.install("" if has_tls else "--set tls.enabled=false")
    release.run(f"{QUORATE} user add admin --role administer > admin.token")
    if not has_tls:
        assert "saved /backups/" in release.run_now("quorate-backup")
        release.follow("No TLS")
        release.run(f"{UPGRADE} --set login.adminSecret=quorate-admin")
    for words in ("put colour green", f"user add {ROOT}", "auth enable"):
        release.run(etcdctl(f"--user=admin:$(cat admin.token) {words}"))

    before = release.uids()
    release.follow("Restart all members")
    assert not release.uids() & before
    assert "root" in release.run(f"{QUORATE} user list")
    assert "saved /backups/" in release.run_now("quorate-backup")
    release.lose_volumes(1, 2, 3)
    preview, confirm = commands("Restore")
    release.run(confirmed(confirm, release.run(preview)))
    assert "green" in release.run(etcdctl(f"--user={ROOT} get colour"))
    assert "user name is empty" in release.refused(etcdctl("get colour"))
