//! A set of keys, made of ranges as etcd's requests and permissions give them.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// By their starts. No two touch.
#[derive(Default)]
pub(crate) struct Ranges(BTreeMap<Vec<u8>, End>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Before(Vec<u8>),
    Open,
}

impl Ranges {
    pub(crate) fn insert(&mut self, key: &[u8], end: &[u8]) {
        let (mut start, mut end) = (key.to_vec(), End::of(key, end));
        if !end.is_after(key) {
            return;
        }
        if let Some((earlier, _)) = self.last_from(key).filter(|(_, end)| end.reaches(key)) {
            start.clone_from(earlier);
        }
        while let Some((next, its_end)) = self.0.range(start.clone()..).next()
            && end.reaches(next)
        {
            end = end.max(its_end.clone());
            self.0.remove(&next.clone());
        }
        self.0.insert(start, end);
    }

    pub(crate) fn covers(&self, key: &[u8], end: &[u8]) -> bool {
        self.last_from(key).is_some_and(|(_, its)| its.is_after(key) && *its >= End::of(key, end))
    }

    fn last_from(&self, key: &[u8]) -> Option<(&Vec<u8>, &End)> {
        self.0.range::<[u8], _>((Unbounded, Included(key))).next_back()
    }
}

impl End {
    fn of(key: &[u8], end: &[u8]) -> Self {
        match end {
            [] => Self::Before([key, &[0]].concat()),
            [0] => Self::Open,
            _ => Self::Before(end.to_vec()),
        }
    }

    fn is_after(&self, key: &[u8]) -> bool {
        !matches!(self, Self::Before(end) if **end <= *key)
    }

    fn reaches(&self, key: &[u8]) -> bool {
        !matches!(self, Self::Before(end) if **end < *key)
    }
}

pub(crate) fn bounds<'a>(key: &'a [u8], end: &'a [u8]) -> (Bound<&'a [u8]>, Bound<&'a [u8]>) {
    match end {
        [] => (Included(key), Included(key)),
        [0] => (Included(key), Unbounded),
        _ => (Included(key), Excluded(end.max(key))),
    }
}
