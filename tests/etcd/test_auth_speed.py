"""The test `auth-speed`: `quorate bench` as a user of one prefix, and anonymously, in turns.

One group serves both, so that they have the same leader and the same files.
"""

import argparse
import json
from pathlib import Path
from statistics import median

import pytest

from access.calls import Port, call, tenant
from harness.checks import require
from harness.groups import Quorate
from harness.processes import Processes
from harness.speed import IS_JUDGED
from stores import note
from wire import prefix

PASSWORD, CLIENTS, KEPT = "open-sesame-now", (1, 64), 0.9


def rate(group: Quorate, clients: int, *flags: str) -> float:
    load = ["--kind=puts", f"--clients={clients}", "--duration=2s", "--warm-up=300ms"]
    said = group.order("bench", f"--etcd-endpoints={group.endpoints}", "-o=json", *load, *flags)
    (measured,) = json.loads(said)["loads"]
    require(not measured["errors"], f"puts failed: {measured}")
    return float(measured["operations_per_second"])


@pytest.mark.defaults(rounds=9)
def test_puts_with_a_login_keep_their_rate(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    group, file = Quorate(processes, work / "quorate", False), work / "token"
    group.start()
    group.caught_up(1)
    port = Port(group.endpoint(1))
    ranges = [prefix(b"bench-"), *(prefix(b"%c/" % it) for it in b"abcdefghi")]
    for asked in (*tenant("root", PASSWORD), *tenant("tenant", PASSWORD, *ranges)):
        port.must(asked)

    def with_login(clients: int) -> float:
        port.must(call("AuthEnable"))
        root, user = (
            port.must(call("Authenticate", name=it, password=PASSWORD)).token
            for it in ("root", "tenant")
        )
        refused = port.ask(call("Put", key=b"other"), user)
        require("permission denied" in str(refused), "the user is not held to its ranges")
        file.write_text(user)
        measured = rate(group, clients, f"--token-file={file}")
        port.must(call("AuthDisable"), root)
        return measured

    medians = []
    for clients in CLIENTS:
        plain, limited = list[float](), list[float]()
        for turn in range(2 * options.rounds):
            # Each goes first in every other round.
            if turn % 4 in (0, 3):
                plain.append(rate(group, clients))
            else:
                limited.append(with_login(clients))
        ratios = [round(ours / base, 3) for ours, base in zip(limited, plain, strict=True)]
        note(f"{clients} clients: {ratios}")
        medians.append(median(ratios))
        found[f"{clients} clients"] = {
            "puts/s without a login": round(median(plain)),
            "puts/s with a login": round(median(limited)),
            "median ratio": medians[-1],
        }
    require(
        min(medians) >= KEPT or not IS_JUDGED, f"a login keeps less than {KEPT:.0%} of the rate"
    )
