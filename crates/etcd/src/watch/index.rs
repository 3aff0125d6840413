//! Finds the ranges that some keys lie in. Each range is filed under the prefix that all its keys
//! share, which for a single key or a prefix leaves nothing to search.

use std::collections::{BTreeMap, BTreeSet};

use state::keys::command::KeyRange;
use state::octets::Octets;

/// By the length of the prefix, the prefix, and who watches.
#[derive(Debug)]
pub(super) struct Index<T>(BTreeMap<usize, BTreeMap<Octets, BTreeMap<T, KeyRange>>>);

impl<T> Default for Index<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Ord + Copy> Index<T> {
    pub(super) fn insert(&mut self, watcher: T, keys: &KeyRange) {
        let prefix = prefix(keys);
        let ranges = self.0.entry(prefix.len()).or_default().entry(prefix.into()).or_default();
        ranges.insert(watcher, keys.clone());
    }

    pub(super) fn remove(&mut self, watcher: T, keys: &KeyRange) {
        let prefix = prefix(keys);
        let Some(prefixes) = self.0.get_mut(&prefix.len()) else { return };
        let Some(ranges) = prefixes.get_mut(prefix) else { return };
        ranges.remove(&watcher);
        if ranges.is_empty() {
            prefixes.remove(prefix);
        }
        if prefixes.is_empty() {
            self.0.remove(&prefix.len());
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = T> {
        self.0.values().flat_map(BTreeMap::values).flat_map(BTreeMap::keys).copied()
    }

    /// Adds those who watch any of these ascending keys.
    pub(super) fn find(&self, keys: &[&[u8]], found: &mut BTreeSet<T>) {
        use std::ops::Bound::{Included, Unbounded};
        let first_from = |start: &[u8]| keys.get(keys.partition_point(|key| *key < start));
        let longest = keys.iter().map(|key| key.len()).max().unwrap_or_default();
        for (length, prefixes) in self.0.range(..=longest) {
            // Keys and prefixes leap over each other, so the shorter list bounds the work.
            let mut rest = keys;
            while let Some(start) = rest.first().map(|key| key.get(..*length).unwrap_or(key))
                && let Some((prefix, ranges)) =
                    prefixes.range::<[u8], _>((Included(start), Unbounded)).next()
            {
                if first_from(prefix).is_some_and(|key| key.starts_with(prefix)) {
                    let is_hit =
                        |it: &KeyRange| first_from(&it.key).is_some_and(|key| it.contains(key));
                    found.extend(ranges.iter().filter(|it| is_hit(it.1)).map(|it| *it.0));
                }
                rest = &rest
                    [rest.partition_point(|key| **key < **prefix || key.starts_with(prefix))..];
            }
        }
    }
}

fn prefix(keys: &KeyRange) -> &[u8] {
    let shared = keys.key.iter().zip(&*keys.end).take_while(|(one, other)| one == other).count();
    match (&*keys.end, keys.key.get(shared), &keys.end[shared..]) {
        ([], ..) => &keys.key,
        ([0], ..) => &[],
        (_, Some(byte), [last]) if byte.checked_add(1) == Some(*last) => &keys.key[..=shared],
        _ => &keys.key[..shared],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_finds_exactly_the_ranges_that_contain_a_key() {
        let mut words = vec![Vec::new()];
        for at in 0..13 {
            words.extend([0, 1, 255].map(|byte| [&words[at][..], &[byte]].concat()));
        }
        words.sort();
        let range = |key: &[u8], end: &[u8]| KeyRange { key: key.into(), end: end.into() };
        let ranges = words[1..].iter().flat_map(|key| words.iter().map(|end| range(key, end)));
        let (ranges, mut index): (Vec<_>, _) = (ranges.enumerate().collect(), Index::default());
        ranges.iter().for_each(|(number, keys)| index.insert(*number, keys));
        for (start, step) in (1..words.len()).flat_map(|start| [1, 7, 100].map(|it| (start, it))) {
            let keys: Vec<&[u8]> = words[start..].iter().step_by(step).map(|it| &it[..]).collect();
            let mut found = BTreeSet::new();
            index.find(&keys, &mut found);
            let hit = ranges.iter().filter(|it| keys.iter().any(|key| it.1.contains(key)));
            assert_eq!(found, hit.map(|it| it.0).collect(), "{keys:?}");
        }
        ranges.iter().for_each(|(number, keys)| index.remove(*number, keys));
        assert!(index.0.is_empty());
    }
}
