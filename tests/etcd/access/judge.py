"""What Quorate may answer, given the answers of both etcds."""

from collections import Counter
from enum import StrEnum

from access.calls import ENDED, Call, shown
from harness.checks import require
from harness.paths import ROOT
from wire import Message, Status

ALLOWED = "allowed what etcd denies"
DENIALS = (
    *("permission denied", "user name is empty", "invalid auth token"),
    *("authentication failed", "invalid auth management"),
)
# What they answer is each store's own.
OPAQUE = ("Status", "Hash", "HashKV", "MemberList", "Snapshot", "Authenticate", "MoveLeader")
WITH_REVISION = ("Range", "Put", "DeleteRange", "Txn")


class Known(StrEnum):
    """Rows of docs/etcd-users.md. In none does Quorate allow what etcd denies."""

    SECOND_GRANT = "granting a range again"
    REVOKED_WATCH = "a revoked permission"
    STREAM = "a stream without a valid token"
    EMPTY_RANGE = "a range that ends before it begins"
    CALLER_FIRST = "an invalid or empty request without a valid token"
    LOCKS = "a denied lock or election"
    CAMPAIGN = "a campaign without the right to read the queue"
    NO_PASSWORD = "a login as a user without a password"
    ROOT_ROLE = "`role get root`"


def check_manual() -> None:
    page = (ROOT / "docs/etcd-users.md").read_text()
    missing = [str(it) for it in Known if f"\n| {it} |" not in page]
    require(not missing, f"docs/etcd-users.md lacks the known differences {missing}")


def denial(answer: Message) -> str | None:
    if isinstance(answer, Status):
        # That is all that etcd tells an observer who may not read.
        if answer == ENDED:
            return ENDED.text
        text = answer.text
    else:
        text = getattr(answer, "cancel_reason", "")
    return next((it for it in DENIALS if it in text), None)


def is_refusal(answer: Message) -> bool:
    return isinstance(answer, Status) or getattr(answer, "canceled", False)


def comparable(asked: Call, answer: Message) -> Message:
    if isinstance(answer, Status):
        # No member has the id that is asked for, but only a leader says so.
        is_past_the_check = asked.name == "MoveLeader" and answer.code == "FAILED_PRECONDITION"
        return asked.answer() if is_past_the_check else answer
    if asked.name in OPAQUE:
        return asked.answer()
    if asked.name == "RangeStream":
        answer = answer.range_response
    revision = answer.header.revision
    answer.ClearField("header")
    if asked.name in WITH_REVISION:
        answer.header.revision = revision
    elif asked.name == "LeaseLeases":
        answer.leases.sort(key=lambda it: it.ID)
    elif asked.name == "LeaseTimeToLive":
        answer.keys.sort()
        answer.TTL = min(answer.TTL, 1)
    return answer


def brief(answer: Message) -> str:
    return shown(answer) if is_refusal(answer) else "an answer"


class Judge:
    def __init__(self) -> None:
        self.place = ""
        self.seen, self.known, self.differences = Counter[str](), Counter[str](), Counter[str]()
        self.examples = dict[str, str]()

    def differs(self, kind: str, example: str) -> None:
        self.differences[kind] += 1
        example = f"{self.place}: {example}"
        self.examples[kind] = min(self.examples.get(kind, example), example, key=len)

    def weigh(self, asked: Call, who: str, answers: list[Message]) -> str | None:
        """The kind of difference, if there is one."""
        old, new, ours = (comparable(asked, it) for it in answers)
        old = new if asked.name == "RangeStream" else old  # 3.5 lacks it
        denied = denial(old) or denial(new)
        self.seen[f"{asked.name} {'denied' if denied else 'allowed'}"] += 1
        self.seen[denied or "allowed"] += 1
        if denied and not is_refusal(ours):
            kind = f"{ALLOWED}: {asked.name}: {denied}"
        elif ours == old or (denied and ours == new):
            return None
        elif known := excuse(asked, who, old, new, ours):
            self.known[known] += 1
            return None
        else:
            kind = f"{asked.name}: {brief(ours)} instead of {brief(old)}"
        said = f"3.5: {shown(old)}\n  3.7: {shown(new)}\n  Quorate: {shown(ours)}"
        self.differs(kind, f"{who}: {asked}\n  {said}")
        return kind


def excuse(asked: Call, who: str, old: Message, new: Message, ours: Message) -> Known | None:
    cause, service = denial(ours), asked.method.containing_service.name
    is_nameless = cause == "user name is empty" and who == "anonymous"
    is_unknown = is_nameless or (cause == "invalid auth token" and who.endswith("(outdated)"))
    is_invalid = isinstance(old, Status) and old.code == "INVALID_ARGUMENT" and not denial(old)
    is_empty = asked.name == "Txn" and "key" not in asked.json()
    is_same_cause = cause and cause == denial(old)
    fits = {
        Known.STREAM: asked.name == "Watch" and is_unknown and is_same_cause,
        Known.CALLER_FIRST: is_unknown and (is_invalid or is_empty),
        Known.LOCKS: service in ("Lock", "Election")
        and (is_same_cause or (cause and old == ENDED)),
        Known.NO_PASSWORD: is_same_cause and "no password user" in shown(old),
        Known.ROOT_ROLE: asked.name == "RoleGet" and asked.request.role == "root" and ours == new,
        # What etcd says to one depends on the shape of its tree of permissions.
        Known.EMPTY_RANGE: cause == "permission denied"
        and who != "root"
        and not (denial(old) and denial(new))
        and has_empty_range(asked.request),
    }
    return next((known for known, holds in fits.items() if holds), None)


def has_empty_range(request: Message) -> bool:
    if b"\0" < getattr(request, "range_end", b"") <= getattr(request, "key", b""):
        return True
    parts = [(field, value) for field, value in request.ListFields() if field.message_type]
    inner = (it for field, value in parts for it in (value if field.is_repeated else [value]))
    return any(map(has_empty_range, inner))
