"""Holds what Quorate serves and reports against the record of acknowledged writes."""

from pathlib import Path

from damage.contents import Contents, Pair
from damage.harm import entries, last_log
from damage.histories import Base, beginning
from damage.readers import Report
from harness.checks import require


def silent_tails(base: Base, member: Path) -> list[Contents]:
    """The earlier states that the log may pass for, because its last entries have turned into the
    zeros that were there before, and no whole one follows."""
    sound = last_log(base.member)
    file = member / "wal" / sound.name
    if not file.exists() or file.stat().st_size != sound.stat().st_size:
        return []
    before, now = beginning(sound), beginning(file)
    if any(new and new != old for old, new in zip(before.rstrip(b"\0"), now, strict=False)):
        return []
    last = max((index for index, at in entries(before) if before[at] == now[at]), default=0)
    first = max((index for index in base.record if index <= last), default=0)
    return [state for index, state in base.record.items() if index >= first]


def differing(found: dict[bytes, Pair], owed: dict[bytes, Pair]) -> set[bytes]:
    """In value or lease."""
    one, other = ({(name, *it[:2]) for name, it in keys.items()} for keys in (found, owed))
    return {name for name, *_ in one ^ other}


def uncovered(base: Base, owed: Contents, found: Contents, report: Report) -> list[object]:
    """The differences that the report does not own up to."""
    if not report["losses"]:
        names = sorted({name for name, _ in found.keys.items() ^ owed.keys.items()})
        return [*(it for it in owed._fields if getattr(found, it) != getattr(owed, it)), *names]
    scopes = {it["scope"] for it in report["losses"]}
    spans = [
        range(it["first_revision"], (it["last_revision"] or 1 << 62) + 1)
        for it in report["losses"]
        if it["scope"] == "keys"
    ]
    left = list[object]()
    for name in sorted(differing(found.keys, owed.keys)):
        # Its last change is lost, or the salvage has made one that etcd had not.
        revision = owed.keys[name].modified if name in owed.keys else base.deleted_at.get(name, 0)
        served = found.keys[name].modified if name in found.keys else 0
        if not any(revision in span or served in span for span in spans):
            left.append(name)
    left += [
        it for it in {"leases", "accounts"} - scopes if getattr(found, it) != getattr(owed, it)
    ]
    is_lifted = owed.accounts["login"] and not found.accounts["login"]
    if is_lifted and not any("requires none" in it["text"] for it in report["losses"]):
        left.append("the login")
    return left


def judge(
    base: Base,
    tails: list[Contents],
    report: Report,
    found: Contents | None,
    of_etcd: dict[bytes, Pair] | None,
) -> list[str]:
    """The columns of the table that this directory counts for."""
    owed, columns = base.owed, ["directories", report["verdict"]]
    if found and (left := uncovered(base, owed, found, report)):
        is_tail = any(not uncovered(base, it, found, report) for it in tails)
        require(is_tail, f"{report['verdict']}, but silent about {left[:8]}")
        columns.append("lost a tail that left no sign")
    lost = differing(found.keys if found else {}, owed.keys)
    if report["verdict"] == "salvageable" and not lost:
        columns.append("salvaged with every key")
    if of_etcd is None:
        return [*columns, "etcd cannot open", f"etcd cannot open, {report['verdict']} here"]
    lost_by_etcd = differing(of_etcd, owed.keys)
    worse = sorted((lost - lost_by_etcd) & owed.keys.keys())
    require(not worse, f"etcd recovers {worse[:8]}, and Quorate does not")
    return [*columns, *(["etcd serves wrong keys"] if lost_by_etcd else [])]
