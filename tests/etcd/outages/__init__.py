"""Faults that last, under which a connected majority must go on writing."""

ROWS = (
    "delay-120",
    "delay-250",
    "minority-5",
    "minority-4",
    "hung-disk",
    "thin-link",
    "thin-link-snapshot",
    "slow-disks",
    "steady-slow-disks",
    "small-packets",
)
