//! Ordered maps and sets: filled from records that are sorted already, and kept in step with
//! records that come and go. Holds no rule.

use alloc::collections::VecDeque;

use imbl::{OrdMap, OrdSet};

/// Whether a record comes or goes: what is derived from it is added or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Add,
    Remove,
}

impl Change {
    /// Counts up or down.
    pub(crate) fn count<N: Number>(self, number: &mut N, by: N) {
        *number = match self {
            Self::Add => number.plus(by),
            Self::Remove => number.minus(by),
        };
    }

    /// Puts a value into a set, or takes it out.
    pub(crate) fn in_set<T: Ord + Clone>(self, values: &mut OrdSet<T>, value: T) {
        match self {
            Self::Add => values.insert(value),
            Self::Remove => values.remove(&value),
        };
    }

    /// The same for one of many sets; an empty one is not kept.
    pub(crate) fn in_set_of<K: Ord + Clone, T: Ord + Clone>(
        self,
        sets: &mut OrdMap<K, OrdSet<T>>,
        key: K,
        value: &T,
    ) {
        if self == Self::Add {
            sets.entry(key).or_default().insert(value.clone());
            return;
        }
        let Some(values) = sets.get_mut(&key) else { return };
        values.remove(value);
        if values.is_empty() {
            sets.remove(&key);
        }
    }
}

/// A number that stays within its range.
pub(crate) trait Number: Copy {
    fn plus(self, by: Self) -> Self;
    fn minus(self, by: Self) -> Self;
}

impl Number for u32 {
    fn plus(self, by: Self) -> Self {
        self.saturating_add(by)
    }
    fn minus(self, by: Self) -> Self {
        self.saturating_sub(by)
    }
}

impl Number for u64 {
    fn plus(self, by: Self) -> Self {
        self.saturating_add(by)
    }
    fn minus(self, by: Self) -> Self {
        self.saturating_sub(by)
    }
}

/// A map that can be built from records that ascend by key.
pub(crate) trait FromSorted<K, V> {
    fn from_sorted(sorted: impl IntoIterator<Item = (K, V)>) -> Self;
}

impl<K: Ord + Clone, V: Clone> FromSorted<K, V> for OrdMap<K, V> {
    fn from_sorted(sorted: impl IntoIterator<Item = (K, V)>) -> Self {
        from_sorted(sorted)
    }
}

/// How far the records that fill leaves stay behind those that make them split: more than the last
/// leaf can hold, and few enough that the leaves are still in the cache of the processor.
const BEHIND: usize = 32;

/// A map of records that ascend by key: every second one makes leaves split, the others follow and
/// fill the halves. Half the memory of inserting them in order.
pub fn from_sorted<K: Ord + Clone, V: Clone>(
    sorted: impl IntoIterator<Item = (K, V)>,
) -> OrdMap<K, V> {
    let mut map = OrdMap::new();
    let mut others = VecDeque::with_capacity(BEHIND.saturating_add(1));
    let mut records = sorted.into_iter();
    while let Some((key, value)) = records.next() {
        map.insert(key, value);
        others.extend(records.next());
        if others.len() > BEHIND
            && let Some((key, value)) = others.pop_front()
        {
            map.insert(key, value);
        }
    }
    for (key, value) in others {
        map.insert(key, value);
    }
    map
}
