"""The output of `helm template`, as `kubectl` applies it and as Argo CD syncs it."""

from client import Client
from images import NEW, NEXT
from manual import commands
from release import Release, confirmed

# Argo CD tells Helm the cluster's kinds.
RENDER = "helm template quorate deploy/chart -n NAMESPACE --api-versions apps/v1/StatefulSet"


def sync(values: str, patience: str = "8m") -> str:
    return f"{RENDER} --set image={NEW} --set '{values}' | argo-sync NAMESPACE {patience}"


def test_kubectl_applies_a_change_and_its_revert(release: Release) -> None:
    def apply(line: str) -> None:
        release.run(line)
        release.run("kubectl wait --for=condition=complete --timeout=8m jobs --all")

    first, later, _ = commands("Without Helm's hooks")
    apply(first)
    release.run(commands("Install")[1])
    client, before, secrets = Client(release), release.arguments(), release.named("secrets")
    apply(later)
    assert release.arguments() == {"--limits-connections=2000"}
    apply(first)
    assert release.arguments() == before
    assert release.named("secrets") == secrets and "quorate-ca" in secrets
    client.assert_undisturbed()

    client.stop()
    release.run_now("quorate-backup")
    release.lose_volumes(1, 2, 3)
    restore = first.replace(" |", " --set restore.from=newest,restore.confirmed=CODE |")
    apply(restore.replace("CODE", "false"))
    apply(confirmed(restore, release.newest_log("rollout")))
    assert client.report()["lost"] == []


def test_argo_cd_installs_upgrades_grows_and_restores(release: Release) -> None:
    release.cluster.grow_to(5)
    release.run(sync(""))
    release.run(commands("Install")[1])
    client = Client(release)
    release.run(sync(f"image={NEXT}"))
    assert release.images() == {NEXT}
    release.run(sync(f"image={NEXT},members=5"))
    assert release.voters() == [1, 2, 3, 4, 5]
    release.run(sync(f"image={NEXT}"))
    assert release.voters() == [1, 2, 3] and "removed member 4" in release.newest_log("prepare")
    client.assert_undisturbed()

    client.stop()
    release.run_now("quorate-backup")
    release.lose_volumes(1, 2, 3)
    restore = sync(f"image={NEXT},restore.from=newest,restore.confirmed=CODE")
    release.run(restore.replace("CODE", "false"))
    restore = confirmed(restore, release.newest_log("rollout"))
    release.run(restore)
    assert client.report()["lost"] == []
    release.run(restore)
    assert "left over" in release.newest_log("rollout")


def test_argo_cd_mends_a_template_and_is_told_what_it_cannot_do(release: Release) -> None:
    release.run(sync(""))
    release.run(commands("Install")[1])
    client, before = Client(release), release.uids()
    assert "completed unsuccessfully" in release.refused(sync("extraArgs={--misspelt}"))
    assert "No further pod" in release.newest_log("rollout")
    # Now a pod is down from the beginning, and stays so.
    assert "has not ended" in release.refused(sync("extraArgs={--misspelt-again}", "60s"))
    release.run(sync(""))
    assert len(release.uids() & before) == 2

    assert "repair.survivor" in release.refused(f"{RENDER} --set recover.survivor=1")
    release.run("""kubectl patch storageclass folders -p '{"allowVolumeExpansion": true}'""")
    before = release.uids()
    release.refused(sync("storage.size=50Gi"))
    release.run(*release.printed(release.newest_log("prepare")))
    release.run(sync("storage.size=50Gi"))
    assert release.get("pvc/data-quorate-1")["spec"]["resources"]["requests"]["storage"] == "50Gi"
    assert release.uids() == before
    client.assert_undisturbed()
