"""Values that Milvus' own protos encode. No field number is known here."""

import json
import random
import subprocess
from collections.abc import Mapping
from typing import Any, NamedTuple

from harness.checks import require
from harness.etcd_client import Client, rpc
from harness.milvus_pkg import pkg_program
from harness.paths import TOOLS

Tree = dict[str, Any]


class Value(NamedTuple):
    """Every field that it does not name is drawn."""

    message: str
    fields: Tree


def hybrid(ms: int) -> int:
    """A timestamp of Milvus, with the highest logical part."""
    return (ms + 1 << 18) - 1


class Encoder:
    def __init__(self, version: str, seed: int, client: Client) -> None:
        self.version, self.dice, self.client = version, random.Random(seed), client

    def ask(self, *arguments: str, given: str = "") -> list[str]:
        command = [str(pkg_program(TOOLS, self.version)), *arguments]
        done = subprocess.run(command, input=given, capture_output=True, text=True, timeout=60)
        require(done.returncode == 0, done.stderr)
        return [it[2:] for it in done.stdout.splitlines() if it.startswith("= ")]

    def enum(self, name: str) -> dict[str, int]:
        pairs = map(str.split, self.ask("enum", f"milvus.proto.{name}"))
        return {name: int(number) for name, number in pairs}

    def id(self) -> int:
        """Too large for a float, as Milvus' are."""
        return self.dice.randrange(1 << 58, 1 << 59)

    def put(self, root: str, values: Mapping[str, Value]) -> None:
        orders = (
            json.dumps({"type": f"milvus.proto.{message}", "fields": fields, "seed": self.id()})
            for message, fields in values.values()
        )
        for path, digits in zip(values, self.ask("encode", given="\n".join(orders)), strict=True):
            self.put_bytes(f"{root}/{path}", bytes.fromhex(digits))

    def put_bytes(self, key: str, value: bytes, lease: int = 0) -> None:
        self.client.keys.Put(rpc.PutRequest(key=key.encode(), value=value, lease=lease), timeout=30)
