"""What the system tells of this process' memory."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

# Above `memory.high` the kernel throttles a process, which is as bad for a query node.
LIMITS = ("memory.max", "memory.high", "memory.limit_in_bytes")
# Version 1 has it in `memory.stat`. It includes the parents that a container cannot see.
INHERITED_LIMIT = "hierarchical_memory_limit"


def limit_bytes(root: Path = Path("/")) -> int:
    """What the machine has, or the lowest limit of the control groups around this process."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for group in _groups(root):
        said = [_read(group / it).strip() for it in LIMITS]
        said += _read(group / "memory.stat").partition(INHERITED_LIMIT)[2].split()[:1]
        limits += [int(it) for it in said if it.isdecimal()]
    return min(limits)


def resident_bytes() -> int:
    """0: unknown."""
    pages = _read(Path("/proc/self/statm")).split()
    return int(pages[1]) * os.sysconf("SC_PAGE_SIZE") if pages else 0


def _groups(root: Path) -> Iterator[Path]:
    """A container may see its own group as the root, whatever its path is."""
    paths = {"": "/", "memory": "/"}  # by the mount of version 2, and that of version 1
    for line in _read(root / "proc/self/cgroup").splitlines():
        controllers, _, path = line.partition(":")[2].partition(":")
        paths |= {it: path for it in controllers.split(",") if it in paths}
    for mount, path in paths.items():
        own = PurePosixPath(path.lstrip("/"))
        yield from (root / "sys/fs/cgroup" / mount / it for it in (own, *own.parents))


def _read(file: Path) -> str:
    with contextlib.suppress(OSError):
        return os.fsdecode(file.read_bytes())
    return ""
