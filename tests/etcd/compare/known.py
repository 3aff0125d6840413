"""The differences that are accepted. Each stands in docs/etcd.md with its reason."""

import re
from collections.abc import Iterator
from enum import StrEnum

from lab.groups import ROOT
from lab.keys import rpc
from lab.processes import Failed
from wire import Message

SORTED_BY = {1: "version", 2: "create_revision", 3: "mod_revision", 4: "value"}


class Known(StrEnum):
    NESTED_OPERATIONS = "nested operations"
    SIZE = "size of a request"
    NEGATIVE_START = "negative start"
    TIES = "ties in a sort"
    SORT_WITHOUT_ORDER = "sort without an order"
    UNDECODABLE = "undecodable message"


def check_manual() -> None:
    section = (ROOT / "docs/etcd.md").read_text().partition("\n## Known differences\n")[2]
    rows = re.findall(r"^\| ([^|]+) \|(?: [^|]+ \|){3}$", section.split("\n## ")[0], re.MULTILINE)
    if unmatched := set(rows[1:]) ^ set(map(str, Known)):
        raise Failed(f"known.py and the known differences in docs/etcd.md disagree: {unmatched}")


def steps(txn: Message) -> Iterator[Message]:
    """Of both branches, at any depth."""
    for step in (*txn.success, *txn.failure):
        yield step
        if step.HasField("request_txn"):
            yield from steps(step.request_txn)


def spell_out_order(method: str, asked: Message) -> int:
    """Without an order etcd cuts to the limit before it sorts. So it is asked for the ascending
    order that it means, and Quorate's answer must be that one."""
    ranges = [asked] if method == "Range" else []
    ranges += [step.request_range for step in steps(asked)] if method == "Txn" else []
    changed = [it for it in ranges if it.sort_target and it.limit > 0 and not it.sort_order]
    for it in changed:
        it.sort_order = rpc.RangeRequest.ASCEND
    return len(changed)


def order_ties(method: str, asked: Message, theirs: Message) -> int:
    """Puts the keys that etcd's sort counts as equal in the order of keys, as Quorate must."""
    if method == "Txn":
        taken = zip(
            asked.success if theirs.succeeded else asked.failure, theirs.responses, strict=True
        )
        return sum(
            order_ties("Range", step.request_range, answer.response_range)
            + order_ties("Txn", step.request_txn, answer.response_txn)
            for step, answer in taken
        )
    if method != "Range" or not asked.sort_target or asked.sort_order not in (0, 1, 2):
        return 0
    by = SORTED_BY[asked.sort_target]
    if by == "value" and asked.keys_only:
        return 0
    keys, values = [it.key for it in theirs.kvs], [getattr(it, by) for it in theirs.kvs]
    theirs.kvs.sort(key=lambda it: (values.index(getattr(it, by)), it.key))
    return int(keys != [it.key for it in theirs.kvs])
