//! The tables of the key space. Putting records in and taking them out keeps what is derived and
//! the digest in step. No rule and no event lives here; called by `evolve` alone.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::alarm::Alarm;
use super::changes::ChangeLog;
use super::history::History;
use super::import::Import;
use super::milvus::catalogue::Path;
use super::milvus::diary::{Note, NoteId};
use super::milvus::loss::Loss;
use super::milvus::woodpecker::LAST_LOG_ID;
use super::record::{Change, ChangeId, Entry, KeyRevision, Lease, LeaseId};
use super::staged::Staged;
use crate::DenseMap;
use crate::digest::{Sum, Table};
use crate::octets::Octets;
use crate::tree::{Keyed, Marks, Record, Tree};
use crate::{maps, weight};

/// What one record takes beside its bytes, about.
const RECORD_BYTES: usize = 128;

/// A number that is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Counter {
    /// Revision of the last write.
    Revision,
    /// The first revision that is kept.
    Kept,
    /// Term of the leader that last reported silence of leases.
    ReportTerm,
    /// Number of that report.
    ReportSeq,
    /// The first revision written in a period, which lasts until this log time.
    Period { until_ms: u64 },
    /// It is there while the alarm is raised.
    Alarm(Alarm),
    /// It is there while a new Milvus may begin, and says under which root path.
    MilvusConsent,
    /// Log time at which one began without that.
    MilvusUnasked,
    /// There is at most one.
    Import(Import),
    /// An import was begun and not opened, so there is a Milvus whose keys are elsewhere.
    MilvusExpected,
    /// Log time at which the client of a session closed its connection.
    Disconnected(LeaseId),
    /// The number of the undo that has staged changes.
    UndoRun,
    /// Their size.
    UndoBytes,
    /// Log time after which they are abandoned.
    UndoUntil,
}

pub(super) type Entries = Tree<Present>;

/// A key that exists. Its hash is not kept: that would take two thirds more memory here.
#[derive(Debug, Clone)]
pub(super) struct Present(pub(super) Octets, pub(super) Arc<Entry>);

impl Present {
    pub(super) const fn found(&self) -> (&Octets, &Arc<Entry>) {
        (&self.0, &self.1)
    }
}

impl Record for Present {
    type Key = Octets;

    fn key(&self) -> Octets {
        self.0.clone()
    }

    fn marks(&self) -> Marks {
        [self.1.modified.0, 0]
    }
}

impl Keyed for Present {
    fn key_ref(&self) -> &Octets {
        &self.0
    }
}

/// All records of the key space and what is derived from them.
#[derive(Debug, Clone, Default)]
pub struct Keys {
    pub(super) entries: Entries,
    pub(super) history: History,
    pub(super) leases: OrdMap<LeaseId, Lease>,
    pub(super) counters: DenseMap<Counter, u64>,
    pub(super) notes: OrdMap<NoteId, Arc<Note>>,
    pub(super) staged: DenseMap<Octets, Staged>,
    pub(super) lost: OrdMap<Octets, Loss>,
    pub(super) derived: Derived,
    /// Empty but in a replay: see [`crate::State::share_keys_with`].
    pub(super) like: Entries,
}

/// What follows from the entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Derived {
    leased: OrdSet<(LeaseId, Octets)>,
    /// The keys by which a Milvus is known.
    pub(super) milvus_ids: OrdSet<Octets>,
    /// The same for a Woodpecker.
    pub(super) woodpecker_ids: OrdSet<Octets>,
    /// How many databases and collections each meta root has, if any.
    pub(super) catalogues: OrdMap<Octets, u64>,
    /// So few that a put is spared a search among all keys.
    pub(super) held: OrdSet<Octets>,
    bytes: u64,
    weight: u64,
    session_bytes: u64,
}

/// For readers.
impl Keys {
    /// Revision of the last write.
    #[must_use]
    pub fn revision(&self) -> KeyRevision {
        self.counted(Counter::Revision).unwrap_or(KeyRevision::FIRST)
    }

    /// The first revision whose changes are kept; 0: all are.
    #[must_use]
    pub fn kept_from(&self) -> KeyRevision {
        self.counted(Counter::Kept).unwrap_or(KeyRevision(0))
    }

    /// The same as etcd counts it: -1 before the first compaction.
    #[must_use]
    pub fn compacted(&self) -> KeyRevision {
        self.counted(Counter::Kept).unwrap_or(KeyRevision(-1))
    }

    /// The alarms that operators have raised.
    pub fn alarms(&self) -> impl Iterator<Item = Alarm> {
        let last = self.counters.range(Counter::Period { until_ms: u64::MAX }..);
        last.filter_map(|(it, _)| if let Counter::Alarm(alarm) = it { Some(*alarm) } else { None })
    }

    /// See [`Counter::Period`]; ascending.
    pub(super) fn periods(&self) -> impl DoubleEndedIterator<Item = (u64, KeyRevision)> {
        self.counters.range(Counter::Period { until_ms: 0 }..).filter_map(|(counter, first)| {
            let Counter::Period { until_ms } = counter else { return None };
            Some((*until_ms, KeyRevision((*first).try_into().ok()?)))
        })
    }

    fn counted(&self, counter: Counter) -> Option<KeyRevision> {
        let count = self.counters.get(&counter)?;
        Some(KeyRevision(i64::try_from(*count).unwrap_or(i64::MAX)))
    }

    /// Term and number of the last counted report of silence.
    pub fn last_report(&self) -> (u64, u64) {
        let counter = |counter| self.counters.get(&counter).map_or(0, |count| *count);
        (counter(Counter::ReportTerm), counter(Counter::ReportSeq))
    }

    /// What a key holds.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&Arc<Entry>> {
        let Present(found, entry) = self.entries.last_before(|other| **other <= *key)?;
        (**found == *key).then_some(entry)
    }

    /// How many keys there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether nothing ever happened here.
    #[must_use]
    pub fn is_untouched(&self) -> bool {
        self.counters.is_empty() && self.leases.is_empty()
    }

    /// What keys and values take, in bytes, about.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.derived.bytes
    }

    /// What they take on the heap, and no less than [`Self::bytes`].
    #[must_use]
    pub const fn weight(&self) -> u64 {
        self.derived.weight
    }

    /// The part of [`Self::bytes`] with which the processes of Milvus register.
    pub(super) const fn session_bytes(&self) -> u64 {
        self.derived.session_bytes
    }

    /// Keys that begin so, ascending.
    pub fn with_prefix<'a>(
        &'a self,
        prefix: &'a [u8],
    ) -> impl Iterator<Item = (&'a Octets, &'a Arc<Entry>)> {
        self.starting_at(prefix).take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// This key and all later ones, ascending.
    pub fn starting_at<'a>(
        &'a self,
        first: &[u8],
    ) -> impl Iterator<Item = (&'a Octets, &'a Arc<Entry>)> + use<'a> {
        let start = self.entries.seek(|key| **key < *first).0;
        self.entries.range(start..self.len()).map(Present::found)
    }

    /// What writes after this revision did, in order.
    pub fn changes_after(
        &self,
        revision: KeyRevision,
    ) -> impl DoubleEndedIterator<Item = (&ChangeId, &Arc<Change>)> {
        self.history.log.since(revision.next())
    }

    /// All changes that are kept.
    #[must_use]
    pub const fn changes(&self) -> &ChangeLog {
        &self.history.log
    }

    /// Their number, and what they take beside the keys, in bytes, about.
    #[must_use]
    pub fn history_size(&self) -> (usize, u64) {
        (self.history.log.0.len(), self.history.bytes)
    }

    /// A lease by its number.
    #[must_use]
    pub fn lease(&self, lease: LeaseId) -> Option<&Lease> {
        self.leases.get(&lease)
    }

    /// All leases, ascending.
    pub fn leases(&self) -> impl Iterator<Item = (&LeaseId, &Lease)> {
        self.leases.iter()
    }

    /// How many leases there are.
    #[must_use]
    pub fn lease_count(&self) -> usize {
        self.leases.len()
    }

    /// Keys that end with a lease, ascending.
    pub fn keys_of(&self, lease: LeaseId) -> impl Iterator<Item = &Octets> {
        self.derived.keys_of(lease)
    }

    /// The first key of a lease that is not before this one.
    pub(crate) fn first_key_of(&self, lease: LeaseId, from: Octets) -> Option<&Octets> {
        let (of, key) = self.derived.leased.get_next(&(lease, from))?;
        (*of == lease).then_some(key)
    }

    /// The leases and their keys, without keeping any value alive.
    #[must_use]
    pub fn leases_apart(&self) -> Leases {
        Leases(self.leases.clone(), self.derived.clone())
    }
}

/// See [`Keys::leases_apart`].
#[derive(Debug)]
pub struct Leases(OrdMap<LeaseId, Lease>, Derived);

impl Leases {
    /// Ascending.
    pub fn ids(&self) -> impl Iterator<Item = &LeaseId> {
        self.0.keys()
    }

    /// As [`Keys::keys_of`].
    pub fn keys_of(&self, lease: LeaseId) -> impl Iterator<Item = &Octets> {
        self.1.keys_of(lease)
    }
}

/// For `evolve`.
impl Keys {
    /// `make` gets the entry that is replaced.
    pub(super) fn put_entry(
        &mut self,
        sum: &mut Sum,
        key: &Octets,
        make: impl FnOnce(Option<&Entry>) -> Entry,
    ) -> Change {
        let (behind, last) = self.entries.seek(|other| other <= key);
        let old = last.filter(|Present(other, _)| other == key);
        let made = make(old.map(|Present(_, old)| &**old));
        let like = self.like.last_before(|other| other <= key).filter(|it| it.0 == *key);
        let key = old.or(like).map_or(key, |Present(shared, _)| shared).clone();
        let same = like.filter(|it| *it.1 == made);
        let entry = same.map_or_else(|| Arc::new(made), |it| Arc::clone(&it.1));
        sum.add(Table::KeyEntries, &(&key, &entry));
        let new = Present(key.clone(), Arc::clone(&entry));
        let before = if let Some(Present(_, old)) = old {
            sum.take(Table::KeyEntries, &(&key, old));
            self.derived.entry(&key, old, false);
            self.entries.replace(behind.saturating_sub(1), new).map(|Present(_, old)| old)
        } else {
            self.entries.insert(behind, new);
            None
        };
        self.derived.entry(&key, &entry, true);
        Change { key, before, after: Some(entry) }
    }

    /// Takes out ascending keys, neighbours in one step.
    pub(super) fn take_entries(&mut self, sum: &mut Sum, keys: &[Octets]) -> Vec<Change> {
        let mut changes = Vec::with_capacity(keys.len());
        while let Some(rest @ [first, ..]) = keys.get(changes.len()..) {
            let start = self.entries.seek(|key| key < first).0;
            let (run, mut end) = (self.entries.range(start..self.len()).zip(rest), start);
            for (Present(key, old), _) in run.take_while(|(it, wanted)| it.0 == **wanted) {
                sum.take(Table::KeyEntries, &(key, old));
                self.derived.entry(key, old, false);
                let before = Some(Arc::clone(old));
                changes.push(Change { key: key.clone(), before, after: None });
                end = end.saturating_add(1);
            }
            if end == start {
                changes.push(Change { key: first.clone(), before: None, after: None });
            }
            self.entries.remove(start..end);
        }
        changes
    }

    pub(super) fn put_lease(&mut self, sum: &mut Sum, id: LeaseId, lease: Lease) {
        sum.add(Table::Leases, &(id, lease));
        if let Some(old) = self.leases.insert(id, lease) {
            sum.take(Table::Leases, &(id, old));
        }
    }

    pub(super) fn take_lease(&mut self, sum: &mut Sum, id: LeaseId) {
        if let Some(old) = self.leases.remove(&id) {
            self.take_counter(sum, Counter::Disconnected(id));
            sum.take(Table::Leases, &(id, old));
        }
    }

    pub(super) fn put_revision(&mut self, sum: &mut Sum, counter: Counter, revision: KeyRevision) {
        self.put_counter(sum, counter, u64::try_from(revision.0).unwrap_or_default());
    }

    pub(super) fn take_counter(&mut self, sum: &mut Sum, counter: Counter) {
        if let Some(old) = self.counters.remove(&counter) {
            sum.take(Table::KeyCounters, &(counter, old));
        }
    }

    pub(super) fn put_counter(&mut self, sum: &mut Sum, counter: Counter, count: u64) {
        sum.add(Table::KeyCounters, &(counter, count));
        if let Some(old) = self.counters.insert(counter, count) {
            sum.take(Table::KeyCounters, &(counter, old));
        }
    }
}

impl Derived {
    fn keys_of(&self, lease: LeaseId) -> impl Iterator<Item = &Octets> {
        let first = (lease, Octets::default());
        let leased = self.leased.range((Bound::Included(first), Bound::Unbounded));
        leased.take_while(move |(of, _)| *of == lease).map(|(_, key)| key)
    }

    pub(super) fn entry(&mut self, key: &Octets, entry: &Entry, there: bool) {
        let bytes = size(&[key, &entry.value]);
        let weight = weight::of_key(key, &entry.value, entry.lease().is_some());
        let change = if there { maps::Change::Add } else { maps::Change::Remove };
        change.count(&mut self.bytes, bytes);
        change.count(&mut self.weight, weight);
        let is_id = super::milvus::meta_root(key).is_some();
        if is_id || (entry.lease().is_some() || entry.is_held()) && super::milvus::is_session(key) {
            change.count(&mut self.session_bytes, bytes);
        }
        for (set, belongs) in [
            (&mut self.milvus_ids, is_id),
            (&mut self.woodpecker_ids, key.ends_with(LAST_LOG_ID.as_bytes())),
            (&mut self.held, entry.is_held()),
        ] {
            match (belongs, there) {
                (true, true) => drop(set.insert(key.clone())),
                (true, false) => drop(set.remove(key)),
                (false, _) => {}
            }
        }
        if let Some(Path { root, .. }) = Path::of(key).filter(Path::is_in_catalogue) {
            let count = self.catalogues.remove(root).unwrap_or(0);
            if let count @ 1.. = count.saturating_add_signed(if there { 1 } else { -1 }) {
                self.catalogues.insert(root.into(), count);
            }
        }
        let Some(lease) = entry.lease() else { return };
        let leased = (lease, key.clone());
        if there {
            self.leased.insert(leased);
        } else {
            self.leased.remove(&leased);
        }
    }
}

/// What a record of these takes, in bytes, about. The quota counts so.
#[must_use]
pub fn size(parts: &[&[u8]]) -> u64 {
    let bytes = parts.iter().map(|part| part.len()).fold(RECORD_BYTES, usize::saturating_add);
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
