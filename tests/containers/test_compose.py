"""The commands of docs/compose.md on a Docker engine, under Milvus 2.3.5."""

import re
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

import images
from cluster import Tree
from engine import Engine
from harness.backups import until_backed_up
from harness.http_client import probe
from harness.paths import ROOT
from harness.processes import Processes
from harness.waiting import wait_for
from machines import require_rights
from manual import commands
from milvus import Milvus
from shell import Shell

UP = "docker compose up --detach"
FORMER_ETCD = {
    "image": images.ETCD,
    "command": "etcd --advertise-client-urls http://etcd:2379"
    " --listen-client-urls http://0.0.0.0:2379 --data-dir /etcd",
    "volumes": ["./volumes/etcd:/etcd"],
    "healthcheck": {"test": ["CMD", "etcdctl", "endpoint", "health"], "interval": "2s"},
}


def ours(service: str) -> Tree:
    text = (ROOT / "deploy/compose/compose.yaml").read_text()
    return dict(yaml.safe_load(text)["services"][service])


@pytest.fixture(scope="module")
def engine(
    private_network: None, binary: Path, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Engine]:
    require_rights()
    folder = tmp_path_factory.mktemp("engine")
    with Processes(folder / "logs") as processes:
        engine = Engine(processes, folder / "docker")
        with engine.power:
            engine.start()
            for archive in (
                images.quorate(folder, ours("etcd")["image"], binary),
                images.minio(folder, ours("minio")["image"]),
                images.etcd(folder),
                images.milvus(folder),
            ):
                engine.docker("load", "--input", archive)
            yield engine


@pytest.fixture
def host(engine: Engine, work: Path) -> Iterator[Shell]:
    host = Shell("compose", work, engine.env, {"ETCD_IMAGE": images.ETCD})
    yield host
    host.run("docker compose ps --all; docker compose logs --tail 15")
    host.run("docker compose down --timeout 1")


def write_file(host: Shell, etcd: Tree) -> None:
    """Ours with that service `etcd`, and with a Milvus that is older than Woodpecker."""
    milvus = ours("standalone")
    milvus["image"] = images.MILVUS
    del milvus["environment"]["MQ_TYPE"]
    milvus["environment"]["ETCD_USE_EMBED"] = "false"
    services = {"etcd": etcd, "minio": ours("minio"), "standalone": milvus}
    (host.folder / "compose.yaml").write_text(yaml.safe_dump({"services": services}))


def serves_and_fills(milvus: Milvus, collection: str) -> None:
    """Milvus can replay rows from its own queue, but only the metadata has a new collection."""
    began = time.monotonic()
    milvus.until_healthy()
    print(f"MILVUS is healthy after {time.monotonic() - began:.0f} s")
    milvus.assert_whole()
    milvus.fill(collection)


def send_backups_to_a_bucket(host: Shell) -> None:
    (host.folder / "volumes/minio/backups").mkdir()
    (lines,) = re.findall(r"```text\n(.*?)```", (ROOT / "docs/compose.md").read_text(), re.DOTALL)
    name, secret = ours("minio")["environment"].values()
    lines = lines.replace("BUCKET", "backups").replace("https://HOST", "http://minio")
    lines = lines.replace("=NAME", f"={name}").replace("=SECRET", f"={secret}")
    (host.folder / ".env").write_text(lines)
    host.run(UP)


def test_an_etcd_is_taken_over_restored_from_a_bucket_and_given_back(host: Shell) -> None:
    milvus = Milvus("127.0.0.1")
    write_file(host, FORMER_ETCD)
    host.run(UP)
    serves_and_fills(milvus, "on_etcd")

    *before, take_over, _, start = commands("A Milvus that has data", "compose")
    for line in before:
        host.run(line)
    assert (host.folder / "volumes/etcd/member").is_dir()
    etcd = ours("etcd")
    etcd["command"].append("--milvus-is-stopped")
    write_file(host, etcd)
    host.run(take_over)
    host.run(start)
    assert "by-dev/meta" in host.run("docker compose exec etcd quorate etcd status")
    serves_and_fills(milvus, "taken_over")

    send_backups_to_a_bucket(host)
    serves_and_fills(milvus, "only_in_the_bucket")
    until_backed_up(lambda: host.attempt("docker compose exec etcd quorate status -o json").stdout)
    host.run("docker compose kill etcd")
    shutil.rmtree(host.folder / "volumes/etcd")
    host.refused(take_over)
    log = host.run("docker compose logs etcd")
    (printed,) = set(re.findall(r"`quorate (backup restore .*?)`", log))
    assert "s3://backups/quorate" in printed

    stop, from_folder, start = commands("Back up and restore", "compose")
    host.run(stop)
    assert "s3://backups/quorate" in host.refused(from_folder)
    host.run(f"{from_folder.partition('backup restore')[0]}{printed}")
    host.run(start)
    serves_and_fills(milvus, "restored")

    host.follow("Go back to etcd")
    write_file(host, FORMER_ETCD)
    host.run(UP)
    serves_and_fills(milvus, "given_back")


def test_a_new_milvus_outlasts_a_restart_of_the_engine(host: Shell, engine: Engine) -> None:
    milvus = Milvus("127.0.0.1")
    write_file(host, ours("etcd"))
    host.follow("A new Milvus")
    serves_and_fills(milvus, "new")
    wait_for("the page", 30, lambda: probe("http://localhost:7422/ui/"))
    engine.stop()
    engine.start()
    serves_and_fills(milvus, "restarted_with_the_engine")
