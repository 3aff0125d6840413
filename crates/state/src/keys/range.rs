//! Reading the key space: ranges as they are now or were at a revision that is still kept. A read
//! is a [`Scan`] that costs nothing until it is walked, so that apply never pays for an answer.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::iter;
use core::ops::Range;

use super::answer::{Pair, RangeAnswer};
use super::changes::{ChangeIndex, ChangeLog, INDEXED_EVERY, Indexed};
use super::command::{Field, KeyRange, Order, RangeQuery};
use super::record::{Change, ChangeId, Entry, KeyRevision};
use super::reject::KeysRejection;
use super::tables::{Entries, Keys, Present};
use crate::octets::Octets;
use crate::tree::Iter;

/// A key that a scan has found.
pub type Found<'a> = (&'a Octets, &'a Arc<Entry>);

/// A query, and the keys as they were when it was asked.
#[derive(Debug, Clone)]
pub struct Scan {
    query: RangeQuery,
    revision: KeyRevision,
    entries: Entries,
    positions: Range<usize>,
    /// Empty for a read of the present, as is the index.
    log: ChangeLog,
    index: ChangeIndex,
    index_positions: Range<usize>,
    later_changes: usize,
}

impl Keys {
    /// Answers a reader at once.
    ///
    /// # Errors
    /// See [`Self::scan`].
    pub fn range(&self, query: &RangeQuery) -> Result<RangeAnswer, KeysRejection> {
        Ok(self.scan(query)?.collect())
    }

    /// # Errors
    /// [`KeysRejection`] when the key is empty or the revision can't be read.
    pub fn scan(&self, query: &RangeQuery) -> Result<Scan, KeysRejection> {
        self.check_range(query)?;
        Ok(self.scan_checked(query))
    }

    /// How many of these keys there are.
    #[must_use]
    pub fn count(&self, keys: &KeyRange) -> usize {
        self.positions(keys).len()
    }

    /// Whether it can be answered.
    pub(super) fn check_range(&self, query: &RangeQuery) -> Result<(), KeysRejection> {
        if query.keys.key.is_empty() {
            return Err(KeysRejection::EmptyKey);
        }
        let (present, kept) = (self.revision(), self.kept_from());
        if query.revision > present.0 {
            return Err(KeysRejection::FutureRevision { present });
        }
        if query.revision > 0 && query.revision < kept.0 {
            return Err(KeysRejection::Compacted { kept });
        }
        Ok(())
    }

    pub(super) fn scan_checked(&self, query: &RangeQuery) -> Scan {
        let (index, log) = if query.revision > 0 && query.revision < self.revision().0 {
            (self.history.index.clone(), self.history.log.clone())
        } else {
            Default::default()
        };
        Scan {
            query: query.clone(),
            revision: self.revision(),
            entries: self.entries.clone(),
            positions: self.positions(&query.keys),
            index_positions: index.positions(&query.keys),
            index,
            later_changes: log.count_since(KeyRevision(query.revision).next()),
            log,
        }
    }

    /// Keys of a range, ascending.
    pub(super) fn of_range(&self, keys: &KeyRange) -> impl Iterator<Item = Found<'_>> {
        self.entries.range(self.positions(keys)).map(Present::found)
    }

    pub(super) fn positions(&self, keys: &KeyRange) -> Range<usize> {
        if keys.is_one() {
            let (end, last) = self.entries.seek(|key| *key <= keys.key);
            return end.saturating_sub(last.is_some_and(|it| it.0 == keys.key).into())..end;
        }
        let start = self.entries.seek(|key| *key < keys.key).0;
        start..self.entries.seek(|key| keys.reaches(key)).0.max(start)
    }
}

impl Scan {
    /// What was asked.
    #[must_use]
    pub const fn query(&self) -> &RangeQuery {
        &self.query
    }

    /// Where the key space was, whichever revision is read.
    #[must_use]
    pub const fn revision(&self) -> KeyRevision {
        self.revision
    }

    /// How many keys the answer has at most.
    #[must_use]
    pub fn limit(&self) -> usize {
        usize::try_from(self.query.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX)
    }

    /// How many records [`Self::collect`] looks at, at most.
    #[must_use]
    pub fn cost(&self) -> usize {
        let walked = self.keys_max().saturating_mul(INDEXED_EVERY.into()).min(self.later_changes);
        self.keys_max().saturating_add(walked)
    }

    /// How many of those are keys.
    #[must_use]
    pub fn keys_max(&self) -> usize {
        if self.query.keys.is_one() {
            1
        } else {
            self.positions.len().min(self.wanted()).saturating_add(self.count_cost())
        }
    }

    /// After how many keys the answer is known.
    fn wanted(&self) -> usize {
        let query = &self.query;
        match query.sort_by {
            _ if query.count_only => 0,
            Field::Key if query.modified == (0, 0) && query.created == (0, 0) => self.limit(),
            Field::Key | Field::Version | Field::Created | Field::Modified | Field::Value => {
                usize::MAX
            }
        }
    }

    /// How many records [`Self::count`] looks at, at most.
    #[must_use]
    pub fn count_cost(&self) -> usize {
        self.index_positions.len().min(self.later_changes)
    }

    /// How many keys the range has, whatever the limit and the filters.
    #[must_use]
    pub fn count(&self) -> usize {
        if self.query.keys.is_one() && self.later_changes > 0 {
            return self.keys(|_, _| {}).flatten().count();
        }
        let growth: isize = self.created_or_deleted().map(|it| isize::from(it.growth)).sum();
        self.positions.len().saturating_sub_signed(growth)
    }

    /// The keys that pass the filters, without the limit. They ascend, unless they are to be sorted
    /// by key the other way. What is passed over gives `None`, so that no step takes long.
    pub fn steps(&self) -> impl Iterator<Item = Option<Found<'_>>> {
        let passes = |(_, entry): &Found<'_>| {
            within(entry.modified, self.query.modified) && within(entry.created, self.query.created)
        };
        self.keys(|_, _| {})
            .take_while(|_| !self.query.count_only)
            .map(move |found| found.filter(passes))
    }

    /// The whole answer.
    #[must_use]
    pub fn collect(&self) -> RangeAnswer {
        let (query, mut found) = (&self.query, Vec::new());
        let wanted = self.limit().saturating_add(1);
        if query.sort_by == Field::Key {
            found.extend(self.steps().flatten().take(wanted));
        } else {
            for next in self.steps().flatten() {
                found.push(next);
                if found.len() > wanted.saturating_mul(2) {
                    sort(&mut found, query);
                    found.truncate(wanted);
                }
            }
            sort(&mut found, query);
        }
        let (more, keys_only) = (found.len() > self.limit(), query.keys_only);
        let pairs = found.into_iter().take(self.limit()).map(Pair::from).collect();
        RangeAnswer { revision: self.revision, pairs, more, count: self.count(), keys_only }
    }

    /// Lets go of all keys outside its range, before it waits for a client. Afterwards
    /// [`Self::steps`] is right only up to the first key beyond the limit.
    pub fn narrow(&mut self) {
        self.entries = self.entries.slice(self.positions.clone());
        self.index.0 = self.index.0.slice(self.index_positions.clone());
        (self.positions, self.index_positions) = (0..self.entries.len(), 0..self.index.0.len());
        let written = [self.query.revision, i64::MIN];
        let is_changed = self.later_changes > 0
            && (self.index.0.marked(self.index_positions.clone(), written).next().is_some()
                || self.entries.marked(self.positions.clone(), written).next().is_some());
        let mut needed = Vec::new();
        if is_changed {
            let found = self.keys(|at, change| needed.push((at, Arc::clone(change)))).flatten();
            found.take(self.wanted().saturating_add(1)).for_each(drop);
        }
        needed.sort_by_key(|(at, _)| *at);
        self.log = needed.into_iter().collect();
    }

    /// How many records [`Self::narrow`] looks at, beside a few.
    #[must_use]
    pub fn narrow_cost(&self) -> usize {
        if self.later_changes > 0 { self.cost() } else { 0 }
    }

    /// Of a key that has changed since the revision. `present` counts if no change is indexed.
    fn held_then<'a>(
        &'a self,
        key: &Octets,
        present: Option<&'a Arc<Entry>>,
        mut walked: impl FnMut(ChangeId, &Arc<Change>),
    ) -> Option<&'a Arc<Entry>> {
        let wanted = KeyRevision(self.query.revision);
        let later = self.index.first_after(key, wanted).map_or(present, |it| it.before.as_ref());
        self.log.unindexed(key, later, wanted.next()).fold(later, |_, (at, change)| {
            walked(at, change);
            change.before.as_ref()
        })
    }

    fn created_or_deleted(&self) -> Iter<'_, Indexed> {
        self.index.0.marked(self.index_positions.clone(), [self.query.revision; 2])
    }

    /// Whatever existed at the revision either exists now, or has been deleted since.
    fn keys(
        &self,
        mut walked: impl FnMut(ChangeId, &Arc<Change>),
    ) -> impl Iterator<Item = Option<Found<'_>>> {
        let (query, wanted) = (&self.query, KeyRevision(self.query.revision));
        let descends = query.sort_by == Field::Key && query.order == Some(Order::Descending);
        let mut present = directed(self.entries.range(self.positions.clone()), descends).peekable();
        let mut changed = directed(self.created_or_deleted(), descends).peekable();
        let mut last = None;
        let all = iter::from_fn(move || {
            let other = changed.peek().map(|it| &it.change.key);
            let is_first = |key: &Octets| other.is_none_or(|other| (key < other) != descends);
            let (key, entry) = match present.next_if(|it| is_first(&it.0)) {
                Some(Present(key, entry)) => (key, Some(entry)),
                None => (&changed.next()?.change.key, None),
            };
            let entry = match entry {
                Some(entry) if wanted.0 <= 0 || entry.modified <= wanted => Some(entry),
                _ if last.replace(key) == Some(key) => None,
                _ => self.held_then(key, entry, &mut walked),
            };
            Some(entry.map(|entry| (key, entry)))
        });
        all.take(if query.keys.is_one() { 1 } else { usize::MAX })
    }
}

impl PartialEq for Scan {
    fn eq(&self, other: &Self) -> bool {
        self.collect() == other.collect()
    }
}

impl Eq for Scan {}

fn directed<I: DoubleEndedIterator>(mut all: I, descends: bool) -> impl Iterator<Item = I::Item> {
    iter::from_fn(move || if descends { all.next_back() } else { all.next() })
}

const fn within(revision: KeyRevision, (least, most): (i64, i64)) -> bool {
    (least == 0 || revision.0 >= least) && (most == 0 || revision.0 <= most)
}

/// Keys that are alike in the field asked for go on ascending.
fn sort(found: &mut [Found<'_>], query: &RangeQuery) {
    found.sort_by(|(key, one), (other_key, other)| {
        let ordering = match query.sort_by {
            Field::Key => key.cmp(other_key),
            Field::Version => one.version.cmp(&other.version),
            Field::Created => one.created.cmp(&other.created),
            Field::Modified => one.modified.cmp(&other.modified),
            Field::Value => one.value.cmp(&other.value),
        };
        if query.order == Some(Order::Descending) { ordering.reverse() } else { ordering }
    });
}
