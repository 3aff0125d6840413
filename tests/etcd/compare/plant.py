"""Faults that are put in on purpose, between Quorate and the comparison, which must find each."""

import copy
from contextlib import suppress
from pathlib import Path

from compare.pair import Diverged, fresh
from compare.report import Report
from compare.walk import Walk
from harness.etcd_client import rpc
from harness.processes import Processes
from wire import Message, Status


def error_text(message: Message) -> Message:
    return message._replace(text=f"{message.text}.") if isinstance(message, Status) else message


def revision_of_a_step(message: Message) -> Message:
    if isinstance(message, rpc.TxnResponse):
        for step in message.responses:
            if step.HasField("response_range"):
                step.response_range.header.revision = message.header.revision
    return message


def lost_event(message: Message) -> Message:
    if isinstance(message, rpc.WatchResponse) and message.events and message.events[-1].type:
        del message.events[-1]
    return message


def stored_value(message: Message) -> Message:
    if isinstance(message, rpc.PutRequest) and not message.ignore_value:
        message = copy.deepcopy(message)
        message.value = message.value.replace(b"\xff", b"\xfe")
    return message


# With a word of the difference that gives each away. The last one spoils the store.
FAULTS = {
    error_text: ", but here ",
    revision_of_a_step: "response_range.header.revision",
    lost_event: "events",
    stored_value: ".value",
}


def run(processes: Processes, data: Path) -> Report:
    total = Report("plant", planted={fault.__name__: None for fault in FAULTS})
    with fresh(processes, data, total) as pair:
        walk = Walk(pair, 0)
        for fault, word in FAULTS.items():
            pair.tamper, pair.report = fault, Report()
            kinds = list[str]()
            while not kinds and pair.report.calls < 2000:
                with suppress(Diverged):
                    walk.watched(60)
                kinds = [kind for kind in pair.report.differences if word in kind]
            total.planted[fault.__name__] = min(kinds, default=None)
    return total
