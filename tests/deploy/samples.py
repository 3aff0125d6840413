"""Reads the files of deploy/."""

import shlex
from collections import defaultdict
from typing import Any

import yaml
from dockerfile_parse import DockerfileParser

from harness.paths import ROOT

SAMPLES = ROOT / "deploy"
Tree = dict[str, Any]


def resources(name: str) -> dict[str, Tree]:
    """What a Kubernetes manifest holds, by kind."""
    return by_kind((SAMPLES / f"kubernetes/{name}.yaml").read_text())


def by_kind(manifest: str) -> dict[str, Tree]:
    found = list(yaml.safe_load_all(manifest))
    kinds = {resource["kind"]: resource for resource in found}
    assert len(kinds) == len(found), "a second resource of a kind would go unchecked"
    return kinds


def instructions(name: str) -> list[str]:
    """The arguments of each such instruction in the container file."""
    with (SAMPLES / "Containerfile").open("rb") as file:
        lines = DockerfileParser(fileobj=file).structure
    return [line["value"] for line in lines if line["instruction"] == name]


def unit(name: str) -> dict[str, str]:
    """The settings of a systemd unit; those it lacks are empty, repeated ones are joined."""
    lines = (SAMPLES / "systemd" / name).read_text().splitlines()
    settings = defaultdict[str, str](str)
    for key, _, value in (line.partition("=") for line in lines if not line.startswith("#")):
        settings[key] = f"{settings[key]} {value}".strip()
    return settings


def documented(begin: str) -> list[str]:
    """The words that follow, in the one command of the pages on deployment that begins so."""
    names = ("compose", "kubernetes", "kubernetes-without-helm", "systemd")
    pages = (ROOT / f"docs/{name}.md" for name in names)
    lines = "".join(page.read_text() for page in pages).replace("\\\n", "").splitlines()
    (line,) = (line for line in map(str.lstrip, lines) if line.startswith(f"$ {begin} "))
    return shlex.split(line.removeprefix(f"$ {begin} "))


NAMESPACE = "vectors"
# Of the members' certificate.
HOSTS = ",".join(documented("quorate cert member")[3::2]).replace("NAMESPACE", NAMESPACE)
