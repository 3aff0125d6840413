"""Inserts, searches and counts rows over Milvus' HTTP port, always with strong consistency."""

import json
from collections import defaultdict
from urllib.request import Request, urlopen

from cluster import Tree
from harness.checks import Failed
from harness.http_client import probe
from harness.waiting import wait_for

INT64, FLOAT_VECTOR = 5, 101


def pairs(**values: str) -> list[Tree]:
    return [{"key": key, "value": value} for key, value in values.items()]


class Milvus:
    def __init__(self, address: str) -> None:
        self.address, self.next_id = address, 1
        self.acknowledged = defaultdict[str, set[int]](set)

    @property
    def url(self) -> str:
        return f"http://{self.address}:9091"

    def call(self, path: str, collection: str, seconds: float = 60, **body: object) -> Tree:
        data = json.dumps({"collection_name": collection, **body}).encode()
        request = Request(f"{self.url}/api/v1/{path}", data, {"Content-Type": "application/json"})
        try:
            with urlopen(request, timeout=seconds) as response:
                answer = dict(json.load(response))
        except OSError as error:
            raise Failed(f"{path}: {error}") from error
        if answer.get("status", answer).get("error_code"):
            raise Failed(f"{path}: {answer}")
        return answer

    def until_healthy(self) -> None:
        """/healthz alone also says OK before the first role has begun to start."""
        wait_for("Milvus' proxy", 240, lambda: probe(f"{self.url}/api/v1/health"), every=0.5)
        wait_for("Milvus", 240, lambda: probe(f"{self.url}/healthz") == "OK", every=0.5)

    def create(self, collection: str) -> None:
        key = {"name": "id", "data_type": INT64, "is_primary_key": True}
        vector = {"name": "vector", "data_type": FLOAT_VECTOR, "type_params": pairs(dim="2")}
        self.call("collection", collection, schema={"name": collection, "fields": [key, vector]})
        index = pairs(index_type="FLAT", metric_type="L2", params="{}")
        self.call("index", collection, field_name="vector", extra_params=index)
        self.call("collection/load", collection)
        self.until_loaded(collection)

    def until_loaded(self, collection: str) -> None:
        def answers() -> bool:
            try:
                self.rows(collection)
            except Failed as error:
                print(error)
                return False
            return True

        wait_for(f"{collection} to be loaded", 180, answers, every=2)

    def insert(self, collection: str, count: int, seconds: float = 60) -> int:
        """The id of the last row. A row's vector begins with its id."""
        ids = list(range(self.next_id, self.next_id + count))
        self.next_id += count
        keys = {"field_name": "id", "type": INT64, "field": ids}
        vectors = {"field_name": "vector", "type": FLOAT_VECTOR, "field": [[it, 0] for it in ids]}
        self.call("entities", collection, seconds, fields_data=[keys, vectors], num_rows=count)
        self.acknowledged[collection].update(ids)
        return ids[-1]

    def insert_and_find(self, collection: str, seconds: float = 60) -> None:
        row = self.insert(collection, 1, seconds)
        wanted = pairs(anns_field="vector", topk="1", metric_type="L2", params="{}")
        found = self.call(
            "search", collection, seconds, search_params=wanted, vectors=[[row, 0]], dsl_type=1
        )
        assert found["results"]["ids"]["IdField"]["IntId"]["data"] == [row]

    def fill(self, collection: str) -> None:
        """A new collection, with rows in a flushed segment and in a growing one."""
        self.create(collection)
        self.insert(collection, 2000)
        self.call("persist", collection, collection_names=[collection])
        self.insert(collection, 1000)

    def rows(self, collection: str) -> set[int]:
        fields = self.call("query", collection, expr="id > 0", output_fields=["id"])["fields_data"]
        return set(fields[0]["Field"]["Scalars"]["Data"]["LongData"].get("data", []))

    def missing(self, collection: str) -> int:
        """How many of its acknowledged rows."""
        self.until_loaded(collection)
        missing = len(self.acknowledged[collection] - self.rows(collection))
        print(f"ROWS of {collection}: {missing} of {len(self.acknowledged[collection])} missing")
        return missing

    def assert_whole(self) -> None:
        """It has every acknowledged row, and takes new ones."""
        for collection in self.acknowledged:
            assert self.missing(collection) == 0
            self.insert_and_find(collection)
