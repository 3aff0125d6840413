"""A group without a backup, a Milvus, and its storage as the test sees it by itself."""

import json
import random
from pathlib import Path
from typing import Any

from pymilvus import Collection

from harness.checks import require
from harness.groups import Quorate
from harness.object_store import ADMIN, BUCKET, PORT, Store
from harness.processes import Command, Processes
from lab import story
from lab.milvus import BRISK, Standalone
from lab.moving.site import HASTY, until_sessions_end

Report = dict[str, Any]
FOLDERS = ("insert_log", "delta_log", "stats_log", "index_files")
CODES = {"sound": 0, "garbage": 0, "wrong_place": 3, "keys_older": 4, "not_checked": 5}
CODES |= {"files_missing": 7}


class Disk:
    def __init__(self, root: Path) -> None:
        self.root, self.location = root, str(root)

    def paths(self) -> set[str]:
        found = (it for folder in FOLDERS for it in self.root.glob(f"{folder}/**/*"))
        return {str(it.relative_to(self.root)) for it in found if it.is_file()}

    def read(self, path: str) -> bytes:
        return (self.root / path).read_bytes()

    def write(self, path: str, content: bytes) -> None:
        (self.root / path).write_bytes(content)

    def delete(self, path: str) -> None:
        (self.root / path).unlink()


class Bucket:
    """Quorate's user may only list and read."""

    def __init__(self, store: Store) -> None:
        self.store, self.location = store, store.location("files")
        store.allow("ListBucket", "GetObject")

    def paths(self) -> set[str]:
        found = self.store.client.list_objects(BUCKET, "files/", recursive=True)
        return {str(it.object_name).removeprefix("files/") for it in found}

    def read(self, path: str) -> bytes:
        return bytes(self.store.client.get_object(BUCKET, f"files/{path}").data)

    def write(self, path: str, content: bytes) -> None:
        self.store.put(f"files/{path}", content)

    def delete(self, path: str) -> None:
        self.store.client.remove_object(BUCKET, f"files/{path}")


class Watching(Quorate):
    storage = ""

    def command(self, member: int) -> Command:
        return [*super().command(member), "--milvus-storage", self.storage]

    def environment(self, member: int) -> dict[str, str]:
        return super().environment(member) | self.variables


class Site:
    def __init__(self, processes: Processes, data: Path, bucket: bool, seed: int) -> None:
        self.data, self.random = data, random.Random(seed)
        self.group = Watching(processes, data / "group")
        self.milvus = Standalone(processes, data / "milvus", self.group)
        self.milvus.settings |= BRISK | HASTY
        self.storage: Disk | Bucket = Disk(data / "milvus/files")
        if bucket:
            store = Store(processes, data / "minio")
            self.storage, self.group.variables = Bucket(store), store.variables
            self.milvus.settings |= {
                "COMMON_STORAGETYPE": "minio",
                "MINIO_ADDRESS": "127.0.0.1",
                "MINIO_PORT": str(PORT),
                "MINIO_ACCESSKEYID": ADMIN,
                "MINIO_SECRETACCESSKEY": store.secret,
                "MINIO_BUCKETNAME": BUCKET,
            }
        self.group.storage = self.storage.location
        self.group.start()

    def start(self, **settings: str) -> None:
        """Milvus, after the end of the last one. The settings stay."""
        self.milvus.stop()
        self.milvus.settings |= settings
        until_sessions_end(self.group)
        self.milvus.start()
        story.connect()

    def verify(self, *flags: str) -> Report:
        done = self.group.ask("milvus", "verify", self.storage.location, *flags, "-o", "json")
        require(done.stdout, f"no verdict: {done.stderr}")
        report: Report = json.loads(done.stdout)
        require(done.returncode == CODES[report["verdict"]], f"{done.returncode} for {report}")
        return report


def all_rows(name: str) -> list[int]:
    collection = Collection(name)
    collection.load(timeout=60)
    return sorted(row["id"] for row in collection.query("id >= 0", timeout=30))
