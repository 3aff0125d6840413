"""Each finding about the keys is caused, and the command in its remedy is run as it is printed.
Then the finding must be gone, and every member must serve etcdctl, which also plays Milvus."""

import contextlib
import json
import signal
from http.client import HTTPConnection
from pathlib import Path

import pytest

from advised import BEFORE, PATIENCE, Advised, ctl, read, refusal
from harness.command_line import Typed
from harness.etcd_server import Source
from harness.groups import MEMBERS
from harness.paths import ETCDCTL
from harness.processes import Processes
from harness.remedies import finished, printed
from harness.waiting import wait_for

ID = "by-dev/meta/session/id"
BOOKS = "by-dev/meta/root-coord/database/collection-info/1/7"
SEGMENTS = "by-dev/meta/datacoord-meta/s/7/1/"
QUERY_COORDINATOR = "by-dev/meta/session/querycoord"
PAUSE = "by-dev/config/dataCoord.enableGarbageCollection"
# As every process of Milvus begins: it creates the counter of server ids, and counts it up.
CREATE_ID = f'version("{ID}") = "0"\n\nput {ID} 1\n\n\n'
TAKE_ID = f'value("{ID}") = "1"\n\nput {ID} 2\n\n\n'
STOP_ETCD = "stop etcd now"
MIB = "x" * (1 << 20)


@pytest.fixture
def group(private_network: None, processes: Processes, work: Path) -> Advised:
    return Advised(processes, work / "group")


@pytest.fixture
def etcd(private_network: None, processes: Processes, work: Path) -> Source:
    etcd = Source(processes, work / "etcd")
    etcd.programs = ETCDCTL.parent
    etcd.start()
    ctl(etcd.endpoints, "put", BEFORE, "kept")
    ctl(etcd.endpoints, "put", ID, "1")
    return etcd


def start_milvus(group: Advised) -> None:
    ctl(group.endpoints, "txn", given=CREATE_ID)
    assert ctl(group.endpoints, "txn", given=TAKE_ID).startswith("SUCCESS")


def lose_segments(group: Advised) -> None:
    """Those of a collection that lives, and they were flushed."""
    group.begin()
    group.order("milvus", "new")
    ctl(group.endpoints, "txn", given=CREATE_ID)
    ctl(group.endpoints, "put", BOOKS, "\x12\x07\x0a\x05books")
    ctl(group.endpoints, "put", f"{SEGMENTS}1", "\x28\x09\x30\x04")
    ctl(group.endpoints, "del", "--prefix", SEGMENTS)
    assert "holds this start" in refusal(group, "txn", given=TAKE_ID)


@pytest.mark.parametrize(
    ("says", "call", "given"),
    [
        ("a write of large has", ("put", "large"), "x" * 1_700_000),
        ("200 operations", ("txn",), "\n" + "".join(f"put {n} 1\n" for n in range(200)) + "\n\n"),
    ],
    ids=["write", "operations"],
)
def test_a_limit_that_keeps_hitting_is_raised(
    group: Advised, says: str, call: tuple[str, ...], given: str
) -> None:
    """Another member is asked than the one that refuses."""
    group.begin()
    refusal(group, *call, given=given)
    assert not group.reports("calls_refused")
    group.numbers, refused = (2,), 1

    def is_reported() -> bool:
        nonlocal refused
        refusal(group, *call, given=given)
        refused += 1
        return any(it["reason"] == "calls_refused" for it in group.findings(1) or [])

    wait_for("a finding", PATIENCE, is_reported)
    group.numbers = MEMBERS
    counts = [group.metric(it, "quorate_refused_calls_total") for it in MEMBERS]
    assert sum(counts) == refused
    group.follow(group.remedy("calls_refused", says), "quorate settings set")
    group.is_mended("calls_refused")
    ctl(group.endpoints, *call, given=given)


def test_a_key_that_grows_gets_room(group: Advised) -> None:
    group.begin()
    for key in ("steady", "steady", "growing"):
        ctl(group.endpoints, "put", key, given="x" * 1_400_000)
    assert not group.reports("key_near_limit")
    ctl(group.endpoints, "put", "growing", given="x" * 1_500_000)
    group.follow(group.remedy("key_near_limit", "growing has grown"), "quorate settings set")
    ctl(group.endpoints, "put", "growing", given="x" * 1_700_000)
    group.is_mended("key_near_limit")


@pytest.mark.parametrize(("reason", "mib"), [("quota_low", 13), ("quota_full", 15)])
def test_the_quota_is_raised(group: Advised, reason: str, mib: int) -> None:
    group.begin()
    group.order("settings", "set", "etcd_quota_bytes=16MiB")
    for number in range(mib):
        ctl(group.endpoints, "put", f"large/{number}", given=MIB)
    remedy = group.remedy(reason)
    if reason == "quota_full":
        assert "database space exceeded" in refusal(group, "put", "large/15", given=MIB)
    group.follow(remedy, "quorate settings set")
    for number in range(mib, 17):
        ctl(group.endpoints, "put", f"large/{number}", given=MIB)
    group.is_mended(reason)


def test_alarm_raised_by_a_freeze(group: Advised) -> None:
    group.begin()
    group.order("etcd", "freeze")
    assert "corrupt" in refusal(group, "put", "after", "refused")
    group.follow(group.remedy("alarm_raised"), "quorate etcd unfreeze")
    group.is_mended("alarm_raised")


@pytest.mark.parametrize(("alarm", "says"), [("NOSPACE", "exceeded"), ("CORRUPT", "corrupt")])
def test_alarm_raised_by_a_client(group: Advised, alarm: str, says: str) -> None:
    group.begin()
    # etcdctl cannot raise one.
    with contextlib.closing(HTTPConnection(group.endpoint(1), timeout=PATIENCE)) as gateway:
        asked = json.dumps({"action": "ACTIVATE", "alarm": alarm})
        gateway.request("POST", "/v3/maintenance/alarm", asked)
        assert gateway.getresponse().status == 200
    assert says in refusal(group, "put", "after", "refused")
    remedy = group.remedy("alarm_raised")
    assert alarm in group.follow(remedy, "quorate events")
    group.follow(remedy, "etcdctl alarm disarm")
    group.is_mended("alarm_raised")


def interrupt_a_move(group: Advised, etcd: Source, reason: str) -> str:
    group.start()
    Typed(group, "etcd", "import", "--from", etcd.endpoints).succeeds()
    if reason == "switching":
        switch = Typed(group, "etcd", "switch", "--from", etcd.endpoints, "--yes")
        switch.says(STOP_ETCD)
        switch.process.kill()
        assert "corrupt" in refusal(etcd, "put", "after", "refused")
    refusal(group, "get", BEFORE)
    return group.remedy(reason)


@pytest.mark.parametrize("reason", ["importing", "switching"])
def test_a_move_is_finished(group: Advised, etcd: Source, reason: str) -> None:
    remedy = interrupt_a_move(group, etcd, reason)
    switch = group.terminal().start(
        printed(remedy, "quorate etcd switch", ADDRESSES=etcd.endpoints)
    )
    wait_for(STOP_ETCD, PATIENCE, lambda: STOP_ETCD in switch.tail() or not switch.running())
    etcd.end(signal.SIGKILL)
    finished(switch)
    group.is_mended(reason)
    start_milvus(group)


@pytest.mark.parametrize("reason", ["importing", "switching"])
def test_a_move_is_given_up(group: Advised, etcd: Source, reason: str) -> None:
    remedy = interrupt_a_move(group, etcd, reason)
    group.follow(remedy, "quorate etcd import --abort", ADDRESSES=etcd.endpoints)
    # The clients stay with etcd.
    ctl(etcd.endpoints, "put", "after", "served")
    assert read(etcd.endpoints, BEFORE) == "kept"
    group.is_mended(reason, before="")


def test_milvus_needs_consent_and_is_new(group: Advised) -> None:
    group.begin()
    assert "has no metadata" in refusal(group, "txn", given=CREATE_ID)
    # Beside the keys of other clients, only the member that has refused it knows of a Milvus.
    at = next(it for it in group.numbers if "milvus_needs_consent" in str(group.findings(it)))
    group.follow(group.remedy("milvus_needs_consent", at=at), "quorate milvus new")
    group.is_mended("milvus_needs_consent")
    start_milvus(group)


def test_milvus_needs_consent_and_has_an_etcd(group: Advised, etcd: Source) -> None:
    group.start()
    assert "has no metadata" in refusal(group, "txn", given=CREATE_ID)
    remedy = group.remedy("milvus_needs_consent")
    group.follow(remedy, "quorate etcd import", ADDRESSES=etcd.endpoints)
    group.is_mended("milvus_needs_consent")
    start_milvus(group)


def test_milvus_began_empty(group: Advised) -> None:
    group.settings["QUORATE_MILVUS__REQUIRE_CONSENT"] = "false"
    group.begin()
    start_milvus(group)
    group.follow(group.remedy("milvus_began_empty"), "quorate milvus new")
    group.is_mended("milvus_began_empty")


def test_milvus_segments_lost_on_purpose(group: Advised) -> None:
    lose_segments(group)
    group.follow(group.remedy("milvus_segments_lost"), "quorate milvus accept-loss")
    group.is_mended("milvus_segments_lost")
    ctl(group.endpoints, "get", "--prefix", "by-dev/config")
    start_milvus(group)


def test_milvus_cleanup_off(group: Advised) -> None:
    lose_segments(group)
    group.follow(group.remedy("milvus_segments_lost"), "quorate undo")
    remedy = group.remedy("milvus_cleanup_off")
    assert "has not read that setting" in refusal(group, "txn", given=TAKE_ID)
    group.follow(remedy, "quorate milvus allow-cleanup")
    start_milvus(group)
    assert read(group.endpoints, PAUSE) == ""
    group.is_mended("milvus_cleanup_off")


def test_milvus_setting_ignored(group: Advised) -> None:
    group.coordinator = True
    group.begin()
    ctl(group.endpoints, "put", "by-dev/config/queryCoord.loadTimeoutSeconds", "90")
    group.follow(group.remedy("milvus_setting_ignored"), "quorate settings set", VALUE=90_000)
    group.is_mended("milvus_setting_ignored")
