//! What `health` and `keys show` make of each dump, at the time at which it was taken.

use milvus_guard::reasons::Reason;
use milvus_guard::{Checkup, Milvus, decode};
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::keys::command::{KeysCommand, Operation, Put, PutLease, Transaction};
use state::keys::record::LeaseId;
use state::{Context, State, level};

use super::*;

const EXPECTED: [(&str, &[Reason]); 12] = [
    ("standalone-fresh", &[]),
    ("standalone-working", &[]),
    ("standalone-just-dropped", &[]),
    ("standalone-restored", &[]),
    ("standalone-old-backup-restored-drop-replayed", &[Reason::ChannelStuck]),
    ("standalone-idle-with-forgotten-channel", &[]),
    ("cluster-fresh", &[]),
    ("cluster-working", &[]),
    ("cluster-streamingnode-expired", &[]),
    ("cluster-after-revocations", &[]),
    ("undo-1-before-the-delete", &[]),
    ("undo-3-after-the-undo", &[Reason::ChannelSegmentStale, Reason::RoleMissing]),
];

fn checkup(dump: &Dump, later_ms: u64) -> Checkup {
    let nanos = u64::from_be_bytes(dump.0["by-dev/kv/gid/timestamp"].0[..].try_into().unwrap());
    let (mut state, now) = (State::new(0), Timestamp(nanos / 1_000_000));
    let grants =
        dump.leases().into_iter().map(|id| KeysCommand::Grant { lease: LeaseId(id), ttl_s: 15 });
    let puts = dump.in_order().into_iter().map(|it| {
        let lease = if it.lease == 0 { PutLease::None } else { PutLease::With(LeaseId(it.lease)) };
        let put = Put { key: it.key[..].into(), value: Some(it.value[..].into()), lease };
        KeysCommand::Transact(Transaction::only(Operation::Put(put)))
    });
    let first = [Command::SetLevel { level: level::KNOWN }];
    for command in first.into_iter().chain(grants.chain(puts).map(Command::Keys)) {
        let request = Request { actor: Default::default(), retry: None, command };
        state.apply(&Context { term: Term(1), now }, &request);
    }
    assert_eq!(state.keys().len(), dump.0.len());
    Milvus::find(&state, Timestamp(now.0 + later_ms), "").remove(0).checkup()
}

#[test]
fn only_a_milvus_that_is_unwell_has_findings() {
    let found = EXPECTED.map(|(name, _)| (name, checkup(&Dump::read(name), 0).problems));
    let concerns = found.each_ref().map(|it| Vec::from_iter(it.1.iter().map(|it| it.reason)));
    assert_eq!(concerns, EXPECTED.map(|it| it.1), "{found:#?}");
}

#[test]
fn a_collection_whose_drop_was_replayed_is_to_be_dropped_again() {
    let problems = checkup(&Dump::read("standalone-old-backup-restored-drop-replayed"), 0).problems;
    let remedy = &problems[0].remedy;
    assert!(remedy.contains("collection doomed") && remedy.contains("drop it again"), "{remedy}");
}

#[test]
fn a_channel_that_waits_for_reserved_segments_says_so() {
    // The keys after a restore, with the channels as they are while a node opens them.
    let (mut dump, opening) =
        (Dump::read("standalone-restored"), Dump::read("cluster-streamingnode-expired"));
    let stuck = |dump: &Dump| {
        let mut problems = checkup(dump, 83_000).problems.into_iter();
        problems.find(|it| it.reason == Reason::ChannelStuck).unwrap()
    };
    assert!(stuck(&opening).remedy.contains("check the message queue"));
    let channels = dump.0.iter_mut().filter(|it| it.0.contains("/pchannel/"));
    channels.for_each(|(_, (value, _))| value.extend(b"\x18\x02"));
    let problem = stuck(&dump);
    assert!(problem.text.contains("segments that a restore reserved"), "{problem:?}");
    assert!(problem.remedy.starts_with("wait"), "{problem:?}");
}

#[test]
fn the_keys_of_streaming_nodes_woodpecker_compactions_and_aliases_are_decoded() {
    let folders = ["streamingnode-meta/", "woodpecker/logs/", "compaction-task/", "aliases/"];
    let mut lines = BTreeSet::new();
    for (key, (value, _)) in EXPECTED.iter().flat_map(|it| Dump::read(it.0).0) {
        if folders.iter().any(|folder| key.contains(folder)) {
            let decoded = decode::value(key.as_bytes(), &value).unwrap_or_else(|| panic!("{key}"));
            lines.insert(decode::line(&decoded, None));
        }
    }
    for line in [
        "alias: name novels, collection 471581053095773441, state Created",
        "compaction: type Sort, state Cleaned, rows 100",
        "log checkpoint: time 2027-01-03T01:52:24.131Z, queue Woodpecker",
        "segment assignment: state Growing, rows 100, segment 471581624654303565",
        "channel: state Normal, collection 471581624654103547, partitions 471581624654103548",
        "channel schema: collection undone, fields id, v, tag, RowID, Timestamp",
        "Woodpecker log: id 1, truncated entry 11",
        "Woodpecker segment: state Active, number 10, last entry -1",
        "Woodpecker segment: state Truncated, number 0, last entry 78",
    ] {
        let kind = line.split(':').next().unwrap();
        assert!(
            lines.contains(line),
            "{:#?}",
            Vec::from_iter(lines.iter().filter(|it| it.starts_with(kind)))
        );
    }
}
