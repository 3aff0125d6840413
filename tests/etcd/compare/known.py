"""The differences that are accepted. Each stands in docs/etcd.md with its reason."""

import re
from collections.abc import Iterator
from enum import StrEnum

from harness.checks import Failed
from harness.etcd_client import rpc
from harness.paths import ROOT
from reference import NEWEST, PACKAGED, VERSION
from wire import Message, Status

ORDERS = (0, 1, 2)
SORTED_BY = {1: "version", 2: "create_revision", 3: "mod_revision", 4: "value"}
# etcd 3.5.16 takes a watch from a negative revision, which later versions refuse.
HAS_NEGATIVE_STARTS = VERSION != PACKAGED


class Known(StrEnum):
    NESTED_OPERATIONS = "nested operations"
    SIZE = "size of a request"
    TIES = "ties in a sort"
    SORT_WITHOUT_ORDER = "sort without an order"
    UNDECODABLE = "undecodable message"
    NESTED_READS = "nested reads under CORRUPT"
    EARLY_PROGRESS = "early progress"
    LEASE_OF_KEYS = "lease under `keys_only`"
    TWO_ERRORS = "two errors in a transaction"
    UNKNOWN_ORDER = "unknown sort order"


ONLY_BESIDE = {
    Known.EARLY_PROGRESS: PACKAGED,
    Known.LEASE_OF_KEYS: NEWEST,
    Known.TWO_ERRORS: NEWEST,
    Known.UNKNOWN_ORDER: NEWEST,
}
EXPECTED = [name for name in Known if ONLY_BESIDE.get(name, VERSION) == VERSION]


def check_manual() -> None:
    section = (ROOT / "docs/etcd.md").read_text().partition("\n## Known differences\n")[2]
    rows = re.findall(r"^\| ([^|]+) \|(?: [^|]+ \|){3}$", section.split("\n## ")[0], re.MULTILINE)
    if unmatched := (set(rows) - {"difference"}) ^ set(map(str, Known)):
        raise Failed(f"known.py and the known differences in docs/etcd.md disagree: {unmatched}")


def steps(txn: Message) -> Iterator[Message]:
    """Of both branches, at any depth."""
    for step in (*txn.success, *txn.failure):
        yield step
        if step.HasField("request_txn"):
            yield from steps(step.request_txn)


def ranges(method: str, asked: Message) -> list[Message]:
    if method == "Txn":
        return [step.request_range for step in steps(asked) if step.HasField("request_range")]
    return [asked] if method == "Range" else []


def refuses_nested_reads(method: str, asked: Message, theirs: Message) -> bool:
    """etcd takes every nested transaction for a write."""
    if method != "Txn" or not isinstance(theirs, Status) or "corrupt cluster" not in theirs.text:
        return False
    kinds = {step.WhichOneof("request") for step in steps(asked)}
    return kinds - {"request_range"} == {"request_txn"}


def answered(method: str, asked: Message, answer: Message) -> Iterator[tuple[Message, Message]]:
    """The ranges that were read, each with its answer."""
    if isinstance(answer, Status):
        return
    if method == "Range":
        yield asked, answer
    elif method == "Txn":
        taken = asked.success if answer.succeeded else asked.failure
        for step, result in zip(taken, answer.responses, strict=False):
            yield from answered("Range", step.request_range, result.response_range)
            yield from answered("Txn", step.request_txn, result.response_txn)


def spell_out_order(method: str, asked: Message) -> int:
    """Without an order etcd cuts to the limit before it sorts. So it is asked for the ascending
    order that it means, and Quorate's answer must be that one."""
    limited = (it for it in ranges(method, asked) if it.limit > 0)
    changed = [it for it in limited if it.sort_target and not it.sort_order]
    for it in changed:
        it.sort_order = rpc.RangeRequest.ASCEND
    return len(changed)


def order_ties(asked: Message, theirs: Message) -> int:
    """Puts the keys that etcd's sort counts as equal in the order of keys, as Quorate must."""
    if not asked.sort_target or asked.sort_order not in ORDERS:
        return 0
    by = SORTED_BY[asked.sort_target]
    if by == "value" and asked.keys_only:
        return 0
    keys, values = [it.key for it in theirs.kvs], [getattr(it, by) for it in theirs.kvs]
    theirs.kvs.sort(key=lambda it: (values.index(getattr(it, by)), it.key))
    return int(keys != [it.key for it in theirs.kvs])
