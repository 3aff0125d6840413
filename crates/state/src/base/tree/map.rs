//! An ordered map on the tree, for the tables with a record for each segment and for those that
//! each put walks. The library's map has leaves of one size, which ascending keys leave half
//! empty, and it allocates for each range.

use core::fmt::{self, Debug};
use core::ops::{Bound, RangeBounds};

use imbl::ordmap::DiffItem;

use super::{Iter, Tree};
use crate::maps::FromSorted;

/// A persistent ordered map that takes little more memory than its records.
#[derive(Clone)]
pub struct DenseMap<K: Clone + Debug, V: Clone>(Tree<(K, V)>);

impl<K: Ord + Clone + Debug, V: Clone> DenseMap<K, V> {
    /// How many records it has.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        let (found, value) = self.0.last_before(|other| other <= key)?;
        (found == key).then_some(value)
    }

    /// Whether the key has a value.
    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    /// All records, ascending.
    pub fn iter(&self) -> Records<'_, K, V> {
        self.range(..)
    }

    /// All keys, ascending.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// All values, in the order of their keys.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// The records of these keys, ascending.
    pub fn range(&self, keys: impl RangeBounds<K>) -> Records<'_, K, V> {
        let before = |key: &K| self.0.seek(|other| other < key).0;
        let start = match keys.start_bound() {
            Bound::Included(key) => before(key),
            Bound::Excluded(key) => self.through(key).0,
            Bound::Unbounded => 0,
        };
        let end = match keys.end_bound() {
            Bound::Included(key) => self.through(key).0,
            Bound::Excluded(key) => before(key),
            Bound::Unbounded => self.len(),
        };
        Records(self.0.range(start..end))
    }

    /// How many records these keys have, without walking them.
    pub(crate) fn count(&self, keys: core::ops::RangeInclusive<K>) -> usize {
        self.through(keys.end()).0.saturating_sub(self.0.seek(|other| other < keys.start()).0)
    }

    /// Returns the value that it replaces.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (end, old) = self.through(&key);
        if old.is_some() {
            return self.0.replace(end.saturating_sub(1), (key, value)).map(|(_, old)| old);
        }
        self.0.insert(end, (key, value));
        None
    }

    /// Returns the value that the key had.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let (end, old) = self.through(key);
        let old = old?.clone();
        self.0.remove(end.saturating_sub(1)..end);
        Some(old)
    }

    /// Whether one is an unchanged clone of the other. Members may differ in that.
    pub(crate) fn ptr_eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }

    /// What turns this map into the other, ascending. Skips the subtrees that they share.
    pub fn diff<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = DiffItem<'a, 'a, K, V>>
    where
        V: PartialEq,
    {
        self.0.unshared(&other.0).filter_map(|pair| match pair {
            (Some((key, old)), None) => Some(DiffItem::Remove(key, old)),
            (None, Some((key, new))) => Some(DiffItem::Add(key, new)),
            (Some((key, old)), Some((_, new))) if old != new => {
                Some(DiffItem::Update { old: (key, old), new: (key, new) })
            }
            (Some(_), Some(_)) | (None, None) => None,
        })
    }

    /// How many keys are not above this one, and its value.
    fn through(&self, key: &K) -> (usize, Option<&V>) {
        let (count, last) = self.0.seek(|other| other <= key);
        (count, last.filter(|(found, _)| found == key).map(|(_, value)| value))
    }
}

impl<K: Clone + Debug, V: Clone> Default for DenseMap<K, V> {
    fn default() -> Self {
        Self(Tree::default())
    }
}

impl<K: Clone + Debug, V: Clone> FromSorted<K, V> for DenseMap<K, V> {
    fn from_sorted(sorted: impl IntoIterator<Item = (K, V)>) -> Self {
        Self(sorted.into_iter().collect())
    }
}

impl<K: Ord + Clone + Debug, V: Clone + PartialEq> PartialEq for DenseMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.diff(other).next().is_none()
    }
}

impl<K: Ord + Clone + Debug, V: Clone + Eq> Eq for DenseMap<K, V> {}

impl<K: Ord + Clone + Debug, V: Clone + Debug> Debug for DenseMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<'a, K: Ord + Clone + Debug, V: Clone> IntoIterator for &'a DenseMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Records<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// See [`DenseMap::range`].
pub struct Records<'a, K: Clone + Debug, V: Clone>(Iter<'a, (K, V)>);

impl<'a, K: Clone + Debug, V: Clone> Iterator for Records<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|(key, value)| (key, value))
    }
}

impl<K: Clone + Debug, V: Clone> DoubleEndedIterator for Records<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.0.next_back().map(|(key, value)| (key, value))
    }
}
