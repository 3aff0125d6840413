//! The writes that this group lacks, as a timeline of the continuous backup or Milvus' files show
//! them. Each is recorded for each Milvus, so that the answer outlasts the leader who saw it, and a
//! backup that falls silent.

use proto::etcdserverpb::TxnRequest;
use state::State;
use state::keys::Keys;
use state::keys::milvus::root_path;
use state::keys::record::Entry;
use state::octets::Octets;

use crate::standstill::clock_ms;
use crate::writes::{OWN_KEYS, Writes};

const FOLDER: &[u8] = b"missed/";
/// In place of a timeline, before a time.
const FILES: &str = "files-";
/// In place of the time.
pub const ACCEPTED: &[u8] = b"accepted";
/// Below Milvus' `etcd.kvSubPath`. It rewrites this key every 3 s for as long as it runs, with a
/// time that is 3 s ahead.
const CLOCK: &[u8] = b"/gid/timestamp";
/// Those 3 s, and the difference between Milvus' clock and the leader's.
const CLOCK_AHEAD_MS: u64 = 5_000;
const FOLDERS_MAX: usize = 64;

/// A timeline with such writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ahead {
    pub timeline: String,
    /// The time of day by which it had the first of them.
    pub since_ms: u64,
}

impl Ahead {
    /// Milvus' files have writes that were made after its clock showed this time.
    pub(crate) fn of_files(clock_ms: u64) -> Self {
        Self { timeline: format!("{FILES}{clock_ms}"), since_ms: clock_ms }
    }
}

/// What one Milvus lacks, unless the operator has given it up.
#[derive(Debug, Clone, Copy)]
pub struct Missed<'a> {
    /// `quorate/milvus/missed/GENERATION/TIMELINE/ROOT`.
    pub key: &'a Octets,
    pub root: &'a [u8],
    pub timeline: &'a str,
    pub since_ms: u64,
}

impl Missed<'_> {
    /// Whether Milvus' files have shown it, and not the backup.
    pub(crate) fn is_of_files(&self) -> bool {
        self.timeline.starts_with(FILES)
    }

    /// Whether its Milvus has written here since. One that has no clock yet has only just begun.
    pub(crate) fn is_outrun(&self, state: &State) -> bool {
        let Some(clock) = clock(state.keys(), self.root) else {
            return !state.keys().has_catalogue(self.root);
        };
        let own_ms = clock_ms(&clock.value).unwrap_or(0).saturating_sub(CLOCK_AHEAD_MS);
        // Whatever Milvus' clock says, it cannot have written later than the log allows.
        let latest_ms =
            state.key_written_by(clock.modified).map_or(u64::MAX, |at| state.time_of_day(at));
        own_ms.min(latest_ms) > self.since_ms
    }
}

/// Those of every Milvus.
pub fn all(state: &State) -> impl Iterator<Item = Missed<'_>> {
    let folder = folder(state);
    state
        .keys()
        .starting_at(&folder)
        .map_while(move |(key, entry)| Some((key, key.strip_prefix(&*folder)?, entry)))
        .filter_map(|(key, name, entry)| {
            let (timeline, root) = name.split_at(name.iter().position(|byte| *byte == b'/')?);
            let since_ms = str::from_utf8(&entry.value).ok()?.parse().ok()?;
            Some(Missed {
                key,
                root: root.get(1..)?,
                timeline: str::from_utf8(timeline).ok()?,
                since_ms,
            })
        })
}

pub(crate) fn of<'a>(state: &'a State, root: &[u8]) -> impl Iterator<Item = Missed<'a>> {
    all(state).filter(move |it| it.root == root)
}

/// Whether it is recorded for this Milvus, given up or not.
pub(crate) fn is_recorded(state: &State, ahead: &Ahead, root: &[u8]) -> bool {
    state.keys().get(&key(state, ahead, root)).is_some()
}

/// Records what is new for this Milvus, and pauses its garbage collection in the same write.
pub(crate) fn record(state: &State, all: &[Ahead], root: &[u8]) -> Option<TxnRequest> {
    let (keys, new) = (state.keys(), all.iter().find(|it| !is_recorded(state, it, root)));
    let mut writes = Writes::over(keys);
    if let Some(ahead) = new {
        writes.put(&key(state, ahead, root), ahead.since_ms.to_string().as_bytes());
    }
    if new.is_some() || of(state, root).next().is_some() {
        keys.cleanup_pause([root]).iter().for_each(|(key, value)| writes.put(key, value));
    }
    writes.finish()
}

/// Deletes one record that a restore has brought along: its operator has chosen these keys.
pub(crate) fn forget_earlier(state: &State) -> Option<TxnRequest> {
    let (keys, own, all) = (state.keys(), folder(state), [OWN_KEYS, FOLDER].concat());
    let (key, _) = keys.with_prefix(&all).find(|(key, _)| !key.starts_with(&own))?;
    let mut writes = Writes::over(keys);
    writes.delete(key);
    writes.finish()
}

fn folder(state: &State) -> Vec<u8> {
    [OWN_KEYS, FOLDER, format!("{}/", state.revision().generation()).as_bytes()].concat()
}

fn key(state: &State, ahead: &Ahead, root: &[u8]) -> Vec<u8> {
    [&folder(state), ahead.timeline.as_bytes(), b"/", root].concat()
}

/// Looks into each folder of the root path, since `etcd.kvSubPath` can have any name.
pub(crate) fn clock<'a>(keys: &'a Keys, root: &[u8]) -> Option<&'a Entry> {
    let path = root_path(root);
    let mut from = path.to_vec();
    for _ in 0..FOLDERS_MAX {
        let (first, _) = keys.starting_at(&from).next()?;
        let name = first.strip_prefix(path)?.split(|byte| *byte == b'/').next()?;
        if let Some(entry) = keys.get(&[path, name, CLOCK].concat()) {
            return Some(entry);
        }
        // The byte after the slash.
        from = [path, name, b"0"].concat();
    }
    None
}
