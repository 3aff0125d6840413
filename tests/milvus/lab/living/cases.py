"""Runs cases one after the other, each on a new cluster."""

import time
from collections.abc import Callable
from pathlib import Path

import grpc
from pymilvus import MilvusException, connections

from harness.checks import Failed
from harness.groups import Etcd, Quorate
from harness.processes import Processes
from lab.living import (
    CASES,
    away,
    deletes,
    failovers,
    leaders,
    losses,
    segments,
    unlike,
    upgrade,
    versions,
)
from lab.living.scene import Scene
from lab.meter import Wrong


def case(name: str) -> Callable[[Scene], None]:
    function = name.replace("-", "_")
    modules = (away, deletes, failovers, leaders, losses, segments, unlike, upgrade, versions)
    (found,) = (getattr(module, function) for module in modules if hasattr(module, function))
    return found  # type: ignore[no-any-return]


def run(
    names: list[str], ours: bool, old: Path | None, data: Path, found: dict[str, object]
) -> None:
    if unknown := set(names) - set(CASES):
        raise Failed(f"there is no case {', '.join(sorted(unknown))}")
    if old is None and "upgrade" in names:
        raise Failed("`upgrade` needs --old, the program of an earlier release")
    failed = list[str]()
    for name in dict.fromkeys(names or [it for it in CASES if old or it != "upgrade"]):
        begin, summary = time.monotonic(), dict[str, object]()
        found[name] = summary
        try:
            with Processes(data / name / "logs") as processes:
                folder = data / name / "group"
                group = (Quorate if ours else Etcd)(processes, folder, ours)
                if old and name == "upgrade":
                    group = upgrade.Mixed(processes, folder, old)
                group.start()
                case(name)(Scene(group, data / name, summary))
                group.check()
        except (Failed, Wrong, MilvusException, grpc.RpcError) as error:
            summary["failed"] = str(error)
            failed.append(name)
        connections.remove_connection("default")
        summary["seconds"] = round(time.monotonic() - begin, 1)
    if failed:
        raise Failed(", ".join(failed))
