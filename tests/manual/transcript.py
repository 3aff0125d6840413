"""Reads the commands of a page, and judges whether they printed what the page shows."""

import re
from typing import NamedTuple

CONSOLE_BLOCK = re.compile(r"^```console\n(.*?)^```", re.MULTILINE | re.DOTALL)
PROMPT = re.compile(r"^[ \t>]*\$ ", re.MULTILINE)
SHOW_EXIT_CODE = "echo $?"
OMITTED = "..."

# Numbers that are the same in every run, and that a reader relies on.
FIXED = r"^voters .*|(?:member|level|generation) \d+"
# What differs between runs and builds: ids, versions, sizes, other numbers, and the dash that a
# table has for a number that is not known yet.
VARYING = r"[0-9a-f]{16,}|\d+\.\d+\.\d+\+\S+|[\d.]+ (?:[KMG]i)?B\b|\d+|(?<!\S)-(?!\S)"
# Lines that only a slow machine prints, and the shell's notice that a background job was killed.
INCIDENTAL = re.compile(r"quorate: still waiting: |\S+: line \d+: +\d+ Killed ")
# `health` adds these unasked once a round trip takes 100 ms, as it can on a busy machine.
ROUND_TRIP = re.compile(r"^round trip from .*\n", re.MULTILINE)


class Step(NamedTuple):
    command: str
    shown: str


def steps(page: str) -> list[Step]:
    """Fails if the page has a command that would not be run, or output without a command."""
    found = []
    for block in CONSOLE_BLOCK.findall(page):
        before, *parts = re.split(r"(?m)^\$ ", block)
        if before:
            raise ValueError(f"a console block does not begin with a command: {before}")
        for part in parts:
            end = re.search(r"(?<!\\)\n", part)
            assert end, "a block ends with a line break"
            found.append(Step(part[: end.start()], part[end.end() :]))
    if not found or len(found) != len(PROMPT.findall(page)):
        raise ValueError("every command must begin a line of a console block that is not indented")
    return found


def masked(output: str) -> list[str]:
    lines = [line for line in output.splitlines() if not INCIDENTAL.match(line)]
    pattern = re.compile(f"({FIXED})|{VARYING}")
    return [" ".join(pattern.sub(lambda it: it[1] or "#", line).split()) for line in lines]


def pattern_of(line: str) -> str:
    if line == OMITTED:
        return r"(?:.*\n)*"
    if line.endswith(f" {OMITTED}"):
        return re.escape(line.removesuffix(OMITTED)) + r".*\n"
    return re.escape(line) + r"\n"


def is_as_shown(step: Step, printed: str) -> bool:
    if step.command == SHOW_EXIT_CODE:
        return printed == step.shown
    if "round trip from" not in step.shown:
        printed = ROUND_TRIP.sub("", printed)
    shown, found = masked(step.shown), masked(printed)
    if step.command == "quorate member list":  # any member may win an election
        return sorted(shown) == sorted(found)
    text = "".join(f"{line}\n" for line in found)
    return re.fullmatch("".join(map(pattern_of, shown)), text) is not None
