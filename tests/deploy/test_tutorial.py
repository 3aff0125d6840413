"""Runs the commands of docs/start.md in one shell, and compares what they print with the page."""

import os
import re
from pathlib import Path
from typing import NamedTuple

import pytest

from harness.paths import ROOT, TOOLS
from hosts import Site

GRPCURL = TOOLS / "grpcurl/usr/bin/grpcurl"
# What differs between runs and builds: ids, the version, and numbers.
VARYING = re.compile(r"[0-9a-f]{32}|\S+(?= \(knows level)|\d+")


class Step(NamedTuple):
    command: str
    shown: str


def steps(page: str) -> list[Step]:
    blocks = re.findall(r"^```console\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    text = "".join(blocks).replace("\\\n", "")
    return [Step(*part.split("\n", 1)) for part in re.split(r"(?m)^\$ ", text)[1:]]


def masked(output: str) -> list[str]:
    return [" ".join(VARYING.sub("#", line).split()) + "\n" for line in output.splitlines()]


def is_as_shown(step: Step, printed: str) -> bool:
    shown, found = masked(step.shown), masked(printed)
    if step.command == "quorate member list":  # any member may win an election
        return sorted(shown) == sorted(found)
    pattern = "".join(r"(.*\n)*" if line == "...\n" else re.escape(line) for line in shown)
    return re.fullmatch(pattern, "".join(found)) is not None


def test_only_numbers_and_omitted_lines_may_differ() -> None:
    (step,) = steps("```console\n$ list \\\n  --all\n...\norders  1 watched\n```\n")
    assert is_as_shown(step, "head\n orders 22 watched \n")
    for printed in ("", "orders 1 buffered\n", "orders 1 watched\nmore\n"):
        assert not is_as_shown(step, printed)


def test_the_tutorial_prints_what_it_shows(site: Site, tmp_path: Path) -> None:
    if not GRPCURL.exists():
        pytest.skip("no `micromamba` to install grpcurl with")
    page = (ROOT / "docs/start.md").read_text()
    tutorial = steps(page)
    assert len(tutorial) == page.count("\n$ ") > 0, "a command is outside a console block"
    programs, empty = tmp_path / "programs", tmp_path / "empty"
    programs.mkdir()
    empty.mkdir()
    (programs / "quorate").symlink_to(Path(site.binary).absolute())
    (programs / "grpcurl").symlink_to(GRPCURL)

    script = "".join(f"exec > ../{at}.out\n{it.command}\n" for at, it in enumerate(tutorial))
    # With process ids of its own, all that the shell starts ends with it.
    command = ["unshare", "--pid", "--kill-child", "bash", "-evc", script]
    environment = {"PATH": f"{programs}:{os.environ['PATH']}"}
    shell = site.processes.start("tutorial", command, environment, empty)
    assert shell.exited(120) == 0, shell.tail()
    for at, step in enumerate(tutorial):
        printed = (tmp_path / f"{at}.out").read_text()
        assert is_as_shown(step, printed), f"$ {step.command}\n{printed}"
