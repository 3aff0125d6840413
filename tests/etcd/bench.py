"""`quorate bench --against-etcd` measures both stores. Which of them is faster is not judged."""

import argparse
import json
import os
from pathlib import Path

from lab.moving.servers import tool
from lab.processes import Processes, require
from stores import ETCD

# Whom each row asks, and over how many connections.
ROWS = {"puts-1-follower": ("follower", 8), "gets-64-all": ("all", 9), "watch": ("follower", 8)}
KEYS, RECORD_BYTES = 20_000, 350
SMALL = (
    f"--rounds 1 --round-duration 200ms --warm-up 0s --keys 64 --memory-keys {KEYS} "
    "--long-duration 1s --quiet-duration 1s --quiet-sessions 10"
)


def run(options: argparse.Namespace, _: Processes, data: Path, found: dict[str, object]) -> None:
    program, folder = os.environ["LAB_QUORATE"], data / "bench"
    flags = f"bench --spawn -o json {SMALL}".split()
    flags += [] if options.all else ["--rows", ",".join(ROWS)]
    said = tool(program, *flags, "--program", program, "--data-dir", folder, "--against-etcd", ETCD)
    report = json.loads(said)
    require(not folder.exists(), "its directory stays behind")
    require(report["etcd_version"] == found["etcd version"], "it names another etcd")
    require(min(report["floor"].values()) > 0, f"the floor is {report['floor']}")
    require(all(it["at"] == "leader" for it in report["ratios"]), "`ratios` is ambiguous")
    rows = {it["row"]: it for it in report["ratios"] + report["ratios_elsewhere"]}
    found["rows"] = " ".join(rows)
    require(options.all or rows.keys() == ROWS.keys(), "other rows than were asked for")
    for store in ("quorate", "etcd"):
        for name, row in rows.items():
            turn = row["rounds"][0][store]
            wrong = f"{name} on {store}: {turn}"
            require(turn["operations"] and turn["p99_us"] and not turn["errors"], wrong)
            if name in ROWS:
                require((row["at"], turn["connections"]) == ROWS[name], wrong)
                cores = turn["cpu_us"] * turn["operations_per_second"] / 1e6
                require(0.001 < cores < 2 * (os.cpu_count() or 1), wrong)
        if options.all:
            require(report["long"][store]["puts"]["max_us"], f"{store} has no longest put")
            require(len(report["quiet"][store]["coordinators"]) == 3, f"{store} lacks idle costs")
            idle, full = (report[it][store]["peak_bytes"] for it in ("idle", "memory"))
            require(full - idle > KEYS * RECORD_BYTES, f"{store} grew from {idle} to {full} bytes")
