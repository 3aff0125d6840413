"""Reads the commands of docs/kubernetes.md."""

import re

from harness.paths import ROOT

PAGE = ROOT / "docs/kubernetes.md"


def commands(heading: str) -> list[str]:
    """Those up to the next heading, as they are written."""
    sections = re.split(r"^#+ (.*)\n", PAGE.read_text(), flags=re.MULTILINE)
    text = sections[sections.index(heading) + 1].replace("\\\n", "")
    return re.findall(r"^ *\$ (.*)", text, flags=re.MULTILINE)
