"""Old volumes without a backup, and what Milvus deletes once that is accepted."""

import shlex
import shutil
import time

from harness.checks import require
from harness.remedies import printed
from harness.waiting import wait_for
from lab.files.damages import CLOCK_AHEAD, NAMES, fill, save
from lab.files.site import Site, all_rows
from lab.moving.site import HELD, PATIENCE


def refusal(site: Site) -> str:
    log = site.milvus.processes.logs / "milvus-standalone.log"
    before = log.stat().st_size
    site.milvus.start_role("standalone", "standalone", 19091)

    def told() -> list[str]:
        lines = log.read_bytes()[before:].decode(errors="replace").splitlines()
        return [line for line in lines if HELD[0] in line]

    advice = wait_for("a refusal in Milvus' log", 60, told)[-1]
    site.milvus.stop()
    return advice


def old_volumes(site: Site) -> dict[str, int]:
    group, disks = site.group, [site.group.data / str(it) for it in site.group.numbers]
    wait_for("Milvus to collect", 120, lambda: not site.verify()["dropped"]["files"])
    site.milvus.stop()
    group.stop()
    for disk in disks:
        shutil.copytree(disk, disk.with_suffix(".old"))
    group.start()
    site.start(DATACOORD_GC_MISSINGTOLERANCE="3")
    rows = all_rows(NAMES[1])
    time.sleep(CLOCK_AHEAD)
    fill("later")
    newest = save(site)
    site.milvus.stop()
    group.stop()
    for disk in disks:
        shutil.rmtree(disk)
        disk.with_suffix(".old").rename(disk)
    group.start()
    files, advice = site.storage.paths(), refusal(site)
    require(group.reports("milvus_keys_outdated"), "`health` does not tell of the hold")

    verify = shlex.split(printed(advice, "quorate milvus verify"))[1:]
    done = group.ask(*verify, "--backups-in", str(newest.parent))
    require(done.returncode == 4 and newest.name in done.stdout, done.stdout + done.stderr)
    group.order(*shlex.split(printed(advice, "quorate milvus accept-loss"))[1:])
    site.start()
    time.sleep(PATIENCE)
    require(site.storage.paths() == files, "files were deleted under the pause")

    done, report = group.ask("milvus", "allow-cleanup"), site.verify()
    require(done.returncode == 4 and report["verdict"] == "keys_older", f"{done}: {report}")
    group.order(*shlex.split(printed(done.stderr, "quorate milvus allow-cleanup"))[1:])
    site.start()
    doomed = set(report["unknown"]["paths"])
    wait_for("Milvus to delete them", 60, lambda: not doomed & site.storage.paths())
    time.sleep(PATIENCE)
    deleted = files - site.storage.paths()
    require(deleted == doomed, f"Milvus has also deleted {deleted - doomed}")
    require(all_rows(NAMES[1]) == rows and site.verify()["verdict"] == "sound", "rows are missing")
    return {"files": len(files), "said to be deleted": len(doomed), "deleted": len(deleted)}
