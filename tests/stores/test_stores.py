"""The continuous backup in real stores. Each test ends with the loss of the volume, a restore, and
etcdctl reading every write that was acknowledged."""

import base64
import json
import os
import random
from collections.abc import Iterator
from pathlib import Path

import pytest
from minio.credentials import AssumeRoleProvider

import ingress
from harness.backups import One, lose_and_restore, until_backed_up
from harness.command_line import Typed
from harness.object_store import BUCKET, DOMAIN, RIGHTS, USER, Seaweed, Store
from harness.paths import ETCDCTL
from harness.processes import Processes, tool
from harness.waiting import wait_for


class Scene:
    """A `standalone`, and what its client was told has been written."""

    def __init__(self, processes: Processes, work: Path) -> None:
        self.group, self.written = One(processes, work / "group"), dict[str, str]()
        # The upkeep comes every 64 intervals, and soon takes a snapshot and prunes.
        self.group.arguments += ["--backup-interval-ms=20", "--backup-keep-bytes=1"]

    def start(self, location: str, variables: dict[str, str]) -> None:
        self.location, self.group.variables = location, dict(variables)
        self.group.arguments += ["--backup-to", location]
        self.group.start()
        self.put("first", 10)
        self.caught_up()

    def put(self, key: str, size: int) -> None:
        value = base64.b64encode(random.randbytes(size)).decode()
        tool(ETCDCTL, f"--endpoints={self.group.endpoints}", "put", key, given=value)
        self.written[key] = value

    def write(self, count: int, size: int = 100) -> None:
        for _ in range(count):
            self.put(f"key-{len(self.written)}", size)

    def caught_up(self) -> None:
        until_backed_up(lambda: self.group.ask("status", "-o", "json").stdout, 30)

    def warning(self, reason: str) -> str:
        wait_for(reason, 60, lambda: self.group.reports(reason))
        return self.group.order("health")

    def pruned(self, store: Store | Seaweed) -> None:
        """Waits until a later snapshot has replaced all that is there now."""
        old = {it for it in names(store) if not it.endswith(".json")}

        def is_replaced() -> bool:
            self.write(1)
            return not old & set(names(store))

        wait_for("the old objects to be deleted", 60, is_replaced)

    def snapshot_in_parts(self, store: Store | Seaweed) -> None:
        def is_stored() -> bool:
            """The next snapshot is due when the log is as large as the last one."""
            self.put("large", 700_000)
            found = store.client.list_objects(BUCKET, recursive=True)
            return any(it.object_name.endswith(".snap") and "-" in it.etag for it in found)

        self.write(8, 700_000)
        wait_for("a snapshot in parts", 90, is_stored)

    def lose_and_read(self) -> None:
        self.caught_up()
        self.group.stop()
        Typed(self.group, "backup", "verify", self.location).succeeds("sound")
        lose_and_restore(self.group, self.location)
        read = ["get", "", "--prefix", "-w", "json", "--command-timeout=60s"]
        found = json.loads(tool(ETCDCTL, f"--endpoints={self.group.endpoints}", *read))["kvs"]
        pairs = ([base64.b64decode(it[part]).decode() for part in ("key", "value")] for it in found)
        is_same = dict(pairs) == self.written  # too large to be shown
        assert is_same, f"{len(found)} keys for {len(self.written)}"


def names(store: Store | Seaweed) -> list[str]:
    return [it.object_name for it in store.client.list_objects(BUCKET, recursive=True)]


def self_signed(folder: Path, *flags: str) -> tuple[Path, Path]:
    """As in most guides: the certificate is marked as an authority."""
    folder.mkdir()
    certificate, key = folder / "member.pem", folder / "member.key"
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=store"]
    tool(*request, "-out", certificate, "-keyout", key, *flags)
    (folder / "ca.pem").write_text(certificate.read_text())
    return certificate, key


@pytest.fixture(autouse=True)
def plain_environment(monkeypatch: pytest.MonkeyPatch, work: Path) -> None:
    """Without the keys, authorities and proxies of whoever runs the tests."""
    monkeypatch.setenv("HOME", str(work))
    for name in list(os.environ):
        if name.startswith(("AWS_", "SSL_CERT_")) or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)


@pytest.fixture
def scene(private_network: None, processes: Processes, work: Path) -> Scene:
    return Scene(processes, work)


@pytest.fixture
def minio(private_network: None, processes: Processes, work: Path) -> Store:
    return Store(processes, work / "minio")


@pytest.fixture
def quirks(scene: Scene, minio: Store) -> Iterator[list[ingress.Quirk]]:
    """The scene has started behind a proxy, which has the last of these."""
    quirks: list[ingress.Quirk] = [lambda request, store: store(request)]
    with ingress.serving(ingress.before(minio.address, lambda *it: quirks[-1](*it))) as port:
        variables = minio.variables | {"AWS_PROXY_URL": f"http://127.0.0.1:{port}"}
        scene.start(f"s3://{BUCKET}/group?endpoint=http://{DOMAIN}", variables)
        yield quirks


@pytest.mark.parametrize("kind", [Store, Seaweed], ids=["minio", "seaweedfs"])
def test_a_real_store_takes_pieces_snapshots_in_parts_and_deletes(
    kind: type[Store | Seaweed], scene: Scene, processes: Processes, work: Path
) -> None:
    store = kind(processes, work / "store")
    scene.start(store.location("group"), store.variables)
    scene.write(20)
    scene.pruned(store)
    scene.snapshot_in_parts(store)
    scene.write(5)
    scene.lose_and_read()


@pytest.mark.parametrize("kind", [Store, Seaweed], ids=["minio", "seaweedfs"])
def test_a_real_store_is_listed_beyond_its_first_page(
    kind: type[Store | Seaweed], scene: Scene, processes: Processes, work: Path
) -> None:
    store = kind(processes, work / "store")
    for number in range(1_010):
        store.put(f"group/continuous/earlier/{number}", b"x")
    scene.start(store.location("group"), store.variables)
    scene.write(5)
    scene.lose_and_read()


@pytest.mark.parametrize(
    "quirk",
    [
        ingress.virtual_hosts_only,
        ingress.checksums_required,
        ingress.no_batch_delete,
        ingress.short_pages_without_tokens,
        ingress.archived_origin,
    ],
)
def test_it_works_unasked(
    quirk: ingress.Quirk, quirks: list[ingress.Quirk], scene: Scene, minio: Store
) -> None:
    quirks.append(quirk)
    scene.write(5)
    scene.pruned(minio)
    if quirk is ingress.checksums_required:
        scene.snapshot_in_parts(minio)
    scene.write(5)
    scene.lose_and_read()


def test_a_backlog_passes_a_small_limit_and_a_large_state_names_it(
    quirks: list[ingress.Quirk], scene: Scene
) -> None:
    quirks.append(lambda request, store: ingress.Answer(503, b""))
    for _ in range(20):
        scene.put("one", 100_000)
    quirks.append(ingress.small_bodies)
    scene.caught_up()
    scene.write(3, 700_000)
    wait_for("the setting", 60, lambda: "client_max_body_size" in scene.group.order("health"))
    quirks.append(quirks[0])
    scene.lose_and_read()


def test_keys_in_a_file_are_followed_and_a_missing_right_is_named(
    scene: Scene, minio: Store, work: Path
) -> None:
    file = work / "credentials"

    def renew(secret: str) -> None:
        minio.admin.user_add(USER, secret)
        file.write_text(f"[default]\naws_access_key_id={USER}\naws_secret_access_key={secret}\n")

    renew("the first secret")
    scene.start(minio.location("group"), {"AWS_SHARED_CREDENTIALS_FILE": str(file)})
    renew("the second secret")
    scene.write(3)
    scene.caught_up()
    minio.allow(*(it for it in RIGHTS if it != "GetObject"))
    wait_for("the right", 60, lambda: "s3:GetObject" in scene.warning("backup_late"))
    minio.allow(*RIGHTS)
    scene.lose_and_read()


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "AWS_CA_BUNDLE"])
def test_a_self_signed_certificate_is_trusted_if_it_is_named_and_no_other_is(
    variable: str, scene: Scene, processes: Processes, work: Path
) -> None:
    own, _ = self_signed(work / "certs", "-addext", "subjectAltName=IP:127.0.0.1")
    other, _ = self_signed(work / "other", "-addext", "subjectAltName=IP:127.0.0.1")
    store = Store(processes, work / "minio", own.parent)
    keys = {name: value for name, value in store.variables.items() if name != "SSL_CERT_FILE"}
    location = store.location("group")
    for variables, address, said in [
        ({}, location, "self-signed.*AWS_CA_BUNDLE"),
        ({variable: str(other)}, location, f"self-signed.*{variable}"),
        ({}, location.replace("https:", "http:"), "with https://"),
    ]:
        scene.group.variables = keys | variables
        Typed(scene.group, "backup", "list", address).fails(said)
    scene.start(location, keys | {variable: str(own)})
    scene.write(3)
    scene.lose_and_read()


def test_a_private_authority_serves_a_token_service_beside_a_plain_bucket(
    scene: Scene, minio: Store, work: Path
) -> None:
    user = {"access_key": USER, "secret_key": minio.secret}
    keys = AssumeRoleProvider(sts_endpoint=f"http://{minio.address}", **user).retrieve()
    answer = f"""<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
        <AccessKeyId>{keys.access_key}</AccessKeyId>
        <SecretAccessKey>{keys.secret_key}</SecretAccessKey>
        <SessionToken>{keys.session_token}</SessionToken>
        <Expiration>{keys.expiration:%Y-%m-%dT%H:%M:%SZ}</Expiration>
        </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"""
    certs, token = work / "certs", work / "token"
    scene.group.order("cert", "init", f"--dir={certs}")
    scene.group.order("cert", "member", f"--dir={certs}", "--host=127.0.0.1")
    token.write_text("identity")
    key_pair = (certs / "member.pem", certs / "member.key")
    with ingress.serving(lambda _: ingress.Answer(200, answer.encode()), key_pair) as port:
        variables = {"AWS_WEB_IDENTITY_TOKEN_FILE": str(token), "AWS_ROLE_ARN": "role"}
        variables["AWS_ENDPOINT_URL_STS"] = f"https://127.0.0.1:{port}"
        scene.group.variables = variables
        refused = Typed(scene.group, "backup", "list", minio.location("group"))
        refused.fails(f"https://127.0.0.1:{port}.*authority.*AWS_CA_BUNDLE")
        scene.start(minio.location("group"), variables | {"SSL_CERT_FILE": str(certs / "ca.pem")})
        scene.write(3)
        scene.lose_and_read()
