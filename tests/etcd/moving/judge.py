"""Compares two running stores through etcd's API alone."""

from contextlib import closing
from itertools import zip_longest

from harness.checks import Failed, require
from wire import Connection, Fields, Message

EVERYTHING: Fields = {"key": b"\0", "range_end": b"\0"}
PAGE = 25_000  # large, because etcd counts all remaining keys for each page


def leases(store: Connection) -> set[tuple[int, int, frozenset[bytes]]]:
    listed = store.call("LeaseLeases").leases
    answers = (store.call("LeaseTimeToLive", ID=it.ID, keys=True) for it in listed)
    return {(it.ID, it.grantedTTL, frozenset(it.keys)) for it in answers}


def brief(record: Message) -> str:
    if record is None:
        return "nothing"
    numbers = (record.create_revision, record.mod_revision, record.version, record.lease)
    return f"{record.key!r} = {record.value[:16]!r} {numbers}"


def same_keys(etcd: Connection, ours: Connection, span: Fields) -> int:
    """Key, value, both revisions, version and lease; how many keys there are."""
    count = 0
    while True:
        wanted, found = (it.call("Range", limit=PAGE, **span) for it in (etcd, ours))
        for page in (wanted, found):
            page.ClearField("header")
        if wanted.SerializeToString() != found.SerializeToString():
            for theirs, own in zip_longest(wanted.kvs, found.kvs):
                if theirs != own:
                    raise Failed(f"etcd has {brief(theirs)}, Quorate {brief(own)}")
            raise Failed(f"etcd counts {wanted.count} keys, Quorate {found.count}")
        count += len(wanted.kvs)
        if not wanted.more:
            return count
        span = span | {"key": wanted.kvs[-1].key + b"\0"}


def same(etcd_at: str, ours_at: str, ahead: range = range(1)) -> dict[str, int]:
    """All keys and leases. Quorate's revision may be `ahead` of etcd's by so much."""
    with closing(Connection(etcd_at, 120)) as etcd, closing(Connection(ours_at, 120)) as ours:
        keys = same_keys(etcd, ours, EVERYTHING)
        theirs, own = etcd.revision(), ours.revision()
        require(own - theirs in ahead, f"etcd is at revision {theirs}, Quorate at {own}")
        wanted = leases(etcd)
        different = sorted(it[:2] for it in wanted ^ leases(ours))
        require(not different, f"leases differ, as id and TTL: {different[:5]}")
        return {"keys": keys, "leases": len(wanted), "revision": own}
