"""Reads the commands of a page in docs/."""

import re

from harness.paths import ROOT


def commands(heading: str, page: str = "kubernetes") -> list[str]:
    """Those up to the next heading, as they are written. `PAGE-*.md` count as parts of the page."""
    whole = "".join(part.read_text() for part in sorted(ROOT.glob(f"docs/{page}*.md")))
    sections = re.split(r"^#+ (.*)\n", whole, flags=re.MULTILINE)
    text = sections[sections.index(heading) + 1].replace("\\\n", "")
    return re.findall(r"^ *\$ (.*)", text, flags=re.MULTILINE)
