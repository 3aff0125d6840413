"""Where etcd 3.7 departs from 3.5, which Quorate follows.

No error is excused by its text alone. The request is rid of exactly what 3.7 treats differently,
and etcd's answer to that must be Quorate's answer to the original.
"""

from compare.known import ORDERS, Known, ranges, steps
from harness.etcd_client import rpc
from wire import Connection, Message, Status

INVALID_SORT = Status("INVALID_ARGUMENT", "etcdserver: invalid sort option")
NO_KEY = Status("INVALID_ARGUMENT", "etcdserver: key not found")
NO_LEASE = Status("NOT_FOUND", "etcdserver: requested lease not found")
NO_REVISION = [
    Status("OUT_OF_RANGE", f"etcdserver: mvcc: required revision {why}")
    for why in ("has been compacted", "is a future revision")
]


def rephrase(
    etcd: Connection, method: str, asked: Message, theirs: Message, ours: Message
) -> Known | None:
    """Changes a request that etcd refused for a known difference, and says which that is."""
    if not isinstance(theirs, Status) or theirs == ours:
        return None
    changed = list[Message]()
    if theirs == INVALID_SORT:
        changed = [it for it in ranges(method, asked) if it.sort_order not in ORDERS]
        for it in changed:
            it.sort_order = it.sort_target = 0
        return Known.UNKNOWN_ORDER if changed else None
    if method == "Txn" and theirs in NO_REVISION and ours in (NO_KEY, NO_LEASE):
        changed = [it for it in ranges(method, asked) if it.revision]
        for it in changed:
            it.revision = 0
    elif method == "Txn" and (theirs, ours) == (NO_LEASE, NO_KEY):
        puts = (step.request_put for step in steps(asked) if step.request_put.ignore_value)
        changed = [it for it in puts if it.lease and not etcd.call("Range", key=it.key).count]
        for it in changed:
            it.lease = 0
    return Known.TWO_ERRORS if changed else None


def drop_leases(asked: Message, ours: Message) -> int:
    """Takes the leases out of the answer to a range that 3.7 reads from its index alone."""
    if not asked.keys_only or asked.sort_target == rpc.RangeRequest.VALUE:
        return 0
    leased = [it for it in ours.kvs if it.lease]
    for it in leased:
        it.lease = 0
    return int(bool(leased))
