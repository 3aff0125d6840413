"""MinIO and SeaweedFS as the bucket for backups. They need the Python package `minio`."""

import io
import json
import secrets
import shutil
import socket
from pathlib import Path

import urllib3
from minio import Minio, MinioAdmin
from minio.credentials import StaticProvider

from harness.processes import Command, Process, Processes
from harness.programs import MINIO, SEAWEEDFS
from harness.waiting import wait_for

PORT, BUCKET, ADMIN, USER = 9000, "backups", "admin", "quorate"
DOMAIN = "store.test"  # of virtual hosts, which only a proxy of the test can reach
RIGHTS = ("ListBucket", "GetObject", "PutObject", "DeleteObject", "AbortMultipartUpload")


def listens(process: Process, port: int) -> bool:
    process.check()
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Store:
    """A MinIO with one bucket. `certs` is a folder of `quorate cert`, for HTTPS."""

    def __init__(self, processes: Processes, data: Path, certs: Path | None = None) -> None:
        self.processes, self.data = processes, data
        self.scheme, self.address = "https" if certs else "http", f"127.0.0.1:{PORT}"
        self.secret = secrets.token_hex(16)
        self.variables = {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": self.secret}
        (data / "certs").mkdir(parents=True)
        if certs:
            shutil.copy(certs / "member.pem", data / "certs/public.crt")
            shutil.copy(certs / "member.key", data / "certs/private.key")
            self.variables["SSL_CERT_FILE"] = str(certs / "ca.pem")
        self.http = urllib3.PoolManager(ca_certs=self.variables.get("SSL_CERT_FILE"), timeout=60)
        access = {"endpoint": self.address, "secure": bool(certs), "http_client": self.http}
        access["credentials"] = StaticProvider(ADMIN, self.secret)
        self.client, self.admin = Minio(**access), MinioAdmin(**access)
        self.start()
        self.client.make_bucket(BUCKET)
        self.admin.user_add(USER, self.secret)
        self.allow(*RIGHTS)
        self.admin.policy_set(USER, user=USER)

    def start(self) -> None:
        env = {"MINIO_ROOT_USER": ADMIN, "MINIO_ROOT_PASSWORD": self.secret, "HOME": str(self.data)}
        env |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_DOMAIN": DOMAIN}
        flags = [f"--address={self.address}", f"--certs-dir={self.data}/certs"]
        self.process = self.processes.start(
            "minio", [MINIO, "server", *flags, self.data / "d"], env
        )
        wait_for("MinIO to listen", 60, lambda: listens(self.process, PORT))
        probe = f"{self.scheme}://{self.address}/minio/health/cluster"
        wait_for("MinIO to serve", 60, lambda: self.http.request("GET", probe).status == 200)

    def allow(self, *rights: str) -> None:
        rule = {"Effect": "Allow", "Action": [f"s3:{it}" for it in rights]}
        rule["Resource"] = [f"arn:aws:s3:::{BUCKET}", f"arn:aws:s3:::{BUCKET}/*"]
        self.admin.policy_add(USER, policy={"Version": "2012-10-17", "Statement": [rule]})

    def location(self, prefix: str, port: int = PORT) -> str:
        return f"s3://{BUCKET}/{prefix}?endpoint={self.scheme}://127.0.0.1:{port}&region=us-east-1"

    def put(self, key: str, content: bytes) -> None:
        self.client.put_object(BUCKET, key, io.BytesIO(content), len(content))


class Seaweed:
    """A SeaweedFS with one bucket: master, volume server, filer and S3 gateway in one process."""

    port = 8333

    def __init__(self, processes: Processes, data: Path) -> None:
        self.address, self.secret = f"127.0.0.1:{self.port}", secrets.token_hex(16)
        self.variables = {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": self.secret}
        keys = [{"accessKey": USER, "secretKey": self.secret}]
        user = {"name": USER, "credentials": keys, "actions": ["Admin", "Read", "List", "Write"]}
        data.mkdir(parents=True)
        (data / "s3.json").write_text(json.dumps({"identities": [user]}))
        flags = ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={data}", "-volume.max=30"]
        flags += ["-master.volumeSizeLimitMB=64", "-s3", f"-s3.config={data}/s3.json"]
        command: Command = [SEAWEEDFS, "server", *flags, f"-s3.port={self.port}"]
        self.process = processes.start("seaweedfs", command, {"HOME": str(data)}, cwd=data)
        wait_for("SeaweedFS to listen", 90, lambda: listens(self.process, self.port))
        self.client = Minio(self.address, USER, self.secret, secure=False, region="us-east-1")
        self.client.make_bucket(BUCKET)

    def put(self, key: str, content: bytes) -> None:
        self.client.put_object(BUCKET, key, io.BytesIO(content), len(content))

    def location(self, prefix: str) -> str:
        return f"s3://{BUCKET}/{prefix}?endpoint=http://{self.address}"
