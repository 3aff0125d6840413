"""The service `etcd` of the compose file, as Docker Compose reads it, played in a namespace."""

import http.client
import json
import shutil
import subprocess
from contextlib import closing
from pathlib import Path
from signal import SIGTERM

import pytest

from etcd_client import ROOT_LOGIN, EtcdClient
from harness.backups import until_backed_up
from harness.milvus_pkg import PKG_TAGS
from harness.paths import ETCDCTL, TOOLS
from harness.processes import Process
from harness.waiting import wait_for
from hosts import Host, Site, get, succeeded
from milvus_pod import MilvusPod, put_setting, read_and_poll
from programs import run
from samples import SAMPLES, documented, instructions

COMPOSE = TOOLS / "compose/usr/bin/docker-compose"

pytestmark = pytest.mark.slow


class Service:
    def __init__(self, site: Site) -> None:
        file = shutil.copy(SAMPLES / "compose/compose.yaml", site.folder)
        services = json.loads(run(COMPOSE, "-f", file, "config", "--format=json"))["services"]
        self.spec, self.host = services["etcd"], Host(site, "etcd")
        self.services = services
        self.mounts = {it["target"]: Path(it["source"]) for it in self.spec["volumes"]}
        site.publish({"etcd": self.host})
        self.milvus = EtcdClient(site, [services["standalone"]["environment"]["ETCD_ENDPOINTS"]])

    def start(self, arguments: list[str]) -> Process:
        for folder in self.mounts.values():
            folder.mkdir(parents=True, exist_ok=True)
        program = json.loads(instructions("ENTRYPOINT")[-1])
        return self.host.start([*program, *arguments], {}, self.mounts)

    def is_healthy(self) -> bool:
        kind, *probe = self.spec["healthcheck"]["test"]
        assert kind == "CMD"
        return subprocess.call(self.host.confined(probe, {}, self.mounts), timeout=60) == 0

    def up(self) -> Process:
        process = self.start(self.spec["command"])
        wait_for("the health check", 60, lambda: not process.running() or self.is_healthy())
        process.check()
        return process


def stop(process: Process) -> None:
    process.signal(SIGTERM)
    succeeded(process)


def test_a_new_milvus_needs_consent_and_outlasts_a_restart(site: Site) -> None:
    service = Service(site)
    assert service.spec["user"] == "0:0"
    assert "--milvus-revoke-dead-processes" in service.spec["command"]
    process = service.up()
    consent = ["milvus", *documented("docker compose exec etcd quorate milvus")]
    service.milvus.begins_only_after(lambda: service.host.ask(consent, {}, service.mounts))
    stop(process)
    assert not service.is_healthy()
    service.up()
    assert service.milvus.has_begun()


def test_the_page_answers_the_hosts_browser_and_no_other_name(site: Site) -> None:
    service = Service(site)
    (port,) = service.spec["ports"]
    assert port["host_ip"] == "127.0.0.1"
    service.up()

    def status(name: str) -> int:
        """Docker forwards a published port from the bridge, as this call comes."""
        headers = {"Host": f"{name}:{port['published']}", "Content-Type": "application/json"}
        connection = http.client.HTTPConnection(service.host.address, port["target"], timeout=30)
        with closing(connection):
            connection.request("POST", "/ui/api/GetStatus", "{}", headers)
            return connection.getresponse().status

    assert get("HTTP", service.host.address, port["target"], "/ui/")
    assert [status(it) for it in ("localhost", "127.0.0.1", "other.example")] == [200, 200, 401]


def test_every_log_is_limited(site: Site) -> None:
    assert all(it["logging"]["options"]["max-size"] for it in Service(site).services.values())


def test_milvus_starts_with_the_variables_of_its_service(site: Site) -> None:
    """3.0 keeps its default login here, which a group without TLS accepts."""
    service = Service(site)
    service.up()
    service.host.ask(["milvus", "new"], {}, service.mounts)
    put_setting(service.milvus, "by-dev", "false")
    env = service.services["standalone"]["environment"]
    read_and_poll([MilvusPod(site, it, {}, env) for it in PKG_TAGS], service.milvus, "by-dev")


def old_etcd(site: Site, service: Service, folder: str) -> Process:
    flags = [f"--data-dir={site.folder / folder}", "--listen-client-urls=http://0.0.0.0:2379"]
    flags += ["--advertise-client-urls=http://etcd:2379"]
    etcd = site.processes.start("etcd", [*service.host.enter, TOOLS / "etcd/usr/bin/etcd", *flags])
    wait_for("etcd", 60, lambda: get("HTTP", service.host.address, 2379, "/health"))
    service.milvus.begin()
    return etcd


def test_the_first_snapshot_has_what_etcd_wrote_into_its_container(site: Site) -> None:
    service = Service(site)
    etcd = old_etcd(site, service, "default.etcd")
    *save, inside = documented("docker compose exec etcd etcdctl")
    source, copy = documented("docker compose cp")
    assert source == f"etcd:{inside}"
    (site.folder / copy).parent.mkdir()
    run(*service.host.enter, ETCDCTL, *save, site.folder / copy)
    etcd.kill()
    service.up()
    assert not service.milvus.has_begun()
    flags = documented("docker compose exec etcd quorate etcd import")
    service.host.ask(["etcd", "import", *flags], {}, service.mounts)
    assert service.milvus.has_begun()


def test_the_health_check_needs_no_login(site: Site) -> None:
    service = Service(site)
    etcd = old_etcd(site, service, "volumes/etcd")
    service.milvus.enable_auth()
    etcd.kill()
    service.up()
    assert "user name is empty" in service.milvus.call("get", "key").stderr
    assert EtcdClient(site, ["etcd:2379"], [ROOT_LOGIN]).has_begun()


def test_the_health_check_fails_for_a_member_without_a_group(site: Site) -> None:
    service = Service(site)
    service.start(["serve", "--member=1", "--data-dir=/etcd"])
    probe = service.host.confined(service.spec["healthcheck"]["test"][1:], {}, service.mounts)
    assert subprocess.call(probe, timeout=60) == 6


def test_the_volume_of_etcd_is_taken_over_and_restored_after_its_loss(site: Site) -> None:
    service = Service(site)
    etcd = old_etcd(site, service, "volumes/etcd")
    etcd.signal(SIGTERM)
    etcd.popen.wait(60)

    process, backups = service.up(), service.mounts["/backups"]
    assert service.milvus.has_begun()
    file = wait_for("a backup", 60, lambda: max(backups.glob("quorate-*.snap"), default=None))
    stop(process)
    shutil.rmtree(site.folder / "volumes")
    refused = service.start(service.spec["command"])
    assert refused.popen.wait(60) != 0 and "quorate backup restore" in refused.tail()
    restore = documented("docker compose run --rm etcd")
    assert f"`quorate {' '.join(restore)}`" in refused.tail(), "the manual and the refusal differ"
    restore[restore.index("restore") + 1] += f"/{file.name}"
    succeeded(service.start(restore))
    service.up()
    assert service.milvus.has_begun()


def test_the_last_write_outlasts_the_loss_of_the_volume(site: Site) -> None:
    service = Service(site)
    process = service.up()
    service.host.ask(["milvus", "new"], {}, service.mounts)
    service.milvus.begin()
    until_backed_up(lambda: service.host.ask(["status", "-o", "json"], {}, service.mounts))
    process.kill()
    shutil.rmtree(site.folder / "volumes")
    succeeded(service.start(documented("docker compose run --rm etcd")))
    service.up()
    assert service.milvus.has_begun()


def test_a_bucket_is_set_only_by_the_env_file(site: Site) -> None:
    assert set(Service(site).spec["environment"].values()) == {None}
    given = {"AWS_ACCESS_KEY_ID": "name", "AWS_SECRET_ACCESS_KEY": "secret"}
    given["QUORATE_BACKUP__TO"] = "s3://backups/quorate?endpoint=http://127.0.0.1:9000&region=here"
    given["QUORATE_MILVUS__STORAGE"] = "s3://a-bucket/files?endpoint=http://127.0.0.1:9000"
    site.file(".env", "".join(f"{name}={value}\n" for name, value in given.items()))
    assert Service(site).spec["environment"] == given
