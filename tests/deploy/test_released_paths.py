"""Releases had the files of deploy/ under docs/sample, and people's scripts name those paths."""

from samples import FORMER_SAMPLES, SAMPLES

RELEASED = (
    "alerts.yaml",
    "chart/Chart.yaml",
    "chart/templates/NOTES.txt",
    "chart/templates/_parts.tpl",
    "chart/templates/backup.yaml",
    "chart/templates/bootstrap.yaml",
    "chart/templates/members.yaml",
    "chart/templates/network.yaml",
    "chart/templates/repair.yaml",
    "chart/values.schema.json",
    "chart/values.yaml",
    "dashboard.json",
    "kubernetes/backup.yaml",
    "kubernetes/bootstrap.yaml",
    "kubernetes/files.yaml",
    "kubernetes/quorate.yaml",
    "kubernetes/recover.yaml",
    "kubernetes/restore.yaml",
    "milvus/compose.yaml",
    "milvus/helm-values.yaml",
    "milvus/operator.yaml",
    "prometheus.yaml",
    "quorate-backup.service",
    "quorate-backup.timer",
    "quorate.service",
    "quorate.toml",
)


def test_every_released_path_leads_to_its_file() -> None:
    for path in (FORMER_SAMPLES / name for name in RELEASED):
        file = path.resolve(strict=True)
        assert file.is_relative_to(SAMPLES.resolve()) and file.name == path.name


def test_the_container_file_is_a_current_copy() -> None:
    """A builder may be given only the folder of this file, and a link would lead out of it."""
    copy = FORMER_SAMPLES / "Containerfile"
    assert not copy.is_symlink()
    assert copy.read_text() == (SAMPLES / "Containerfile").read_text(), f"copy it to {copy}"
