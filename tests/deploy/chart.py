"""Renders our Helm chart, and plays its installation."""

from pathlib import Path

import pytest
import yaml

from cluster import NAMESPACE, Cluster
from harness.paths import TOOLS
from hosts import Site
from programs import run
from samples import SAMPLES, Tree, by_kind

HELM, CHART = TOOLS / "helm/usr/bin/helm", SAMPLES / "chart"
NEEDS_HELM = pytest.mark.skipif(not HELM.exists(), reason="no `micromamba` to install Helm with")
PLAIN = "--set=tls.enabled=false"
# The jobs that call Kubernetes need a real one, and are run by tests/containers.
BY_HAND = "--set=automation.enabled=false"
# What Helm sees of a cluster, and `helm template` does not.
LIVE = "--api-versions=apps/v1/StatefulSet"
# A value for each of the usual conventions of charts.
CONVENTIONS = f"--values={Path(__file__).with_name('chart_conventions.yaml')}"


def rendered(*flags: str, release: str = "quorate", chart: Path = CHART) -> dict[str, Tree]:
    return by_kind(run(HELM, "template", release, chart, "-n", NAMESPACE, BY_HAND, *flags))


def automated(*flags: str, chart: Path = CHART) -> list[Tree]:
    text = run(HELM, "template", "quorate", chart, "-n", NAMESPACE, *flags)
    return [resource for resource in yaml.safe_load_all(text) if resource]


def installed(site: Site, chart: dict[str, Tree]) -> Cluster:
    cluster = Cluster(site, chart)
    cluster.complete(chart["Job"])
    cluster.until_ready()
    return cluster


def milvus_settings(name: str) -> Tree:
    text = (SAMPLES / f"milvus/{name}.yaml").read_text().replace("NAMESPACE", NAMESPACE)
    return dict(yaml.safe_load(text))
