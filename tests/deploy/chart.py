"""Renders our Helm chart."""

import json
import shutil
from pathlib import Path

import pytest
import yaml

from harness.paths import TOOLS
from programs import run
from samples import NAMESPACE, SAMPLES, Tree, by_kind

HELM, CHART = TOOLS / "helm/usr/bin/helm", SAMPLES / "chart"
NEEDS_HELM = pytest.mark.skipif(not HELM.exists(), reason="no `micromamba` to install Helm with")
PLAIN = "--set=tls.enabled=false"
# The jobs that call Kubernetes need a real one, and are run by tests/containers.
BY_HAND = "--set=automation.enabled=false"
# As Argo CD renders it. Without the cluster's kinds, the names of the jobs are random.
KINDS = "--api-versions=apps/v1/StatefulSet"
# A value for each of the usual conventions of charts.
CONVENTIONS = f"--values={Path(__file__).with_name('chart_conventions.yaml')}"


def rendered(*flags: str, release: str = "quorate", chart: Path = CHART) -> dict[str, Tree]:
    return by_kind(run(HELM, "template", release, chart, "-n", NAMESPACE, BY_HAND, *flags))


def automated(*flags: str, chart: Path = CHART) -> list[Tree]:
    text = run(HELM, "template", "quorate", chart, "-n", NAMESPACE, *flags)
    return [resource for resource in yaml.safe_load_all(text) if resource]


def in_cluster(folder: Path, **found: Tree) -> Path:
    """A copy of the chart that renders as under Helm itself, and finds these objects by their kind.

    `helm template` prints no notes, so they are in a resource of the kind Notes.
    """
    chart = Path(shutil.copytree(CHART, folder / "chart", dirs_exist_ok=True))
    looks = chart / "templates/_cluster.tpl"
    lookup = "lookup (index . 1) (index . 2) (first .).Release.Namespace (last .)"
    objects = f"(fromJson `{json.dumps(found)}`)"
    given = f'ternary (dict "items" list) (dig (index . 2) dict {objects}) (eq (last .) "")'
    assert lookup in looks.read_text()
    looks.write_text(looks.read_text().replace(lookup, given))
    notes = '{{ define "notes" }}' + (chart / "templates/NOTES.txt").read_text() + "{{ end }}"
    resource = '{kind: Notes, metadata: {name: notes}, text: {{ include "notes" . | toJson }} }'
    (chart / "templates/notes.yaml").write_text(notes + resource)
    return chart


def milvus_settings(name: str) -> Tree:
    text = (SAMPLES / f"milvus/{name}.yaml").read_text().replace("NAMESPACE", NAMESPACE)
    return dict(yaml.safe_load(text))
