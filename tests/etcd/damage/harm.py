"""What disks, crashes and people do to etcd's files."""

import os
import random
from collections.abc import Iterator
from pathlib import Path

from damage.histories import Base, beginning

SECTOR, PAGE = 512, 4096
ENTRY = 2
TO_DATABASE = ("lost", "old", "torn", "lost sector", "old sector", "lost start", "cut", "gone")
TO_LOG = ("lost", "lost sector", "torn", "changed", "cut", "gone")


def overwrite(file: Path, at: int, content: bytes) -> None:
    with file.open("r+b") as out:
        out.seek(at)
        out.write(content)


def last_log(member: Path) -> Path:
    return max(member.glob("wal/*.wal"))


def entries(log: bytes) -> Iterator[tuple[int, slice]]:
    """Index and place of each in a sound file."""
    at = 0
    while length := int.from_bytes(log[at : at + 7], "little"):
        # Tags and numbers alternate, also into the entry within the record.
        numbers, shift = [0], 0
        for byte in log[at + 8 : at + 48]:
            numbers[-1] |= (byte & 127) << shift
            shift = shift + 7 if byte > 127 else 0
            numbers += [] if shift else [0]
        if numbers[1] == ENTRY:
            yield numbers[2 * numbers[::2].index(0x18) + 1], slice(at, at + 8 + length)
        at += 8 + (length + 7) // 8 * 8


def remove(file: Path, dice: random.Random) -> None:
    if dice.random() < 0.5:
        file.unlink()
    else:
        os.truncate(file, 0)


def to_database(base: Base, member: Path, how: str, dice: random.Random) -> None:
    file = member / "snap/db"
    now = beginning(file)
    other = bytes(len(now))
    if how in ("old", "torn", "old sector"):
        other = dice.choice([it for it in base.earlier_databases if it != now]) + other
    size = SECTOR if "sector" in how else PAGE
    places = [it for it in range(0, len(now), size) if now[it : it + size] != other[it : it + size]]
    if how == "gone":
        remove(file, dice)
    elif how == "cut":
        os.truncate(file, dice.choice(places) + dice.choice([0, dice.randrange(PAGE)]))
    elif how == "lost start":
        overwrite(file, dice.choice([0, 0, PAGE]), bytes(PAGE * dice.choice([1, 2, 8])))
    elif how == "changed":
        at = dice.choice([at for at, byte in enumerate(now) if byte])
        overwrite(file, at, bytes([now[at] ^ 1 << dice.randrange(8)]))
    else:
        for place in dice.choices(places, k=dice.choice([1, 1, 2, 5])):
            for at in range(place, place + size, SECTOR):
                if how != "torn" or dice.random() < 0.5:
                    overwrite(file, at, other[at : at + SECTOR])


def to_log(member: Path, how: str, dice: random.Random) -> None:
    file = last_log(member) if how == "torn" else dice.choice(sorted(member.glob("wal/*.wal")))
    now = beginning(file).rstrip(b"\0")
    at = dice.randrange(len(now))
    if how == "gone":
        remove(file, dice)
    elif how == "cut":
        os.truncate(file, at - dice.choice([0, at % PAGE]))
    elif how == "changed":
        overwrite(file, at, bytes([now[at] ^ 1 << dice.randrange(8)]))
    elif how == "torn":
        for at in dice.choices(range(0, len(now), SECTOR)[-3:], k=2):
            overwrite(file, at, bytes(SECTOR))
    else:
        size = SECTOR if "sector" in how else PAGE
        overwrite(file, at - at % size, bytes(size))


def draw(base: Base, member: Path, dice: random.Random) -> tuple[str, str]:
    """Damages this copy, and says where and how."""
    where = dice.choices(["database", "log", "both", "*.snap"], [52, 29, 15, 4])[0]
    hows = []
    if where in ("database", "both"):
        # Only a log that has the write can expose a changed bit.
        exposed = ["changed"] * 2 if where == "database" and base.has_all_in_log else []
        hows.append(dice.choice([*TO_DATABASE, "old", *exposed]))
        to_database(base, member, hows[-1], dice)
    if where in ("log", "both"):
        hows.append(dice.choice(TO_LOG))
        to_log(member, hows[-1], dice)
    if where == "*.snap":
        for file in sorted(member.glob("snap/*.snap"))[dice.choice([0, -1]) :]:
            remove(file, dice)
    return where, " and ".join(hows)
