//! Real bytes to start from: the golden files of the state, and what a released version stored.

use std::fs::{self, File};
use std::sync::LazyLock;

use raft::offline::{LogBody, inspect_log};
use state::epoch::{Term, Timestamp};
use state::snapshot::Restore;
use state::{Context, State, codec};

use crate::pieces::front;
use crate::{files, repository};

/// Bytes in front of a payload, in records of raft and in envelopes of the state.
pub(crate) const ENVELOPE: usize = 16;
/// A stored membership: one voter with its addresses.
pub(crate) const MEMBERSHIP: &[u8] = b"\x01\x01\x01\x01\x01\x01\x03a:1\x03a:2";
/// The golden snapshots.
pub(crate) const SNAPSHOTS: [&str; 5] = [
    "snapshot-level-6.",
    "snapshot-level-4.",
    "snapshot-level-3.",
    "snapshot-level-2.",
    "snapshot.",
];

/// What the released version stored.
pub(crate) struct Released {
    pub(crate) entries: Vec<(Context, Vec<u8>)>,
    pub(crate) snapshot: Vec<u8>,
    pub(crate) events: Vec<u8>,
    pub(crate) format: Vec<u8>,
}

pub(crate) static RELEASED: LazyLock<Released> = LazyLock::new(|| {
    let dir = tempfile::tempdir().unwrap();
    let packed = File::open(repository("tests/data/released/7415df3/data.tar.zst")).unwrap();
    tar::Archive::new(zstd::Decoder::new(packed).unwrap()).unpack(&dir).unwrap();
    let data = dir.path().join("m2/data");
    let entries = inspect_log(&data).unwrap().entries.into_iter().filter_map(|entry| {
        let LogBody::Proposal { stamp_ms, body, .. } = entry.body else { return None };
        Some((
            Context { term: Term(entry.term), now: Timestamp(stamp_ms) },
            body.read().unwrap().to_vec(),
        ))
    });
    Released {
        entries: entries.collect(),
        snapshot: fs::read(dir.path().join("group.snapshot")).unwrap(),
        events: fs::read(&files(&data.join("events"))[0]).unwrap(),
        format: fs::read(data.join("FORMAT")).unwrap(),
    }
});

/// The states of [`SNAPSHOTS`], then the one before each released entry. The inputs in `found` name
/// them by their place, so new ones go to the end.
pub(crate) static STATES: LazyLock<Vec<State>> = LazyLock::new(|| {
    let mut states = Vec::from(SNAPSHOTS.map(restored));
    let mut state = State::new(0);
    for (context, body) in &RELEASED.entries {
        states.push(state.clone());
        for request in codec::decode_batch(body).unwrap() {
            state.apply(context, &request);
        }
    }
    states
});

/// The lines of all golden files whose names begin like this.
pub(crate) fn golden(begin: &str) -> Vec<Vec<u8>> {
    let mut paths = files(&repository("crates/state/golden/v1"));
    paths.retain(|path| path.file_name().unwrap().to_string_lossy().starts_with(begin));
    let text: String = paths.iter().map(|path| fs::read_to_string(path).unwrap()).collect();
    let byte = |line: &str, at: usize| u8::from_str_radix(&line[at..at + 2], 16).unwrap();
    text.lines().map(|line| (0..line.len()).step_by(2).map(|at| byte(line, at)).collect()).collect()
}

fn restored(name: &str) -> State {
    let mut restore = Restore::new();
    for line in golden(name) {
        let (kind, section) = front(&line);
        restore.section(u16::from_le_bytes(kind), section).unwrap();
    }
    restore.finish().unwrap()
}
