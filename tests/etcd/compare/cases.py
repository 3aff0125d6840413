"""Fixed cases: limits and corners that random calls meet too seldom, or only at great cost."""

from contextlib import closing
from pathlib import Path

from compare.known import EXPECTED, HAS_NEGATIVE_STARTS, Known
from compare.pair import Pair, ask, fresh
from compare.report import Report
from compare.watches import EMPTY_RANGE, Watches
from harness.checks import Failed
from harness.processes import Processes
from wire import Message, Status, delete, get, nested, prefix, put

WRITE_BYTES = 3 << 19
NO_LEASE = 404


def provoked(answer: Message, text: str) -> None:
    if not (isinstance(answer, Status) and text in answer.text):
        raise Failed(f"the case did not provoke `{text}`")


def before_any_compaction(pair: Pair) -> None:
    pair.call("HashKV")
    for _ in range(2):
        for revision in (-1, -2):
            pair.call("Range", key=b"k", revision=revision)
            pair.call("Txn", success=[get(b"k", revision=revision)])
            pair.call("Txn", failure=[get(b"k", revision=revision)])
        pair.call("Compact", revision=-1)
        pair.call("Compact", revision=0)


def every_byte(pair: Pair) -> None:
    for half in (range(128), range(128, 256)):
        pair.call("Txn", success=[put(b"e%c" % it, bytes([it, 255 - it])) for it in half])
    pair.call("Put", key=b"e" + bytes(range(256)), value=bytes(range(256)))
    for target in range(5):
        pair.call("Range", **prefix(b"e"), sort_target=target, sort_order="DESCEND")
    pair.call("Range", **prefix(b"e"), sort_target="MOD", limit=1)
    pair.call("DeleteRange", **prefix(b"e"), prev_kv=True)


def put_inside_an_open_ended_delete(pair: Pair) -> None:
    with closing(Watches(pair)) as watches:
        watches.create(prefix(b"z") | {"prev_kv": True})
        steps = [delete(b"z", range_end=b"\0", prev_kv=True), put(b"z1", b"new", prev_kv=True)]
        first = pair.call("Put", key=b"z1", value=b"old").header.revision
        for success in (steps, steps[::-1], steps[::-1], steps):
            pair.call("Txn", success=success)
        for revision in range(first, pair.revision + 1):
            pair.call("Range", **prefix(b"z"), revision=revision)
        watches.create(prefix(b"z") | {"prev_kv": True, "start_revision": first})
        watches.settle()


def numbers_of_operations(pair: Pair) -> None:
    for step in (get(b"none"), delete(b"none")):
        full = pair.call("Txn", success=[step] * 128)
        provoked(pair.call("Txn", success=[step] * 129), "too many operations")
        pair.call("Txn", success=[nested(*[step] * 64)] * 32)
        deep = step
        for _ in range(20):
            deep = nested(deep)
        pair.call("Txn", success=[deep])
        expected = pair.call("Txn", success=[nested(), nested()])
        for inner in expected.responses:
            inner.response_txn.responses.extend(full.responses)
        wide = [nested(*[step] * 128)] * 2
        pair.taken(Known.NESTED_OPERATIONS, "too many operations", expected, "Txn", success=wide)
    for count in (128, 129):
        pair.call("Txn", compare=[{"key": b"none"}] * count)
    pair.call("Txn", success=[{}] * 200_000)
    pair.call("Txn", compare=[{}] * 200_000)


def headers_of_steps(pair: Pair) -> None:
    past = pair.call("Put", key=b"h").header.revision
    idle = [delete(b"none"), get(b"h"), get(b"h", revision=past), nested(get(b"h"))]
    pair.call("Txn", success=[*idle, put(b"h"), *idle])


def two_errors_at_once(pair: Pair) -> None:
    pair.call("Put", key=b"none", ignore_value=True, lease=NO_LEASE)
    pair.call("Put", value=b"v", ignore_value=True)
    pair.call("Put", value=b"v" * WRITE_BYTES)
    wrong = [
        {},
        get(b""),
        get(b"k", revision=-2),
        get(b"k", revision=1 << 40),
        put(b"k", lease=NO_LEASE),
        put(b"none", ignore_value=True, lease=NO_LEASE),
        put(b"k", b"v", ignore_value=True),
        put(b"k", lease=NO_LEASE, ignore_lease=True),
        nested(*[get(b"k")] * 129),
    ]
    for first in wrong:
        for second in wrong:
            provoked(pair.call("Txn", success=[first, second]), "etcdserver")


def odd_operands_and_enums(pair: Pair) -> None:
    pair.call("Txn", success=[put(b"o1", b"b"), put(b"o2", b"a")])
    for key in (b"o1", b"none"):
        for target in (0, 3, 7):
            for result in (0, 1, 3, 7):
                compare = {"key": key, "target": target, "result": result, "mod_revision": 1}
                pair.call("Txn", compare=[compare])
    pair.call("Range", **prefix(b"o"), sort_order=7, sort_target="VALUE")
    pair.call("Alarm", action="ACTIVATE", alarm="NONE")


def keys_without_values(pair: Pair) -> None:
    pair.call("Put", key=b"l", value=b"v", lease=pair.call("LeaseGrant", TTL=3600).ID)
    for target in ("KEY", "VALUE"):
        pair.call("Range", key=b"l", keys_only=True, sort_target=target)
        pair.call("Txn", success=[nested(get(b"l", keys_only=True, sort_target=target))])


def sizes(pair: Pair) -> None:
    nearly = b"s" * (WRITE_BYTES - 100)
    pair.call("Put", key=b"s", value=nearly)
    pair.call("Put", key=nearly)
    pair.call("DeleteRange", **prefix(b"s"), prev_kv=True)
    provoked(pair.call("Put", key=b"s", value=b"s" * WRITE_BYTES), "too large")
    provoked(pair.call("DeleteRange", key=b"s" * WRITE_BYTES), "too large")
    pair.call("Txn", success=[get(b"s" * 1_700_000)])
    for size in (2 << 20, 9 << 20):
        provoked(pair.call("Put", key=b"s", value=b"s" * size), "larger than max")
    nothing = pair.call("DeleteRange", key=b"s")
    pair.taken(Known.SIZE, "too large", nothing, "DeleteRange", key=b"s" * (WRITE_BYTES - 14))
    nothing = pair.call("Range", key=b"s")
    pair.taken(Known.SIZE, "larger than max", nothing, "Range", key=b"s" * (3 << 20))


def undecodable_messages(pair: Pair) -> None:
    for method in ("Range", "Put", "Txn", "LeaseGrant"):
        for body in (b"\xff", b"\x0a\x7fshort", b"\0\0"):
            theirs, ours = (ask(it, method, body) for it in (pair.etcd, pair.members[0]))
            provoked(theirs, "unmarshal")
            if isinstance(ours, Status) and ours.code == "INVALID_ARGUMENT":
                pair.report.known[Known.UNDECODABLE] += 1
            else:
                pair.report.same("undecodable", (method, body), theirs, ours)


def starts_and_ids_of_watches(pair: Pair) -> None:
    pair.call("Txn", success=[put(b"w1"), put(b"w2")])
    edge = pair.call("Txn", success=[put(b"w1", b"v"), delete(b"w2")]).header.revision
    pair.call("Compact", revision=edge, physical=True)
    with closing(Watches(pair)) as watches:
        for watch_id in (1, 1, 0, 0):
            watches.create({"key": b"w1", "watch_id": watch_id})
        for start in (edge - 1, edge, edge + 2):
            watches.create(prefix(b"w") | {"start_revision": start, "prev_kv": True})
        watches.create({"key": b"w", "range_end": b"w", "watch_id": 1})
        watches.send()
        for _ in range(2):
            pair.call("Put", key=b"w1")
            watches.cancel(1)
        watches.settle()


def negative_starts(pair: Pair) -> None:
    """The refusal comes before any other, uses up no id, and leaves the other watches alone."""
    with closing(Watches(pair)) as watches:
        watches.create({"key": b"n", "watch_id": 1})
        for start in (-1, -2, -100, -(2**63)):
            for span in ({"key": b"n"}, {"key": b""}, EMPTY_RANGE):
                for watch_id in (0, 1, 2):
                    watches.create({**span, "start_revision": start, "watch_id": watch_id})
        for watch_id in (2, 0):
            watches.create({"key": b"n", "watch_id": watch_id})
        pair.call("Put", key=b"n")
        watches.settle()


def no_progress_before_the_start(pair: Pair) -> None:
    for starts in ([], [1 << 40], [0, 1 << 40]):
        with closing(Watches(pair)) as watches:
            for start in starts:
                watches.create({"key": b"none", "start_revision": start})
            watches.send(progress_request={})
            watches.create({"key": b"p"})
            pair.call("Put", key=b"p")
            watches.until(lambda side: side.events)
            if starts and watches.theirs.progress and Known.EARLY_PROGRESS in EXPECTED:
                pair.report.known[Known.EARLY_PROGRESS] += 1
                watches.theirs.progress.clear()
            pair.report.same("early progress", starts, *(it.progress for it in watches.sides))


def fragments(pair: Pair) -> None:
    for number in range(3):
        pair.call("Put", key=b"f%d" % number, value=b"f" * 900_000)
    with closing(Watches(pair)) as watches:
        for fragment in (True, False):
            watches.create(prefix(b"f") | {"prev_kv": True, "fragment": fragment})
        pair.call("DeleteRange", **prefix(b"f"))
        watches.settle()
        if not watches.theirs.fragments:
            raise Failed("the case did not provoke fragments")


def half_closed_stream(pair: Pair) -> None:
    with closing(Watches(pair)) as watches:
        watches.create({"key": b"c"})
        for side in watches.sides:
            side.stream.half_close()
        for _ in range(10):
            pair.call("Put", key=b"c")
            watches.until(lambda side: side.events)
            watches.compare_events()


def alarms(pair: Pair) -> None:
    for alarm, text in (("NOSPACE", "space exceeded"), ("CORRUPT", "corrupt cluster")):
        lease = pair.call("LeaseGrant", TTL=3600).ID
        pair.call("Txn", success=[put(b"a1", lease=lease), put(b"a2")])
        reads = {"success": [nested(get(b"a1"))]}
        before = pair.call("Txn", **reads)
        pair.call("Alarm", action="ACTIVATE", memberID=1, alarm=alarm)
        pair.report.same(f"nested reads under {alarm}", reads, before, pair.call("Txn", **reads))
        provoked(pair.call("Put", key=b"a1"), text)
        for step in (put(b"a1"), delete(b"a1"), get(b"a1"), put(b"")):
            pair.call("Txn", failure=[step])
        for method in ("Range", "DeleteRange"):
            pair.call(method, key=b"a2")
        for method in ("LeaseGrant", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseRevoke"):
            pair.call(method, ID=lease)
        pair.call("Compact", revision=pair.revision)
        pair.call("Alarm", action="DEACTIVATE", memberID=1, alarm=alarm)


def expiry(pair: Pair) -> None:
    for ttl in (-1, 0, 1):
        pair.call("LeaseGrant", TTL=ttl)
    provoked(pair.call("LeaseGrant", TTL=9_000_000_001), "too large lease TTL")
    with closing(Watches(pair)) as watches:
        watches.create(prefix(b"x") | {"prev_kv": True, "filters": ["NOPUT"]})
        lease = pair.call("LeaseGrant", TTL=4).ID
        pair.call("Txn", success=[put(key, lease=lease) for key in (b"x2", b"x1")])
        provoked(pair.call("LeaseGrant", TTL=4, ID=lease), "already exists")
        watches.until(lambda side: side.events)
        watches.settle()
    for method in ("LeaseKeepAlive", "LeaseTimeToLive", "LeaseRevoke"):
        pair.call(method, ID=lease)


CASES = [
    *([negative_starts] if HAS_NEGATIVE_STARTS else []),
    before_any_compaction,
    every_byte,
    put_inside_an_open_ended_delete,
    numbers_of_operations,
    headers_of_steps,
    two_errors_at_once,
    odd_operands_and_enums,
    keys_without_values,
    sizes,
    undecodable_messages,
    starts_and_ids_of_watches,
    no_progress_before_the_start,
    fragments,
    half_closed_stream,
    alarms,
    expiry,
]


def run(processes: Processes, data: Path) -> Report:
    """They share their stores until one case leaves them unlike."""
    report, left = Report(), list(CASES)
    while left:
        with fresh(processes, data, report) as pair:
            while left:
                case = left.pop(0)
                report.place, report.calls = case.__name__, 0
                case(pair)
    # They must not make up for random calls that provoke too little.
    report.calls = 0
    report.provoked.clear()
    return report
