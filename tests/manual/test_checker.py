"""The checker has to notice a page that is wrong."""

from pathlib import Path

import pytest

from harness.checks import Failed
from harness.processes import Processes
from shell import follow
from transcript import Step, is_as_shown, steps


def block(text: str) -> str:
    return f"```console\n{text}```\n"


def test_only_numbers_and_omitted_text_may_differ() -> None:
    (step,) = steps(block("$ list \\\n  --all\n...\norders  1 watched by ...\n"))
    assert is_as_shown(step, "head\n orders 22 watched by anna\n")
    for printed in ("", "orders 1 buffered by anna\n", "orders 1 watched by anna\nmore\n"):
        assert not is_as_shown(step, printed)


@pytest.mark.parametrize("shown", ["voters  1, 7\n", "member 7 left\n", "(knows level 7)\n"])
def test_members_and_levels_must_be_those_shown(shown: str) -> None:
    assert is_as_shown(Step("list", shown), shown)
    assert not is_as_shown(Step("list", shown), shown.replace("7", "8"))


@pytest.mark.parametrize(
    "more", ["```sh\n$ true\n```\n", "1. Run\n   ```console\n   $ true\n   ```\n", block("true\n")]
)
def test_a_command_that_would_not_be_run_is_refused(more: str) -> None:
    with pytest.raises(ValueError):
        steps(block("$ true\n") + more)


@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize(
    "text",
    [
        "$ false\n",
        "$ false; true\n",
        "$ exit 0\n$ true\n",
        "$ echo warning >&2\n",
        "$ (exit 4)\n$ echo $?\n5\n",
        "$ true\n$ echo $?\n4\n",
    ],
)
def test_what_the_page_does_not_show_fails(text: str, processes: Processes, work: Path) -> None:
    with pytest.raises(Failed):
        follow(steps(block(text)), [], processes, work)


@pytest.mark.usefixtures("private_network")
def test_a_command_may_fail_if_its_exit_code_is_shown(processes: Processes, work: Path) -> None:
    follow(steps(block("$ code=4\n$ (exit $code)\n$ echo $?\n4\n")), [], processes, work)
