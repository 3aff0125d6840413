"""`quorate bench --against-etcd` measures both stores. Which of them is faster is not judged."""

import argparse
import json
import math
import os
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

from harness.checks import require
from harness.paths import quorate_binary
from harness.processes import Processes, tool
from reference import VERSION
from stores import ETCD

# Whom each row asks, and over how many connections.
ROWS = {"puts-1-follower": ("follower", 8), "gets-64-all": ("all", 9), "watch": ("follower", 8)}
LONE_PUTS = ("puts-1", "puts-1-follower")
KEYS, RECORD_BYTES = 20_000, 350
SMALL = (
    f"--rounds 1 --round-duration 200ms --warm-up 0s --keys 64 --memory-keys {KEYS} "
    "--long-duration 1s --quiet-duration 1s --quiet-sessions 10"
)


def test_the_benchmark_measures_both_stores(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    program, folder = str(quorate_binary()), work / "bench"
    flags = f"bench --spawn -o json {SMALL}".split()
    flags += [] if options.all else ["--rows", ",".join(ROWS)]
    said = tool(program, *flags, "--program", program, "--data-dir", folder, "--against-etcd", ETCD)
    report = json.loads(said)
    require(not folder.exists(), "its directory stays behind")
    require(report["etcd_version"] == VERSION, "it names another etcd")
    require(min(report["floor"].values()) > 0, f"the floor is {report['floor']}")
    require(all(it["at"] == "leader" for it in report["ratios"]), "`ratios` is ambiguous")
    rows = {it["row"]: it for it in report["ratios"] + report["ratios_elsewhere"]}
    found["rows"] = " ".join(rows)
    require(options.all or rows.keys() == ROWS.keys(), "other rows than were asked for")
    check_bare_writes(rows, report["floor"])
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
    if options.all:
        check_steady(program, folder)
        fails_without_a_bare_member(program, folder)
        fails_with_a_hung_member(program, folder)


def check_steady(program: str, folder: Path) -> None:
    flags = f"bench --spawn -o json {SMALL} --rows steady --long-rounds 2".split()
    report = json.loads(tool(program, *flags, "--data-dir", folder, "--against-etcd", ETCD))
    require(not folder.exists(), "its directory stays behind")
    require(len(report["steady"]) == 2, f"the rounds are {report['steady']}")
    for store, it in (side for pair in report["steady"] for side in pair.items()):
        wrong = f"steady on {store}: {it}"
        require((it["puts"]["operations"], it["puts"]["errors"]) == (1000, 0), wrong)
        require(it["peak_bytes"] > KEYS * RECORD_BYTES, wrong)
        require(it["written_bytes"] > 3 * 1000 * RECORD_BYTES, wrong)


def check_bare_writes(rows: dict[str, Any], floor: dict[str, float]) -> None:
    for name, row in rows.items():
        bare, wrong = row["bare"], f"the bare write of {name}: {row['bare']}"
        require((bare is not None) == (name in LONE_PUTS), wrong)
        if bare is None:
            continue
        (turn,) = bare["rounds"]
        require(turn["operations"] and not turn["errors"], wrong)
        require(floor[f"write_at_{row['at']}_us"] == turn["p50_us"], f"{wrong}, but {floor}")
        for store, rate in row["operations_per_second"].items():
            require(math.isclose(bare["share"][store], rate / turn["operations_per_second"]), wrong)


def fails_without_a_bare_member(program: str, folder: Path) -> None:
    """The other two are still a majority, and would be faster than three."""
    command = [program, "bench", "--spawn", "--rows", "puts-1", "--round-duration", "1s"]
    command += ["--data-dir", str(folder), "--against-etcd", str(ETCD)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as bench:
        wait_for_etcd(bench, folder)
        pids = Path(f"/proc/{bench.pid}/task/{bench.pid}/children").read_text().split()
        children = [Path("/proc", pid) for pid in pids]
        (third,) = (it for it in children if "--bare-member 3" in command_line(it))
        os.kill(int(third.name), signal.SIGKILL)
        said = bench.communicate()[1]
    require(bench.returncode != 0 and "bare-3 ended" in said, f"it says: {said}")
    require((folder / "bare/bare-3.log").exists(), "the log that it names is deleted")
    require(not any(map(command_line, children)), "a process stays behind")


def command_line(process: Path) -> str:
    """Empty once the process has exited."""
    try:
        return (process / "cmdline").read_text().replace("\0", " ")
    except OSError:
        return ""


def wait_for_etcd(bench: subprocess.Popen[str], folder: Path) -> None:
    """etcd is started when all other processes are ready."""
    while not (folder / "etcd/etcd-3.log").exists():
        require(bench.poll() is None, "it exited before etcd was started")
        time.sleep(0.01)


def fails_with_a_hung_member(program: str, folder: Path) -> None:
    flags = "bench --spawn --rows puts-1 --rounds 1 --round-duration 2s --warm-up 0s"
    script, pid = folder.with_name("member"), folder.with_name("member.pid")
    note = 'case "$*" in *"--member 3 "*) echo $$ >"$0.pid"; esac'
    script.write_text(f'#!/bin/sh\n{note}\nexec "$LAB_QUORATE" "$@"\n')
    script.chmod(0o755)
    command = [program, *flags.split(), "--data-dir", str(folder), "--program", str(script)]
    command += ["--against-etcd", str(ETCD)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as bench:
        wait_for_etcd(bench, folder)
        os.kill(int(pid.read_text()), signal.SIGSTOP)
        said = bench.communicate()[1]
    require(bench.returncode != 0 and "member 3 to answer" in said, f"it says: {said}")
    require((folder / "quorate/member-3.log").exists(), "the hung member's log is deleted")
