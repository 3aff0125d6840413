//! Fits the segments that a restore reserves for Woodpecker to what is known: to its folders, or
//! else to a later state. The reserve without either is `state::keys::milvus::woodpecker`. Pure.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use state::keys::Keys;
use state::keys::milvus::lost_logs::LogKey;
use state::keys::milvus::woodpecker::{self as blind, Known, UNCHECKED, unchecked_key};
use state::keys::record::{Entry, KeyRevision};

use crate::folders::Folders;
use crate::values::read;
use crate::words::shown;
use crate::{ROOTS_MAX, woodpecker};

const ACTIVE: u64 = 0;
const COMPLETED: u64 = 2;
const SEALED: u64 = 3;
const TRUNCATED: u64 = 4;

#[derive(Message)]
struct Head {
    #[prost(uint64, tag = "1")]
    log_id: u64,
}

#[derive(Clone, Copy, Message)]
struct Segment {
    #[prost(uint64, tag = "1")]
    number: u64,
    /// 0: a restore has reserved it.
    #[prost(uint64, tag = "2")]
    created_ms: u64,
    #[prost(uint64, tag = "4")]
    state: u64,
    #[prost(uint64, tag = "5")]
    completed_ms: u64,
    #[prost(int64, tag = "6")]
    last_entry: i64,
}

/// The servers of a segment.
#[derive(Message)]
struct Placement {
    #[prost(message, optional, tag = "9")]
    quorum: Option<Quorum>,
}

#[derive(Message)]
struct Quorum {
    #[prost(uint64, tag = "2")]
    servers: u64,
}

/// One log that Woodpecker keeps in Milvus' storage.
struct Log<'a> {
    key: &'a [u8],
    parts: LogKey<'a>,
    id: u64,
    segments: BTreeMap<u64, (Segment, &'a Entry)>,
}

/// Of one key. None: it is absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub key: Vec<u8>,
    pub from: Option<Vec<u8>>,
    pub to: Option<Vec<u8>>,
}

/// When a fit is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Before the restore that begins this generation.
    Restore(u16),
    Stopped,
    /// Milvus has sessions, so Woodpecker may be opening the reserved segments.
    Running,
}

/// What brings the keys in line with the folders.
#[derive(Debug, Default)]
pub struct Fit {
    /// In this order, the keys are safe after each.
    pub changes: Vec<Change>,
    pub logs: u64,
    /// The channels whose logs are not in these folders, and stay as they are.
    pub unseen: Vec<String>,
    pub reserved: u64,
    pub released: u64,
    pub closed: u64,
}

/// What a later state knows of each log, by its key.
#[derive(Debug, Clone, Default)]
pub struct Later(BTreeMap<Vec<u8>, LaterLog>);

#[derive(Debug, Clone)]
struct LaterLog {
    id: u64,
    is_unchecked: bool,
    segments: Vec<(Segment, Vec<u8>)>,
}

impl Segment {
    const fn empty(number: u64, state: u64) -> Self {
        Self { number, created_ms: 0, state, completed_ms: 0, last_entry: -1 }
    }

    const fn is_reserved(&self) -> bool {
        self.created_ms == 0
    }

    const fn has_messages(&self) -> bool {
        matches!(self.state, COMPLETED | SEALED) && self.last_entry >= 0
    }
}

impl Log<'_> {
    fn change(&self, number: u64, to: Vec<u8>) -> Change {
        let from = self.segments.get(&number).map(|it| it.1.value.to_vec());
        Change { key: segment_key(self.key, number), from, to: Some(to) }
    }

    /// Whether Woodpecker has begun no segment since a restore reserved some.
    fn is_open(&self, keys: &Keys) -> bool {
        is_unchecked(keys, self.key)
            || self.segments.values().next_back().is_some_and(|it| it.0.is_reserved())
    }

    fn last_with_messages(&self) -> Option<u64> {
        self.segments.iter().rfind(|it| it.1.0.has_messages()).map(|it| *it.0)
    }

    /// A copy of the folder from before these keys is not the log.
    fn is_in(&self, folders: &Folders) -> bool {
        let last = folders.of_log(self.id).next_back().map(|it| it.0);
        last.is_some() && last >= self.last_with_messages()
    }
}

/// The logs of the Milvus in `root`; without one, all.
#[must_use]
pub fn fit(keys: &Keys, root: Option<&[u8]>, folders: &Folders, moment: Moment) -> Fit {
    let (mut fit, mut last) = (Fit::default(), Vec::new());
    let logs = Vec::from_iter(logs(keys, root));
    let is_mounted = logs.iter().any(|it| it.is_in(folders));
    for log in &logs {
        // Of a log that was never written, no folder is left to tell.
        let is_unwritten =
            log.segments.values().all(|it| it.0.is_reserved() && !it.0.has_messages());
        if !(log.is_in(folders) || (is_mounted && is_unwritten)) {
            fit.unseen.push(shown(log.parts.channel));
            continue;
        }
        fit.logs += 1;
        fit.close_empty(log, folders);
        if moment == Moment::Running {
            continue;
        }
        fit.reserve(log, folders);
        fit.release(log, folders, &mut last);
        let key = unchecked_key(log.key);
        let from = keys.get(&key).map(|it| it.value.to_vec());
        last.extend(from.is_some().then_some(Change { key, from, to: None }));
        if let Moment::Restore(generation) = moment {
            last.push(note(log.key, Known::Exactly, generation));
        }
    }
    let places = logs.iter().filter(|it| it.is_in(folders)).map(|it| it.parts.place);
    for place in BTreeSet::from_iter(places).into_iter().filter(|_| moment != Moment::Running) {
        fit.changes.extend(keep_log_ids_unused(keys, place, folders.last_log()));
    }
    fit.changes.append(&mut last);
    fit
}

impl Fit {
    /// Woodpecker crashes when it opens such a file as an active segment.
    fn close_empty(&mut self, log: &Log<'_>, folders: &Folders) {
        for (&number, (segment, entry)) in &log.segments {
            if segment.state == ACTIVE && folders.is_closed_empty(log.id, number) == Some(true) {
                // Of a field that is given twice, the last counts. All other fields stay.
                let closed = Segment::empty(number, COMPLETED).encode_to_vec();
                self.changes.push(log.change(number, [&entry.value[..], &closed].concat()));
                self.closed += 1;
            }
        }
    }

    fn reserve(&mut self, log: &Log<'_>, folders: &Folders) {
        let last = log.segments.iter().rfind(|it| !it.1.0.is_reserved()).map(|it| *it.0);
        let is_new = |it: &(u64, bool)| Some(it.0) > last && !log.segments.contains_key(&it.0);
        for (number, is_empty) in folders.of_log(log.id).filter(is_new) {
            let segment = Segment::empty(number, if is_empty { COMPLETED } else { ACTIVE });
            self.changes.push(log.change(number, segment.encode_to_vec()));
            *(if is_empty { &mut self.closed } else { &mut self.reserved }) += 1;
        }
    }

    /// In two steps, as Woodpecker does it: the delete of a key that is not truncated is a loss.
    fn release(&mut self, log: &Log<'_>, folders: &Folders, deletes: &mut Vec<Change>) {
        for (&number, (segment, _)) in &log.segments {
            let is_unused = segment.is_reserved() && segment.last_entry < 0;
            if is_unused && folders.is_closed_empty(log.id, number).is_none() {
                let first = log.change(number, Segment::empty(number, TRUNCATED).encode_to_vec());
                deletes.push(Change { key: first.key.clone(), from: first.to.clone(), to: None });
                self.changes.push(first);
                self.released += 1;
            }
        }
    }
}

impl Later {
    /// Keeps only Woodpecker's keys.
    #[must_use]
    pub fn of(keys: &Keys) -> Self {
        let kept = |log: Log<'_>| {
            let segments = log.segments.values().map(|it| (it.0, it.1.value.to_vec())).collect();
            let is_unchecked = is_unchecked(keys, log.key);
            (log.key.to_vec(), LaterLog { id: log.id, is_unchecked, segments })
        };
        Self(logs(keys, None).map(kept).collect())
    }

    /// Whether these folders have a log, but not as far as this state knows it.
    #[must_use]
    pub fn is_beyond(&self, folders: &Folders) -> bool {
        self.0.values().any(|log| {
            let known = log.segments.iter().rfind(|it| it.0.has_messages()).map(|it| it.0.number);
            folders.of_log(log.id).next_back().is_some_and(|last| Some(last.0) < known)
        })
    }

    /// For the restore that begins `generation`, in the logs that have no note of it yet. `known`:
    /// how far this state goes.
    #[must_use]
    pub fn teach(&self, keys: &Keys, known: Known, generation: u16) -> Vec<Change> {
        let mut changes = Vec::new();
        for log in logs(keys, None) {
            let note = note(log.key, known, generation);
            let later = self.0.get(log.key).filter(|it| it.id == log.id);
            let Some(later) = later.filter(|_| keys.get(&note.key).is_none()) else { continue };
            let last = log.segments.keys().next_back().copied();
            for (segment, value) in &later.segments {
                let own = log.segments.get(&segment.number);
                if !own.map_or(Some(segment.number) > last, |it| it.0.state == ACTIVE) {
                    continue;
                }
                // A restore takes a truncation back, and Woodpecker finds what is left.
                if segment.state != TRUNCATED || segment.last_entry < 0 {
                    changes.push(log.change(segment.number, value.clone()));
                }
            }
            // Its keys of truncated segments may be gone, but their files not yet.
            let end = later.segments.last().map_or(0, |it| it.0.number.saturating_add(1));
            let taken =
                later.segments.iter().filter(|it| it.0.state != TRUNCATED || it.0.last_entry < 0);
            let taken = BTreeSet::from_iter(taken.map(|it| it.0.number));
            let first = last.map_or(0, |it| it.saturating_add(1));
            if end.saturating_sub(first) <= blind::RESERVED_MAX {
                let missing = (first..end).filter(|it| !taken.contains(it));
                changes.extend(missing.map(|it| log.change(it, blind::active_segment(it))));
                changes.extend((!later.is_unchecked).then_some(note));
            } else {
                let (key, to) = (unchecked_key(log.key), Some(Vec::new()));
                changes.push(Change { key, from: None, to });
            }
        }
        changes
    }
}

/// Whether its reserve may be too small, so that Woodpecker must not begin a segment in it.
pub(crate) fn is_unchecked(keys: &Keys, log: &[u8]) -> bool {
    keys.get(&unchecked_key(log)).is_some()
}

/// Every such log, with the meta root of the Milvus that writes to it.
pub fn unchecked(keys: &Keys) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
    keys.with_prefix(UNCHECKED).filter_map(|(key, _)| {
        let log = key.strip_prefix(UNCHECKED)?.strip_suffix(b"/")?;
        let parts = LogKey::of(log)?;
        let mut roots = keys.milvus_roots().take(ROOTS_MAX);
        let writer = roots.find(|root| is_alone(keys) || keys.writes_to_log(root, &parts));
        Some((log, writer))
    })
}

/// Whether a fit could change anything for this Milvus since a restore.
pub(crate) fn is_open(keys: &Keys, root: &[u8]) -> bool {
    logs(keys, Some(root)).any(|log| log.is_open(keys))
}

/// How many reserved segments of this Milvus are still active, and since when; and when Woodpecker
/// has last closed one.
pub(crate) fn progress(keys: &Keys, root: &[u8]) -> (u64, KeyRevision, KeyRevision) {
    let (mut left, mut reserved_at, mut closed_at) = (0, KeyRevision(0), KeyRevision(0));
    for (segment, entry) in logs(keys, Some(root)).flat_map(|it| it.segments.into_values()) {
        if segment.is_reserved() && segment.state == ACTIVE {
            (left, reserved_at) = (left + 1, reserved_at.max(entry.modified));
        } else if segment.is_reserved() && segment.completed_ms > 0 {
            closed_at = closed_at.max(entry.modified);
        }
    }
    (left, reserved_at, closed_at)
}

/// Whether one storage has all logs that these keys know.
#[must_use]
pub fn is_alone(keys: &Keys) -> bool {
    keys.milvus_roots().nth(1).is_none() && keys.woodpecker_folders().nth(1).is_none()
}

fn logs<'a>(keys: &'a Keys, root: Option<&'a [u8]>) -> impl Iterator<Item = Log<'a>> {
    let root = root.filter(|_| !is_alone(keys));
    let heads = keys.woodpecker_folders().take(ROOTS_MAX).flat_map(|folder| {
        let prefix = [folder, b"logs/"].concat();
        Vec::from_iter(woodpecker::logs(keys, &prefix))
    });
    let heads = heads.filter(move |it| root.is_none_or(|root| keys.writes_to_log(root, &it.1)));
    heads.filter_map(|(key, parts, head)| {
        let id = read::<Head>(&head.value).map(|it| it.log_id).filter(|it| *it > 0)?;
        let (folder, mut segments) = ([key, b"/segments/"].concat(), BTreeMap::new());
        for (key, entry) in keys.starting_at(&folder) {
            let Some(name) = key.strip_prefix(&*folder) else { break };
            let number = str::from_utf8(name).ok().and_then(|it| it.parse().ok());
            let Some((number, segment)) = number.zip(read::<Segment>(&entry.value)) else {
                continue;
            };
            if read::<Placement>(&entry.value)?.quorum.is_some_and(|it| it.servers > 1) {
                return None;
            }
            segments.insert(number, (Segment { number, ..segment }, &**entry));
        }
        Some(Log { key, parts, id, segments })
    })
}

/// The id of a log names its folder.
fn keep_log_ids_unused(keys: &Keys, place: &[u8], last: u64) -> Option<Change> {
    let key = [place, b"/logidgen"].concat();
    let from = keys.get(&key)?.value.to_vec();
    let is_behind = str::from_utf8(&from).ok()?.parse::<u64>().ok()? < last;
    is_behind.then(|| Change { key, from: Some(from), to: Some(last.to_string().into()) })
}

fn note(log: &[u8], known: Known, generation: u16) -> Change {
    let (key, value) = known.note(log, generation);
    Change { key, from: None, to: Some(value) }
}

fn segment_key(log: &[u8], number: u64) -> Vec<u8> {
    [log, format!("/segments/{number}").as_bytes()].concat()
}
