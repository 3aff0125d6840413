//! Changes of keys in two orders: as they happened, for watches, and by key, for reads of the past
//! and for watches that few of them concern.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use super::command::KeyRange;
use super::record::{Change, ChangeId, Entry, KeyRevision};
use crate::octets::Octets;
use crate::tree::{Iter, Marks, Record, Tree};

/// Of a key that is overwritten again and again, one version in so many is indexed.
pub(super) const INDEXED_EVERY: u8 = 16;

pub(super) type Logged = (ChangeId, Arc<Change>);

/// Changes in the order in which they happened. A clone shares them.
#[derive(Debug, Clone, Default)]
pub struct ChangeLog(pub(super) Tree<Logged>);

/// Those of them for which [`is_indexed`] holds, by key and then in order.
#[derive(Debug, Clone, Default)]
pub(super) struct ChangeIndex(pub(super) Tree<Indexed>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Indexed {
    /// The fields of its [`ChangeId`], apart so that `growth` fits into the padding.
    revision: KeyRevision,
    order: u32,
    pub(super) change: Arc<Change>,
    /// By how much it has raised the number of keys; here so that counting follows no pointer.
    pub(super) growth: i8,
}

impl Record for Indexed {
    type Key = (Octets, ChangeId);

    fn key(&self) -> Self::Key {
        (self.change.key.clone(), self.at())
    }

    /// Its revision, and the same again if it has created or deleted its key.
    fn marks(&self) -> Marks {
        let revision = self.revision.0;
        [revision, if self.growth == 0 { 0 } else { revision }]
    }
}

impl Indexed {
    pub(super) fn new(at: ChangeId, change: Arc<Change>) -> Self {
        let growth = i8::from(change.after.is_some()).wrapping_sub(change.before.is_some().into());
        Self { revision: at.revision, order: at.order, change, growth }
    }

    pub(super) const fn at(&self) -> ChangeId {
        ChangeId { revision: self.revision, order: self.order }
    }
}

/// To index every put took a quarter of apply's time. One that overwrites a key at the start of its
/// write can do without: the entry that it made names its revision, by which the log finds it.
pub(super) fn is_indexed(at: ChangeId, change: &Change) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else { return true };
    at.order > 0
        || before.modified >= at.revision
        || after.version.cast_unsigned().is_multiple_of(INDEXED_EVERY.into())
}

/// From changes that are in order.
impl FromIterator<(ChangeId, Arc<Change>)> for ChangeLog {
    fn from_iter<I: IntoIterator<Item = (ChangeId, Arc<Change>)>>(changes: I) -> Self {
        Self(changes.into_iter().collect())
    }
}

impl ChangeLog {
    /// All of them.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&ChangeId, &Arc<Change>)> {
        self.range(0..self.0.len())
    }

    /// Those at these positions.
    pub fn range(
        &self,
        positions: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = (&ChangeId, &Arc<Change>)> {
        self.0.range(positions).map(|(at, change)| (at, change))
    }

    /// Those of this revision and of later ones.
    pub fn since(
        &self,
        revision: KeyRevision,
    ) -> impl DoubleEndedIterator<Item = (&ChangeId, &Arc<Change>)> {
        self.range(self.position(revision)..self.0.len())
    }

    /// The puts that led to this entry of a key since its last indexed change, newest first.
    pub(super) fn unindexed<'a>(
        &'a self,
        key: &Octets,
        mut entry: Option<&'a Arc<Entry>>,
        since: KeyRevision,
    ) -> impl Iterator<Item = (ChangeId, &'a Arc<Change>)> {
        core::iter::from_fn(move || {
            let made = entry.take().filter(|it| it.modified >= since)?;
            let wanted = ChangeId { revision: made.modified, order: 0 };
            let (at, change) = self.0.last_before(|at| *at <= wanted)?;
            let has_made_it = *at == wanted
                && change.key == *key
                && change.after.as_ref().is_some_and(|after| after.version == made.version);
            (has_made_it && !is_indexed(wanted, change)).then(|| {
                entry = change.before.as_ref();
                (wanted, change)
            })
        })
    }

    /// Newest first.
    pub(crate) fn last(&self, count: usize) -> impl Iterator<Item = (ChangeId, Arc<Change>)> {
        self.iter().rev().take(count).map(|(at, change)| (*at, Arc::clone(change)))
    }

    /// How many [`Self::since`] gives.
    #[must_use]
    pub fn count_since(&self, revision: KeyRevision) -> usize {
        self.0.len().saturating_sub(self.position(revision))
    }

    /// One write, without keeping the others alive.
    #[must_use]
    pub fn only(&self, revision: KeyRevision) -> Self {
        Self(self.0.slice(self.position(revision)..self.position(revision.next())))
    }

    /// Adds a change that is later than all others.
    pub fn push(&mut self, at: ChangeId, change: Arc<Change>) {
        self.0.insert(self.0.len(), (at, change));
    }

    /// Drops the changes of earlier revisions.
    pub fn forget_before(&mut self, revision: KeyRevision) {
        self.0.remove(0..self.position(revision));
    }

    pub(super) fn position(&self, revision: KeyRevision) -> usize {
        self.0.seek(|at| at.revision < revision).0
    }
}

impl ChangeIndex {
    pub(super) fn of(log: &ChangeLog) -> Self {
        let index = |(at, change): (&ChangeId, &Arc<Change>)| Indexed::new(*at, Arc::clone(change));
        let mut all: Vec<Indexed> =
            log.iter().filter(|(at, it)| is_indexed(**at, it)).map(index).collect();
        all.sort_by(|one, other| (&one.change.key, one.at()).cmp(&(&other.change.key, other.at())));
        Self(all.into_iter().collect())
    }

    pub(super) fn positions(&self, keys: &KeyRange) -> Range<usize> {
        let start = self.count_before(|key, _| *key < keys.key);
        start..self.count_before(|key, _| keys.reaches(key)).max(start)
    }

    /// Those at these positions from a revision on.
    pub(super) fn since(&self, positions: Range<usize>, since: KeyRevision) -> Iter<'_, Indexed> {
        self.0.marked(positions, [since.0.saturating_sub(1), i64::MIN])
    }

    /// Removes what is older than `oldest` from these positions; returns the one that follows.
    pub(super) fn sweep(&mut self, positions: Range<usize>, oldest: KeyRevision) -> usize {
        let (mut runs, mut next) = (Vec::new(), positions.start);
        for indexed in self.0.range(positions) {
            match runs.last_mut() {
                _ if indexed.revision >= oldest => next = next.saturating_add(1),
                Some(Range { start, end }) if *start == next => {
                    *end = usize::saturating_add(*end, 1)
                }
                Some(_) | None => runs.push(next..next.saturating_add(1)),
            }
        }
        // Each run is counted as if those before it were gone.
        runs.into_iter().for_each(|run| self.0.remove(run));
        if next < self.0.len() { next } else { 0 }
    }

    /// Where this change is, or belongs.
    pub(super) fn position(&self, key: &Octets, at: ChangeId) -> usize {
        self.count_before(|other, then| (other, then) < (key, at))
    }

    fn count_before(&self, is_before: impl Fn(&Octets, ChangeId) -> bool) -> usize {
        self.0.seek_by(|(key, at)| is_before(key, *at), |it| is_before(&it.change.key, it.at())).0
    }

    /// The first indexed change of a key after a revision.
    pub(super) fn first_after(&self, key: &Octets, revision: KeyRevision) -> Option<&Change> {
        let start = self.position(key, ChangeId { revision: revision.next(), order: 0 });
        let found = self.0.range(start..self.0.len()).next()?;
        (found.change.key == *key).then_some(&*found.change)
    }
}
