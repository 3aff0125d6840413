"""A machine: containerd and one more daemon, in namespaces and cgroups of their own."""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.omission import LeftOut
from harness.processes import Command, Process, Processes
from harness.waiting import wait_for

HERE, CGROUPS = Path(__file__).parent, Path("/sys/fs/cgroup")


def require_rights() -> None:
    if os.geteuid() != 0:
        raise LeftOut("containers need root")
    if not os.access(CGROUPS / "memory/cgroup.procs", os.W_OK):
        raise LeftOut("containers need writable cgroups of version 1")


@contextmanager
def cgroups(name: str) -> Iterator[list[Path]]:
    """A new one in each hierarchy, below that of the tests."""
    made = []
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, own = line.split(":", 2)
        hierarchy = CGROUPS / (controllers.removeprefix("name=") or "unified")
        group = hierarchy / own.lstrip("/") / f"quorate-{os.getpid()}-{name}"
        group.mkdir()
        made.append(group)
        for file in ("cpuset.cpus", "cpuset.mems") if controllers == "cpuset" else ():
            (group / file).write_text((group.parent / file).read_text())
    try:
        yield made
    finally:
        for group in made:
            remove(group)


def remove(group: Path) -> None:
    """A cgroup can go only after its processes and the cgroups below it."""
    for below in filter(Path.is_dir, list(group.iterdir())):
        remove(below)
    wait_for(f"the end of {group}", 60, lambda: not (group / "cgroup.procs").read_text())
    group.rmdir()


@contextmanager
def machine(
    processes: Processes,
    folder: Path,
    daemon: Command,
    env: Mapping[str, str],
    network: Sequence[str] = (),
) -> Iterator[Process]:
    """`folder` is its disk, gives it its name, and has containerd.toml. `network` enters one."""
    for part in ("lib", "log"):
        (folder / part).mkdir(exist_ok=True)
    with cgroups(folder.name) as groups:
        join = "".join(f"echo $$ >{group}/cgroup.procs && " for group in groups)
        command: Command = ["sh", "-c", f'{join}exec "$@"', "sh", *network]
        command += ["unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--mount-proc"]
        # The end of the first process of a namespace is that of all others, and of its mounts.
        command += ["--kill-child", "tini-static", "--", "bash", HERE / "machine.sh"]
        process = processes.start(folder.name, [*command, folder.name, folder, *daemon], env)
        try:
            yield process
        finally:
            process.kill()
