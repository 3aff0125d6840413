"""All volumes are lost, and the hourly backup is left. Whatever is done next leads to it."""

import re

from client import Client
from manual import commands
from release import UPGRADE, Release, confirmed


def lose_all(release: Release) -> Client:
    """Returns the client, all of whose writes are in the backup."""
    release.install()
    client = Client(release)
    client.stop()
    release.run_now("quorate-backup")
    release.lose_volumes(1, 2, 3)
    return client


def restore_as_printed(release: Release, advice: str, client: Client) -> None:
    preview, confirm = release.printed(advice)[:2]
    assert "restore.from" in preview, "the first command must not lead away from the backup"
    release.run(confirmed(confirm, release.run(preview)))
    assert client.report()["lost"] == []


def test_health_prints_the_restore(release: Release) -> None:
    client = lose_all(release)
    restore_as_printed(release, release.findings(1)["no_group"]["remedy"], client)


def test_a_new_installation_forms_no_empty_group(release: Release) -> None:
    client = lose_all(release)
    release.uninstall()
    said = release.refused(commands("Install")[0])
    assert "no_group" in release.findings(1)
    restore_as_printed(release, said.partition("no empty group was formed")[2], client)


def test_the_backup_of_an_empty_group_hides_no_other(release: Release) -> None:
    client = lose_all(release)
    host = "quorate-{0}.quorate.NAMESPACE.svc"
    members = " ".join(f"{{0}}={host}:7421,{host}:7420".format(it) for it in (1, 2, 3))
    bootstrap = f"quorate member bootstrap {members} --wait-for-members 2m"
    release.run(f"kubectl exec quorate-1 -- {bootstrap}")
    # It gives the backup job a user in that group.
    release.follow("Alerts")
    release.run_now("quorate-backup")
    preview, confirm = commands("Restore")
    plan = release.run(preview)
    assert re.search(r"keys +[1-9]", plan) and re.search("newer backup +none is known", plan)
    release.lose_volumes(1, 2, 3)
    release.run(confirmed(confirm, plan))
    assert client.report()["lost"] == []


def test_without_any_backup_only_a_value_begins_anew(release: Release) -> None:
    assert "so is everything" in release.run(f"{commands('Install')[0]} --set backup.enabled=false")
    release.lose_volumes(1, 2, 3)
    assert "there is no group" in release.run(UPGRADE)
    assert "no_group" in release.findings(1)
    release.run(f"{UPGRADE} --set bootstrapOnUpgrade=true")
    release.run(commands("Install")[1])
    Client(release).assert_undisturbed()
