"""The place of a backup and its credentials, as people write them. botocore, on which AWS' command
line is built, judges how the files of a profile are to be read."""

import os
import random
import re
import socket
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.configprovider import ConfiguredEndpointProvider
from botocore.credentials import ProfileProviderBuilder, ReadOnlyCredentials
from botocore.exceptions import BotoCoreError
from botocore.session import Session

from harness.backups import One
from harness.paths import quorate_binary
from harness.processes import Processes

pytestmark = pytest.mark.usefixtures("private_network")

DRAWS = 1000
KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "hush"}


class EmptyBucket(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Listing)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.asked = list[tuple[str, dict[str, str]]]()


class Listing(BaseHTTPRequestHandler):
    server: EmptyBucket

    def do_GET(self) -> None:
        self.server.asked.append((self.path, {k.lower(): v for k, v in self.headers.items()}))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"<ListBucketResult><Name>data</Name></ListBucketResult>")

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def bucket(private_network: None, monkeypatch: pytest.MonkeyPatch) -> Iterator[EmptyBucket]:
    for name in [it for it in os.environ if it.startswith("AWS_") or "_PROXY" in it.upper()]:
        monkeypatch.delenv(name)
    with EmptyBucket() as bucket:
        threading.Thread(target=bucket.serve_forever).start()
        yield bucket
        bucket.shutdown()


def listed(location: str, **variables: str) -> str:
    command = [str(quorate_binary()), "backup", "list", location]
    env = os.environ | variables
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
    assert 0 <= done.returncode <= 8, done.stderr
    return done.stdout + done.stderr


def drawn_file(draw: random.Random, titles: list[str], url: str) -> str:
    """Every value is unique, and every endpoint is a path at the same server."""

    def unique() -> str:
        return f"v{draw.getrandbits(32):x}"

    def secret() -> str:
        return unique() + draw.choice(["", "", "=", "/+a", ":b", " #c", " ;d", "%e", '"'])

    lines = []
    for title in draw.sample(titles, draw.randint(1, 4)):
        margin = draw.choice(["", "", "", "  ", "\t"])
        lines.append(f"[{title}]" + draw.choice(["", "", " ", " # note"]))
        offered = [
            (0.8, "aws_access_key_id", unique()),
            (0.95, "aws_secret_access_key", secret()),
            (0.3, "aws_session_token", draw.choice([secret(), secret(), ""])),
            (0.1, "aws_security_token", secret()),
            (0.4, "region", unique()),
            (0.9, "endpoint_url", f"{url}/{unique()}"),
            (0.2, "services", "local"),
            (0.2, "output", draw.choice(["json", ""])),
            (0.1, "sso_session", "firm"),
            (0.1, "credential_process", "/bin/false"),
            (0.2, "sts", f"\n{margin}  endpoint_url = {url}/sts\n{margin}  region = sts"),
            (0.2, "s3", f"\n{margin}  addressing_style = path"),
        ]
        if title.startswith("services"):
            offered = [(1, "s3", f"\n{margin}  endpoint_url = {url}/{unique()}")]
        for chance, name, value in draw.sample(offered, len(offered)):
            if draw.random() < chance:
                written = draw.choice([name, name, name.upper()])
                lines.append(margin + written + draw.choice(["=", " = ", ": ", "\t=  "]) + value)
            if draw.random() < 0.1:
                lines.append(draw.choice(["", "  ", f"# {name} =", f"  ; {name} = old", "#[work]"]))
    return "\n".join(lines).replace("\n", draw.choice(["\n", "\n", "\r\n"]))


def as_botocore_reads(profile: str) -> tuple[ReadOnlyCredentials, str | None, str] | None:
    """Keys, region and endpoint. Only its readers of files are asked, and no service."""
    try:
        session = Session(profile=profile)
        settings = session.get_scoped_config()
        providers = ProfileProviderBuilder(session).providers(profile, disable_env_vars=True)
        local = (it for it in providers if it.METHOD != "assume-role-with-web-identity")
        keys = next(filter(None, (it.load() for it in local)), None)
        endpoint = ConfiguredEndpointProvider(session.full_config, settings, "s3").provide()
    except BotoCoreError:
        return None
    if not keys or not endpoint:
        return None
    return keys.get_frozen_credentials(), settings.get("region"), endpoint


def test_a_profile_is_read_as_botocore_reads_it(
    bucket: EmptyBucket, work: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    credentials, config = work / "credentials", work / "config"
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(credentials))
    monkeypatch.setenv("AWS_CONFIG_FILE", str(config))
    compared, differing = 0, []
    for seed in range(DRAWS):
        draw = random.Random(seed)
        profile = draw.choice(["default", "work", "my work"])
        name = draw.choice([f'"{profile}"', f"'{profile}'", *[profile] * 2 * (" " not in profile)])
        titles = [profile, "other", "DEFAULT"]
        credentials.write_text(drawn_file(draw, [*titles, "profile other"], bucket.url))
        titles = [f"profile {name}", "default", "profile other", "DEFAULT", "services local"]
        config.write_text(drawn_file(draw, titles, bucket.url))
        if not (expected := as_botocore_reads(profile)):
            continue
        keys, region, endpoint = expected
        bucket.asked.clear()
        said = listed("s3://data/quorate", AWS_PROFILE=profile)
        compared += 1
        if not (bucket.asked and is_signed(*bucket.asked[0], keys, region, endpoint)):
            texts = credentials.read_text(), config.read_text()
            differing.append((seed, expected, said, bucket.asked[:1], *texts))
    assert not differing, f"{len(differing)} of {compared}, such as {differing[0]}"
    print(f"{compared} pairs of files agree")
    assert compared > DRAWS // 4


def is_signed(
    path: str, headers: dict[str, str], keys: ReadOnlyCredentials, region: str | None, endpoint: str
) -> bool:
    """Whether the request went there, and has the signature that botocore gives it."""
    found = re.search(r"=(.*?)/.*Headers=(.*), Signature=(.*)", headers["authorization"])
    assert found
    url = f"http://{headers['host']}{path}"
    request = AWSRequest("GET", url, {name: headers[name] for name in found[2].split(";")})
    request.context["timestamp"] = headers["x-amz-date"]
    signer = S3SigV4Auth(keys, "s3", region or "us-east-1")
    text = signer.string_to_sign(request, signer.canonical_request(request))
    told = (found[1], headers.get("x-amz-security-token"), found[3])
    right = (keys.access_key, keys.token or None, signer.signature(text, request))
    return url.startswith(f"{endpoint}/data") and told == right


@pytest.mark.parametrize("variable", ["HTTP_PROXY", "http_proxy", "ALL_PROXY", "AWS_PROXY_URL"])
def test_a_proxy_that_is_down_is_named(bucket: EmptyBucket, variable: str) -> None:
    location = f"s3://data/quorate?endpoint={bucket.url}"
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        proxy = f"127.0.0.1:{deaf.getsockname()[1]}"
        variables = KEYS | {variable: f"http://me:password@{proxy}"}
        said = listed(location, **variables)
        assert f"through the proxy http://{proxy}" in said and "password" not in said
        ((host, exemptions),) = re.findall(r"add (\S+) to ([A-Z_]+)", said)
        assert "cannot reach" not in listed(location, **variables, **{exemptions: host})
    assert bucket.asked


@pytest.mark.parametrize(
    ("given", "way"),
    [
        *((word, "`off`") for word in ("no", "No", "disabled", "0", "true")),
        ("gs://data/quorate", r"s3://BUCKET/PREFIX\?endpoint=https://storage.googleapis.com"),
        ("az://data/quorate", "mount a share"),
        ("https://firm.blob.core.windows.net/data", "mount a share"),
    ],
)
def test_what_is_no_place_is_refused_with_the_way_that_works(
    processes: Processes, work: Path, monkeypatch: pytest.MonkeyPatch, given: str, way: str
) -> None:
    monkeypatch.chdir(work)
    group = One(processes, work / "group")
    group.arguments += ["--backup-to", given]
    group.refuses(way)
