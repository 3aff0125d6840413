"""Measures every figure that we publish, and writes the tables of both READMEs."""

import argparse
import json
import os
import re
import time
from pathlib import Path
from typing import Any, NamedTuple

from harness.checks import require
from harness.paths import ROOT, TOOLS, quorate_binary
from harness.processes import tool
from stores import ETCD, note
from test_bench import SMALL

type Report = dict[str, Any]

STORES = ("quorate", "etcd")
RATES = {
    "puts-1": "puts a second, 1 client",
    "puts-1-follower": "puts a second, 1 client at a follower",
    "puts-64-all": "puts a second, 64 clients",
    "puts-1024": "puts a second, 1,024 clients",
    "gets-1-follower": "linearizable reads a second, 1 client at a follower",
    "gets-64-all": "linearizable reads a second, 64 clients",
    "watch": "puts a second that each reach 100 watchers",
}
MEMORY, WRITTEN = "memory for a million keys, MB", "written to disk under a steady load, MB"
HEADLINES = (RATES["puts-1"], RATES["puts-64-all"], RATES["gets-64-all"], MEMORY, WRITTEN)
PLACE = re.compile(r"(?s)(?<=<!-- figures -->\n).*(?=<!-- end of figures -->)")


class Figure(NamedTuple):
    name: str
    quorate: float
    etcd: float
    ratio: float
    # The least and the most of the rounds; empty for a single round.
    spread: tuple[float, ...] = ()
    more: tuple[str, ...] = ()

    def cells(self) -> list[str]:
        ratio = f"{self.ratio:.2f}"
        if self.spread:
            ratio += f" ({min(self.spread):.2f} to {max(self.spread):.2f})"
        return [self.name, f"{self.quorate:,.0f}", f"{self.etcd:,.0f}", ratio, *self.more]


def rates(report: Report) -> list[Figure]:
    rows = {it["row"]: it for it in report["ratios"] + report["ratios_elsewhere"]}
    figures = []
    for row, name in RATES.items():
        it = rows[row]
        errors = sum(turn[store]["errors"] for turn in it["rounds"] for store in STORES)
        require(not errors, f"{errors} calls of {row} have failed, so its rates mean little")
        more = (
            f"{it['bare']['operations_per_second']:,.0f}" if it["bare"] else "",
            " / ".join(f"{it['p99_us'][store] / 1e3:.1f}" for store in STORES),
            " / ".join(f"{it['cpu_us'][store]:,.0f}" for store in STORES),
        )
        ours, theirs = (it["operations_per_second"][store] for store in STORES)
        spread = it["ratio_min"], it["ratio_max"]
        figures.append(Figure(name, ours, theirs, it["ratio"], spread, more))
    return figures


def costs(report: Report, steady: Report) -> list[Figure]:
    def figure(name: str, pair: Report, path: str, unit: float, row: str = "") -> Figure:
        *inner, field = path.split(".")
        sides = (pair[store][inner[0]] if inner else pair[store] for store in STORES)
        ours, theirs = (side[field] / unit for side in sides)
        spread = tuple(report["long_round_ratios"].get(row, ()))
        return Figure(name, ours, theirs, ours / theirs, spread)

    (even,) = steady["steady"]
    for store in STORES:
        errors = report["long_errors"][store] + even[store]["puts"]["errors"]
        require(not errors, f"{errors:.0f} puts have failed on {store}, so its times mean little")
    return [
        figure("memory of an empty member, MB", report["idle"], "resident_bytes", 1e6, "idle"),
        figure(MEMORY, report["memory"], "resident_bytes", 1e6, "memory"),
        figure("longest put of 1,024 clients, ms", report["long"], "puts.max_us", 1e3, "longest"),
        figure("longest put under a steady load, ms", even, "puts.max_us", 1e3),
        figure("99.9th percentile under a steady load, ms", even, "puts.p999_us", 1e3),
        figure("peak memory under a steady load, MB", even, "peak_bytes", 1e6),
        figure(WRITTEN, even, "written_bytes", 1e6),
    ]


def table(head: list[str], rows: list[list[str]]) -> str:
    first, *others = ("| " + " | ".join(row) + " |\n" for row in (head, *rows))
    return "".join([first, "|---" * len(head) + "|\n", *others])


def machine() -> str:
    names = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return f"{os.process_cpu_count()} cores of an {names[0] if names else os.uname().machine}"


def pages(report: Report, steady: Report, build: str) -> dict[str, str]:
    """What stands between the two marks of each file."""
    floor, fast, lean = report["floor"], rates(report), costs(report, steady)
    head = ["Quorate", f"etcd {report['etcd_version']}", "ratio (range)"]
    details = ["the machine's limit", "p99, ms", "CPU for each, µs"]
    where = f"This is {build}.\nAll members and their clients shared {machine()}.\n"
    whole = (
        f"{where}A sync took {floor['sync_us']:.0f} µs there, "
        f"and a round trip on loopback {floor['round_trip_us']:.0f} µs.\n\n"
        + table(["more is better", *head, *details], [it.cells() for it in fast])
        + "\n"
        + table(["less is better", *head], [it.cells() for it in lean])
    )
    headlines = [it.cells()[:4] for it in fast + lean if it.name in HEADLINES]
    front = f"{table(['', *head], headlines)}\n{where}"
    return {"bench/README.md": f"\n{whole}\n", "README.md": f"\n{front}\n"}


def test_all_published_figures_are_measured(
    options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    def measure(flags: str) -> Report:
        note(f"{time.strftime('%X')} quorate bench {flags}")
        words = f"bench --spawn -o json {flags} {'' if options.publish else SMALL}".split()
        place = ("--data-dir", work / "bench", "--against-etcd", ETCD)
        return dict(json.loads(tool(quorate_binary(), *words, *place, seconds=3600)))

    for name in ("bench/README.md", "README.md"):
        require(PLACE.search((ROOT / name).read_text()), f"{name} has no marks for its figures")
    reports = measure("--short --long-rounds 3"), measure("--rows steady")
    # Whatever fails from here on, the hour is not lost.
    found["all rounds"] = str(raw := TOOLS / "figures.json")
    raw.write_text(json.dumps(reports, indent=1))
    version = tool(quorate_binary(), "--version").strip().partition(" ")[2]
    kind = "from the release archive" if options.archive else "as `cargo install` builds it"
    for name, text in pages(*reports, f"Quorate {version}, {kind}").items():
        note(text)
        if options.publish:
            file = ROOT / name
            before, after = PLACE.split(file.read_text())
            file.write_text(before + text + after)
