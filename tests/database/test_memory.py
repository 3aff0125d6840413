"""The memory that a query node reports by default."""

import subprocess
import sys
from pathlib import Path

import pytest
from quorate import _memory

from harness.cgroups import MIB, MemoryLimit

PROGRAM = "import quorate; print(quorate.Engine.memory(None).total_bytes)"
V1, V2 = "5:cpu:/other\n4:hugetlb,memory:/a/b:c\n0::/\n", "0::/a/b:c\n"


@pytest.mark.parametrize("limited", ["own", "parent"])
def test_a_process_in_a_cgroup(limited: str) -> None:
    group = MemoryLimit(512 * MIB)
    outer = group.folder
    if limited == "parent":
        group.folder = outer / "inner"
        group.folder.mkdir()
    try:
        said = subprocess.check_output(group.around([sys.executable, "-c", PROGRAM]))
    finally:
        for folder in dict.fromkeys([group.folder, outer]):
            group.folder = folder
            group.remove()
    assert int(said) == 512 * MIB


@pytest.mark.gate
@pytest.mark.parametrize(
    ("listed", "files"),
    [
        (V2, {"a/b:c/memory.max": "500\n", "a/memory.max": "max\n", "other/memory.max": "1\n"}),
        (V2, {"a/b:c/memory.max": "900\n", "a/memory.max": "500\n"}),
        (V2, {"a/b:c/memory.max": "900\n", "a/b:c/memory.high": "500\n"}),
        (V2, {"memory.max": "500\n"}),
        ("", {"memory.max": "500\n"}),
        (V1, {"memory/a/memory.limit_in_bytes": "500\n", "memory/other/memory.max": "1\n"}),
        (V1, {"memory/memory.stat": "rss 1\nhierarchical_memory_limit 500\ntotal_rss 1\n"}),
    ],
)
def test_the_files_of_both_versions(work: Path, listed: str, files: dict[str, str]) -> None:
    named = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    for name, text in (named | {"proc/self/cgroup": listed}).items():
        (work / name).parent.mkdir(parents=True, exist_ok=True)
        (work / name).write_text(text)
    assert _memory.limit_bytes(work) == 500
