"""The plain manifests, without Helm."""

import re

from client import Client
from harness.paths import ROOT
from images import NEW
from manual import commands
from release import Release, confirmed


def test_the_manifests_are_applied_restarted_in_turn_and_restored(release: Release) -> None:
    for file in (ROOT / "deploy/kubernetes").iterdir():
        (release.folder / file.name).write_text(file.read_text().replace("quorate:local", NEW))
    for heading in ("Certificates of your own", "Apply the manifests", "Users of your own"):
        release.follow(heading)
    release.run(commands("Install")[1])
    client, before = Client(release), release.uids()
    assert "saved /backups/" in release.run_now("quorate-backup")
    (restart,) = commands("Restart the pods yourself")
    for member in "123":
        release.run(re.sub(r"\bN\b", member, restart))
    assert not release.uids() & before
    client.assert_undisturbed()

    client.stop()
    (file,) = re.findall(r"saved /backups/(\S+)", release.run_now("quorate-backup"))
    release.lose_volumes(1, 2, 3)
    release.run(f"sed -i s/BACKUP_FILE/{file}/ restore.yaml")
    plan = release.follow("Repair without Helm")
    release.run(confirmed("sed -i 's/- --dry-run/- --confirm=CODE/' restore.yaml", plan))
    assert "exists, generation 1" in release.follow("Repair without Helm")
    assert client.report()["lost"] == []
