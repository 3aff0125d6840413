"""The connection that the leader holds to a process must not delay its orderly shutdown."""

import re
import signal
import time
from pathlib import Path

from harness.checks import require
from harness.groups import Quorate
from harness.processes import Processes
from lab.alive.fleet import ONE_OF_EACH, Fleet
from lab.alive.revoking import RevokingAll

# Seconds. A server that waits for the held connection waits until that is replaced, or longer.
REPLACED_EVERY, SLACK = 10, 2
# What a gRPC server says of a client that never speaks, or speaks wrongly.
COMPLAINT = re.compile(r".*(http2Server|ServerTransport|Server\.Serve|client preface|greeting).*")


def shut_down(group: Quorate, names: list[str]) -> dict[str, float]:
    group.start()
    fleet, took = Fleet(group, group.data.parent, names), dict[str, float]()
    fleet.start()
    if isinstance(group, RevokingAll):
        time.sleep(REPLACED_EVERY + 1)
        group.await_connections({it.port for name in names for it in fleet.sessions(name)})
    for name in reversed(names[1:] or names):
        process, begin = fleet.milvus.running[name], time.monotonic()
        process.signal(signal.SIGTERM)
        process.exited(150)
        took[name] = round(time.monotonic() - begin, 1)
        complaint = COMPLAINT.search(process.log.read_text(errors="replace"))
        require(not complaint, f"{name} logged {complaint and complaint.group()}")
    return took


def run(data: Path, found: dict[str, object]) -> None:
    plain, held = dict[str, float](), dict[str, float]()
    found |= {"seconds from SIGTERM to exit": plain, "with a held connection": held}
    for kind, took in ((Quorate, plain), (RevokingAll, held)):
        # Coordinators are stopped alone: they would finish retrying the nodes that have just gone.
        for names in (ONE_OF_EACH, ["coordinators-1"], ["standalone-1"]):
            folder = data / f"{kind.__name__.lower()}-{names[-1]}"
            with Processes(folder / "logs") as processes:
                took.update(shut_down(kind(processes, folder / "group", False), names))
    slowed = [name for name in held if held[name] > plain[name] + SLACK]
    require(not slowed, f"the shutdown of {slowed} was delayed")
