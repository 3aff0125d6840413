"""Every command of these pages is run as it is written, and must print what the page shows."""

import os
import shutil
from pathlib import Path

import pytest

from harness import network
from harness.omission import LeftOut
from harness.paths import ROOT
from harness.processes import Processes
from shell import follow
from transcript import steps

PAGES = ["start", "members", "repair", "fence", "migrate", "upgrade", "loading", "moving"]
PAGES += ["restore", "undo", "garbage"]
SLOW_PAGES = ["try-milvus"]
PRACTICE = "$ source docs/sample/practice.sh"


@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize(
    "name", [*PAGES, *(pytest.param(it, marks=pytest.mark.slow) for it in SLOW_PAGES)]
)
def test_a_page_prints_what_it_shows(
    name: str, programs: list[Path], processes: Processes, work: Path
) -> None:
    page = (ROOT / f"docs/{name}.md").read_text()
    if "$ grpcurl " in page and not shutil.which(
        "grpcurl", path=os.pathsep.join(map(str, programs))
    ):
        raise LeftOut("no `micromamba` to install grpcurl with")
    if PRACTICE in page and not shutil.which("curl"):
        raise LeftOut("no `curl`")
    network.move_thread()  # a page that failed may not have let go of its ports yet
    follow(steps(page), programs, processes, work)


def test_every_page_that_uses_the_practice_group_is_run() -> None:
    using = {page.stem for page in ROOT.glob("docs/*.md") if PRACTICE in page.read_text()}
    assert using <= {*PAGES, *SLOW_PAGES}
