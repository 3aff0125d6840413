"""What Quorate knows of a Milvus' memory, growing rows and settings: parts of other cases."""

import json
import re
from pathlib import Path

from harness.checks import Failed
from harness.etcd_client import rpc
from lab.internal import messages
from lab.living.scene import Scene
from lab.living.table import Table
from lab.milvus import Milvus

# The data coordinator lists a growing segment once its buffer has been written.
SMALL_BUFFER = {"DATANODE_SEGMENT_INSERTBUFSIZE": "200000"}
ROWS = 8000


def memory_in_use(scene: Scene, milvus: Milvus) -> None:
    """The figure is that of the process, not of its machine."""
    (node,) = json.loads(scene.quorate.order("node", "list", "-o", "json"))
    status = Path(f"/proc/{milvus.running['standalone'].popen.pid}/status").read_text()
    recorded, peak = node["overhead_bytes"], 1024 * int(re.findall(r"VmHWM:\s*(\d+)", status)[0])
    scene.found["bytes"] = {"in use": recorded, "peak": peak, "size": node["memory_bytes"]}
    if not 0 < recorded <= peak:
        raise Failed(f"{recorded} bytes are recorded for a process that had {peak} at most")


def growing_rows(scene: Scene, table: Table) -> None:
    def recorded() -> int:
        listed = json.loads(scene.quorate.order("collection", "segments", table.name, "-o", "json"))
        return sum(it["rows"] for it in listed if it["growing"])

    table.insert(ROWS)
    scene.timed("growing rows are recorded", 30, lambda: 0.75 * ROWS <= recorded() <= ROWS)


def settings(scene: Scene) -> None:
    """`health` names a key until our setting says the same, and stays healthy."""
    key = "by-dev/config/queryCoord/autoBalance"
    scene.inside.keys.keys.Put(rpc.PutRequest(key=key.encode(), value=b"false"), timeout=10)
    request = messages.ConfigurationsRequest(pattern="autoBalance")
    for value in ("true", "false"):
        scene.quorate.order("settings", "set", f"auto_balance={value}")
        health = scene.quorate.order("health")
        if (key in health and "auto_balance" in health) != (value == "true"):
            raise Failed(f"with auto_balance={value}, `health` says: {health}")
        shown = scene.inside.coordinator("ShowConfigurations", request, messages.Configurations, 10)
        if shown.values.get("querycoord.autobalance") != value:
            raise Failed(f"with auto_balance={value}, ShowConfigurations says: {shown}")
