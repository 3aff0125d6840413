//! The changes that are kept, with their share of the digest, and how they are stored. How long
//! they are kept is in `retention`.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::changes::{ChangeIndex, ChangeLog, Indexed, Logged, is_indexed};
use super::range::Found;
use super::record::{Change, ChangeId, Entry, KeyRevision};
use super::tables::size;
use crate::digest::{Sum, Table};
use crate::octets::Octets;
use crate::tree::Iter;

/// What a change takes in memory beyond [`size`]: it may be in two trees.
pub(crate) const INDEXED_BYTES: u64 = 256;
/// For so many indexed bytes that are forgotten, one record is swept. A round then takes no
/// longer than forgetting a tenth of a lean history, which bounds what stays in memory meanwhile.
const BYTES_PER_SWEPT: u64 = 32;
/// Such a change counts even if it is not indexed: the one before it may be, and holds its value.
const LARGE_BYTES: u64 = 1_024;
const SWEPT_MIN: usize = 256;

/// A change in the lean format: what the key held before, and whether it exists afterwards. What it
/// holds then is in its next change, or in the key space.
pub(super) type LeanChange = ((Octets, ChangeId), (Option<Arc<Entry>>, bool));
type LeanRef<'a> = ((&'a Octets, ChangeId), (&'a Option<Arc<Entry>>, bool));

#[derive(Debug, Clone, Default)]
pub(super) struct History {
    pub(super) log: ChangeLog,
    /// It may still have changes that the log has forgotten, and not the same on every member: to
    /// search for each of them cost a fifth of a put.
    pub(super) index: ChangeIndex,
    /// Where the next sweep begins, and over how many records it is to go.
    sweep: (usize, usize),
    pub(super) bytes: u64,
    /// Whether each value is stored, hashed and counted once; it follows from the level.
    pub(super) is_lean: bool,
}

impl History {
    /// `changes` are in order.
    pub(super) fn of(changes: Vec<(ChangeId, Change)>, is_lean: bool) -> Self {
        let log = changes.into_iter().map(|(at, change)| (at, Arc::new(change))).collect();
        Self { index: ChangeIndex::of(&log), log, is_lean, ..Self::default() }.counted()
    }

    /// Both lists ascend by key.
    pub(super) fn of_lean<'a>(
        changes: Vec<LeanChange>,
        entries: impl Iterator<Item = Found<'a>>,
    ) -> Self {
        let mut in_order = Vec::with_capacity(changes.len());
        let (mut changes, mut entries) = (changes.into_iter().peekable(), entries.peekable());
        let indexed = core::iter::from_fn(|| {
            let ((key, at), (before, exists)) = changes.next()?;
            while entries.next_if(|(other, _)| **other < key).is_some() {}
            let present = entries.peek().copied().filter(|(other, _)| **other == key);
            let after = match changes.peek().filter(|((other, _), _)| *other == key) {
                Some((_, (next, _))) => next.as_ref(),
                None => present.map(|(_, entry)| entry),
            };
            let key = present.map_or(key, |(shared, _)| shared.clone());
            let change = Arc::new(Change { key, before, after: after.filter(|_| exists).cloned() });
            in_order.push((at, Arc::clone(&change)));
            Some(Indexed::new(at, change))
        });
        let index = ChangeIndex(indexed.filter(|it| is_indexed(it.at(), &it.change)).collect());
        in_order.sort_by_key(|(at, _)| *at);
        let log = in_order.into_iter().collect();
        Self { index, log, is_lean: true, ..Self::default() }.counted()
    }

    pub(super) fn counted(self) -> Self {
        let sizes = self.log.iter().map(|(_, change)| self.size(change));
        Self { bytes: sizes.fold(0, u64::saturating_add), ..self }
    }

    /// What a change counts for, in bytes.
    pub(super) fn size(&self, change: &Change) -> u64 {
        let [before, after] = [&change.before, &change.after]
            .map(|entry| entry.as_ref().map_or(&[][..], |entry| &entry.value));
        if self.is_lean {
            lean_size(&change.key, change.before.as_deref())
        } else {
            size(&[&change.key, before, after])
        }
    }

    pub(super) fn push(&mut self, sum: &mut Sum, at: ChangeId, change: Change) {
        self.insert(sum, self.log.0.len(), at, change);
    }

    fn insert(&mut self, sum: &mut Sum, position: usize, at: ChangeId, change: Change) {
        let change = Arc::new(change);
        self.bytes = self.bytes.saturating_add(self.size(&change));
        if self.is_lean {
            sum.add(Table::KeyChanges, &lean(at, &change));
        } else {
            sum.add(Table::KeyChanges, &(at, &change));
        }
        self.log.0.insert_transient(position, (at, Arc::clone(&change)));
        if is_indexed(at, &change) {
            self.index
                .0
                .insert_transient(self.index.position(&change.key, at), Indexed::new(at, change));
        }
    }

    pub(super) fn forget_before(&mut self, sum: &mut Sum, revision: KeyRevision) {
        let (count, mut indexed_bytes) = (self.log.position(revision), 0_u64);
        for logged @ (at, change) in self.log.0.range(0..count) {
            self.take(sum, logged);
            let bytes = self.size(change);
            self.bytes = self.bytes.saturating_sub(bytes);
            if is_indexed(*at, change) || bytes > LARGE_BYTES {
                indexed_bytes = indexed_bytes.saturating_add(bytes);
            }
        }
        // Beyond this share it is cheaper to build the index anew.
        let is_bulk = count > self.log.0.len() / 8;
        self.log.0.remove(0..count);
        let more = usize::try_from(indexed_bytes / BYTES_PER_SWEPT);
        let (start, due) = (self.sweep.0, self.sweep.1.saturating_add(more.unwrap_or(usize::MAX)));
        self.sweep = if is_bulk {
            self.index.0 = self.indexed().cloned().collect();
            (0, 0)
        } else if due >= self.index.0.len() {
            (self.index.sweep(0..due, self.oldest()), 0)
        } else if due >= SWEPT_MIN {
            let end = start.saturating_add(due);
            let rest = end.saturating_sub(self.index.0.len());
            (self.index.sweep(start..end, self.oldest()), rest)
        } else {
            (start, due)
        };
    }

    pub(super) fn oldest(&self) -> KeyRevision {
        self.log.iter().next().map_or(KeyRevision(i64::MAX), |(at, _)| at.revision)
    }

    /// All changes by key, and then in order.
    pub(super) fn by_key(&self) -> impl Iterator<Item = (ChangeId, &Change)> {
        let unindexed = self.log.iter().filter(|(at, change)| !is_indexed(**at, change));
        // A vector that grows by doubling would leave as much again behind.
        let mut others = Vec::with_capacity(self.log.0.len());
        others.extend(unindexed.map(|(at, it)| (&*it.key, at.revision, &**it)));
        others.sort_by_key(|(key, ..)| *key);
        let others =
            others.into_iter().map(|(_, revision, it)| (ChangeId { revision, order: 0 }, it));
        let (mut others, mut indexed) = (others.peekable(), self.indexed().peekable());
        core::iter::from_fn(move || {
            let next = indexed.peek().map(|it| (&it.change.key, it.at()));
            let earlier = others.next_if(|(at, it)| next.is_none_or(|next| (&it.key, *at) < next));
            earlier.or_else(|| indexed.next().map(|it| (it.at(), &*it.change)))
        })
    }

    /// What the index has of the log.
    pub(super) fn indexed(&self) -> Iter<'_, Indexed> {
        self.index.since(0..self.index.0.len(), self.oldest())
    }

    /// Lets go of what the oldest write has replaced or deleted, which nobody can read any more.
    pub(super) fn forget_replaced(&mut self, sum: &mut Sum, oldest: KeyRevision) {
        let write = self.log.only(oldest);
        self.forget_before(sum, oldest.next());
        // They come back under the same names.
        for (at, change) in write.iter() {
            let start = self.index.position(&change.key, *at);
            let positions = start..start.saturating_add(1);
            if self.index.0.range(positions.clone()).any(|it| it.at() == *at) {
                self.index.0.remove(positions);
            }
        }
        for (position, (at, change)) in write.iter().enumerate() {
            // A key may change twice in one write, and the first result is stored with the second.
            let before = change.before.clone().filter(|entry| entry.modified == oldest);
            self.insert(sum, position, *at, Change { before, ..Change::clone(change) });
        }
    }

    /// The sum has to be computed anew afterwards.
    pub(super) fn make_lean(&mut self) {
        *self = Self { is_lean: true, ..self.clone() }.counted();
    }

    fn take(&self, sum: &mut Sum, (at, change): &Logged) {
        if self.is_lean {
            sum.take(Table::KeyChanges, &lean(*at, change));
        } else {
            sum.take(Table::KeyChanges, &(at, change));
        }
    }

    /// None once it is lean.
    pub(super) fn full_records(&self) -> impl Iterator<Item = (&ChangeId, &Arc<Change>)> {
        self.log.iter().take_while(|_| !self.is_lean)
    }

    /// None until it is lean.
    pub(super) fn lean_records(&self) -> impl Iterator<Item = LeanRef<'_>> {
        self.log.iter().take_while(|_| self.is_lean).map(|(at, change)| lean(*at, change))
    }

    /// The same in the order of a snapshot.
    pub(super) fn lean_by_key(&self) -> impl Iterator<Item = LeanRef<'_>> {
        let sorted = self.is_lean.then(|| self.by_key());
        sorted.into_iter().flatten().map(|(at, change)| lean(at, change))
    }
}

/// What a change counts for in a lean history, in bytes.
pub(super) fn lean_size(key: &[u8], before: Option<&Entry>) -> u64 {
    size(&[key, before.map_or(&[], |entry| &entry.value)]).saturating_add(INDEXED_BYTES)
}

const fn lean(at: ChangeId, change: &Change) -> LeanRef<'_> {
    ((&change.key, at), (&change.before, change.after.is_some()))
}
