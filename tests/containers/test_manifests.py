"""The plain manifests, without Helm."""

import re

from client import Client
from harness.paths import ROOT
from images import NEW
from manual import commands
from release import Release


def test_the_manifests_are_applied_and_restarted_in_turn(release: Release) -> None:
    for file in (ROOT / "deploy/kubernetes").iterdir():
        (release.folder / file.name).write_text(file.read_text().replace("quorate:local", NEW))
    for heading in ("Certificates of your own", "Without Helm", "Users of your own"):
        release.follow(heading)
    release.run(commands("Install")[1])
    client, before = Client(release), release.uids()
    assert "saved /backups/" in release.run_now("quorate-backup")
    (restart,) = commands("Restart the pods yourself")
    for member in "123":
        release.run(re.sub(r"\bN\b", member, restart))
    assert not release.uids() & before
    client.assert_undisturbed()
