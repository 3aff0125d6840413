"""What a stream shows only after a minute, or after very many messages."""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from harness.checks import Failed
from harness.groups import Group
from harness.processes import Processes
from stores import leader, memory_mib, on_each, reset_peaks
from wire import Connection, Refused, Stream, path, prefix, request

RENEWALS = 4_000_000
# To remember them takes 60 MiB or more.
GROWTH_MIB = 30
STALL_S = 60


def renewal_head(connection: Connection) -> str:
    """A renewal that succeeds never names a revision at which its lease is gone."""
    races = 0
    with closing(Stream(connection, "LeaseKeepAlive")) as stream:
        for _ in range(300):
            lease = connection.call("LeaseGrant", TTL=60).ID
            connection.call("Put", key=b"leased", lease=lease)
            for _ in range(30):
                stream.send(ID=lease)
            gone = connection.call("LeaseRevoke", ID=lease).header.revision
            answers = [stream.receive() for _ in range(30)]
            races += len({it.TTL for it in answers}) == 2
            if any(it.TTL > 0 and it.header.revision >= gone for it in answers):
                raise Failed(f"renewed at revision {gone}, which revoked it")
    if not races:
        raise Failed("no revocation fell between two renewals")
    return f"{races} races"


def renewal_memory(group: Group, endpoint: str) -> str:
    """By curl, since Python's gRPC would take minutes."""

    def renew(count: int) -> None:
        ids = (request("LeaseKeepAlive", ID=it + 1).SerializeToString() for it in range(count))
        body = b"".join(len(it).to_bytes(5) + it for it in ids)
        curl = ["curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "--data-binary", "@-"]
        curl += ["-H", "content-type: application/grpc", f"{endpoint}{path('LeaseKeepAlive')}"]
        answers = subprocess.run(curl, input=body, capture_output=True, check=True).stdout
        if body[-3:] not in answers[-8:]:
            raise Failed("the last renewal was not answered")

    renew(RENEWALS // 20)
    reset_peaks(group)
    before = memory_mib(group)
    renew(RENEWALS)
    growth = max(peak - it for peak, it in zip(memory_mib(group, "VmHWM"), before, strict=True))
    if growth > GROWTH_MIB:
        raise Failed(f"a member grew by {growth} MiB")
    return f"{growth} MiB for {RENEWALS} leases that do not exist"


def periodic_progress(connection: Connection) -> str:
    """Of three watches, the one in the middle begins in the future, and hears nothing."""
    with closing(Stream(connection, "Watch")) as stream:
        for start in (0, 1 << 40, 0):
            watch = {"key": b"idle", "start_revision": start, "progress_notify": True}
            stream.send(create_request=watch)
            stream.receive()
        if (told := sorted(stream.receive().watch_id for _ in range(2))) != [0, 2]:
            raise Failed(f"progress for the watches {told}")
    return "none before the start"


def stalled_read(endpoint: str) -> str:
    with closing(Connection(endpoint, 30, ("grpc.http2.bdp_probe", 0))) as connection:
        for number in range(30):
            connection.call("Put", key=b"large/%d" % number, value=bytes(1 << 20))
        stream = Stream(connection, "RangeStream", reading=False)
        stream.send(**prefix(b"large/"))
        stream.half_close()
        time.sleep(STALL_S + 10)
        stream.read()
        try:
            while True:
                stream.receive()
        except Refused as refused:
            if refused.status.code in ("OK", "UNIMPLEMENTED"):
                raise
            return refused.status.text


def cases(group: Group) -> dict[str, str]:
    endpoint = group.endpoint(leader(group) % 3 + 1)
    with closing(Connection(endpoint, 90)) as connection, ThreadPoolExecutor() as pool:
        running = {"periodic_progress": pool.submit(periodic_progress, connection)}
        running["renewal_memory"] = pool.submit(renewal_memory, group, endpoint)
        running["renewal_memory"].exception()
        running["stalled_read"] = pool.submit(stalled_read, endpoint)
        running["renewal_head"] = pool.submit(renewal_head, connection)
    if faults := [f"{name}: {it.exception()}" for name, it in running.items() if it.exception()]:
        raise Failed("; ".join(faults))
    return {name: it.result() for name, it in running.items()}


def test_renewals_progress_and_a_stalled_read(
    processes: Processes, work: Path, found: dict[str, object]
) -> None:
    found |= on_each("quorate", processes, work, cases)
