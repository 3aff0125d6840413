"""Two collections of one name, in two databases."""

import json

from pymilvus import Collection, CollectionSchema, DataType, FieldSchema, connections, db

from harness.checks import Failed
from harness.groups import Quorate
from lab.milvus import PORT
from lab.story import DIMENSIONS, INDEX

NAME, DATABASE = "photos", "shop"


def check(group: Quorate) -> None:
    """Each keeps its name, and is found by it."""
    fields = [
        FieldSchema("id", DataType.INT64, is_primary=True),
        FieldSchema("v", DataType.FLOAT_VECTOR, dim=DIMENSIONS),
    ]
    db.create_database(DATABASE)
    connections.connect(DATABASE, host="127.0.0.1", port=PORT, db_name=DATABASE)
    wanted = {}
    for connection, written in [("default", NAME), (DATABASE, f"{DATABASE}/{NAME}")]:
        collection = Collection(NAME, CollectionSchema(fields), using=connection)
        collection.create_index("v", INDEX)
        collection.load()
        wanted[written] = collection.describe()["collection_id"]
    if "milvus_absent" in group.ask("health", "-o", "json").stdout:
        raise Failed("`health` does not find the keys of this Milvus")
    for written, collection_id in wanted.items():
        loads = json.loads(group.order("collection", "progress", written, "-o", "json"))
        if [load["collection_id"] for load in loads] != [collection_id]:
            raise Failed(f"{written} is {collection_id} in Milvus, but here {loads}")
