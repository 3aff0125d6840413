"""The wall clock is set forward and back under a group, which is also restarted and elects other
leaders. Each undo and restore to a time that was noted must then give the key of that time."""

import json
import random
import time
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from advised import BEFORE, Advised, ctl, read
from harness.backups import One, Three, until_backed_up
from harness.clock import Clock
from harness.command_line import Typed
from harness.omission import LeftOut
from harness.paths import ROOT
from harness.processes import Processes
from harness.waiting import wait_for
from test_old_members import Mixed

pytestmark = pytest.mark.usefixtures("private_network")

KEY, HOUR, DAY = "app/key", 3_600, 86_400
STEPS = [1, 3, 10, 40, 3 * HOUR, 30 * DAY, 365 * DAY]
# For so long after a step, a process may still see the time before it.
CACHED = 2.2


@dataclass
class Note:
    time: float
    value: str

    def __str__(self) -> str:
        return datetime.fromtimestamp(self.time, UTC).isoformat(timespec="milliseconds")


class Watch:
    """The clock of a group and of its operator, and all that it has shown."""

    def __init__(self, group: One | Three, work: Path) -> None:
        self.group, self.clock = group, Clock(work / "clock")
        self.backups = str(work / "continuous")
        group.variables |= self.clock.variables | {"QUORATE_BACKUP__TO": self.backups}
        self.offset, self.since = 0, time.time()
        self.shown = list[tuple[float, float]]()
        self.notes = list[Note]()

    def step(self, seconds: int) -> None:
        print(f"the clock steps by {seconds} s")
        began = time.time()
        self.clock.shift(seconds=self.offset + seconds)
        time.sleep(CACHED if self.group.members else 0)
        self.shown.append((self.since, time.time() + self.offset))
        self.offset += seconds
        self.since = began + self.offset

    def note(self) -> Note:
        """As a person would, a moment after one write and before the next."""
        value = f"value {len(self.notes)}"
        ctl(self.group.endpoints, "put", KEY, value)
        time.sleep(0.1)
        self.notes.append(Note(time.time() + self.offset, value))
        time.sleep(0.1)
        ctl(self.group.endpoints, "put", KEY, f"after {value}")
        return self.notes[-1]

    def has_shown_twice(self, note: Note) -> bool:
        spans = [*self.shown, (self.since, time.time() + self.offset)]
        return sum(first <= note.time <= last for first, last in spans) > 1

    def is_answered(self, typed: Typed, note: Note) -> bool:
        if typed.process.exited(120) == 0:
            return True
        typed.fails("has shown that time twice")
        typed.expect(self.has_shown_twice(note), "the clock has shown this time only once")
        return False

    def undo(self, note: Note, *flags: str) -> bool:
        ctl(self.group.endpoints, "put", KEY, "a mistake")
        back = ["--to", str(note), "--prefix", "app/", "--overwrite", "--yes", *flags]
        is_answered = self.is_answered(Typed(self.group, "undo", *back), note)
        assert read(self.group.endpoints, KEY) == (note.value if is_answered else "a mistake")
        return is_answered

    def restore(self, note: Note) -> bool:
        self.group.wipe()
        is_answered = self.is_answered(self.group.restoring(self.backups, "--at", str(note)), note)
        if is_answered:
            self.group.start()
            assert read(self.group.endpoints, KEY) == note.value
        return is_answered

    def begin(self) -> None:
        """The backup begins with the first write, and reaches back no further than that."""
        self.group.start()
        ctl(self.group.endpoints, "put", BEFORE, "kept")
        self.until_backed_up()

    def until_backed_up(self) -> None:
        until_backed_up(lambda: self.group.ask("status", "-o", "json").stdout or "{}")


def happen(watch: Watch, dice: random.Random) -> None:
    group, seconds = watch.group, dice.choice(STEPS) * dice.choice([-1, 1])
    what = dice.choice(["step", "step", "step and election", "restart", "step while down"])
    print(what)
    if what in ("step", "step and election"):
        watch.step(seconds)
    if what == "step and election":
        group.kill_leader()
    elif what != "step":
        group.stop()
    if what == "step while down":
        watch.step(seconds)
    if len(group.members) < len(group.numbers):
        group.start()
        for member in group.numbers:
            group.caught_up(member)


@pytest.mark.parametrize("seed", range(30))
@pytest.mark.parametrize("kind", [One, Three])
def test_a_drawn_history(
    kind: type[One | Three], seed: int, processes: Processes, work: Path
) -> None:
    watch, dice = Watch(kind(processes, work / "group"), work), random.Random(seed)
    watch.begin()
    for _ in range(4):
        watch.note()
        happen(watch, dice)
    watch.note()
    watch.until_backed_up()
    answered = [watch.undo(note) for note in watch.notes]
    answered += [watch.undo(note, "--backup", watch.backups) for note in watch.notes]
    answered.append(watch.restore(dice.choice(watch.notes)))
    print(f"{sum(answered)} of {len(answered)} were answered")


@pytest.mark.parametrize("seconds", [-40, -3 * HOUR, 400 * DAY])
def test_a_boot_with_a_wrong_clock(seconds: int, processes: Processes, work: Path) -> None:
    watch = Watch(group := One(processes, work / "group"), work)
    watch.step(seconds)
    watch.begin()
    watch.step(-seconds)
    note = watch.note()
    watch.until_backed_up()
    assert KEY in group.order("events", "--since", "20s")
    assert "the clock moved by" in group.order("events", "--notable")
    if seconds > 0:
        group.stop()
        group.start()
    assert watch.undo(note) and watch.restore(note)


def test_files_from_the_future_push_out_no_later_one(processes: Processes, work: Path) -> None:
    watch = Watch(group := One(processes, work / "group"), work)
    watch.begin()
    folder, saved = work / "files", list[Path]()
    folder.mkdir()
    for seconds in (365 * DAY, -365 * DAY):
        watch.step(seconds)
        for _ in range(3):
            note = watch.note()
            group.order("backup", "save", "--dir", str(folder), "--keep", "3")
            saved += set(folder.iterdir()) - set(saved)
            assert set(folder.iterdir()) == set(saved[-3:])
    group.wipe()
    group.restoring(saved[-1]).succeeds()
    group.start()
    assert read(group.endpoints, KEY) == f"after {note.value}"


def test_an_idle_group_writes_nothing(processes: Processes, work: Path) -> None:
    watch = Watch(group := Advised(processes, work / "group"), work)
    group.begin()
    watch.step(HOUR)
    wait_for("the step", 30, lambda: "ClockSet" in group.order("events", "-o", "json"))
    before = json.loads(group.order("status", "-o", "json"))["revision"]
    time.sleep(12)  # a follower asks for the time every ten seconds
    assert json.loads(group.order("status", "-o", "json"))["revision"] == before


def test_an_offset_of_the_last_release_is_ended(
    pytestconfig: pytest.Config, processes: Processes, work: Path
) -> None:
    if not (old := pytestconfig.getoption("old")):
        raise LeftOut("--old must name the program of a release")
    watch = Watch(group := Mixed(processes, work / "group", ROOT / old), work)
    watch.begin()
    before = watch.note()
    watch.until_backed_up()
    for seconds in (400 * DAY, -400 * DAY):
        group.stop()
        watch.step(seconds)
        group.start()
        ctl(group.endpoints, "put", KEY, f"after {seconds}")
    between = [watch.note() for _ in range(20)]
    group.stop()
    time.sleep(2)  # log time stands still meanwhile, so the offset shrinks
    group.start()
    for member in group.numbers:
        group.upgrade(member)
        group.caught_up(member)
        if member == 1:
            group.remedy("upgrade_unfinished", "still runs 0.4.0")
    group.follow(group.remedy("log_time_off", "ahead of"), "quorate member raise-level")
    group.is_mended("log_time_off")
    after = watch.note()
    watch.until_backed_up()
    assert watch.undo(after) and watch.undo(after, "--backup", watch.backups)
    # Nobody knows when the offset began, so an earlier time may be of either side of that.
    for note in (before, between[-2]):
        back = ["--to", str(note), "--prefix", "app/", "--overwrite", "--yes"]
        Typed(group, "undo", *back).fails("give a revision instead")
    assert watch.restore(after)
