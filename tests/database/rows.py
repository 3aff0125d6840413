"""Rows that are words, so that thousands of tenants cost little. Every search returns them all.

A segment's metadata has its rows. A channel's log is a file with a line for each row that is
written, and `-ROW` for each that is deleted; a position counts those lines.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path

import quorate

ROW_BYTES = 1 << 20  # simulated
MEAN_ROWS = 40
# A row with this mark ends the process that loads or seals it.
FATAL = "!"
# In the folder of the logs: a line with the channel's name for each write.
NEWS = ".news"


def weight(rows: Iterable[str]) -> int:
    """`ROW*100` takes the memory of a hundred."""
    return sum(int(it.partition("*")[2] or 1) for it in rows)


def packed(segment_id: int, rows: Sequence[str], *, level_zero: bool = False) -> quorate.NewSegment:
    return quorate.NewSegment(
        segment_id=segment_id,
        rows=len(rows),
        memory_bytes=weight(rows) * ROW_BYTES,
        metadata=" ".join(rows).encode(),
        level_zero=level_zero,
    )


def unpacked(*parts: bytes) -> list[str]:
    return b" ".join(parts).decode().split()


def sorted_out(log: Sequence[str]) -> tuple[list[str], list[str]]:
    """The rows that are written, and those that are deleted."""
    return [it for it in log if it[0] != "-"], [it[1:] for it in log if it[0] == "-"]


def whole_lines(text: str) -> list[str]:
    """The last may be half written."""
    return text.split("\n")[:-1]


def append(store: Path, channel: str, line: str) -> None:
    for name, text in ((channel, line), (NEWS, channel)):
        with (store / name).open("a") as file:
            file.write(f"{text}\n")
