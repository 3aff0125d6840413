//! A past state beside the present one. It shares all entries that are the same in both, so its
//! memory follows what has changed. No result of apply depends on that.

use alloc::sync::Arc;

use super::record::Entry;
use super::tables::{Entries, Keys, Present};
use crate::octets::Octets;

/// Turns a clone of some keys into those of a snapshot, as its sections arrive.
#[derive(Debug, Default)]
pub struct Beside {
    like: Entries,
    /// How many records of `like` are dealt with.
    passed: usize,
    /// The first `done` of the snapshot, and then the rest of `like`.
    pub(super) entries: Entries,
    done: usize,
}

impl Beside {
    pub(crate) fn of(like: &Keys) -> Self {
        Self { like: like.entries.clone(), entries: like.entries.clone(), ..Self::default() }
    }

    /// Records must ascend, over all calls.
    pub(super) fn take(&mut self, records: impl Iterator<Item = (Octets, Arc<Entry>)>) {
        let mut like = self.like.range(self.passed..self.like.len()).peekable();
        for (key, entry) in records {
            let absent = core::iter::from_fn(|| like.next_if(|it| it.0 < key)).count();
            self.entries.remove(self.done..self.done.saturating_add(absent));
            let found = like.next_if(|it| it.0 == key);
            match found {
                Some(Present(_, same)) if *same == entry => {}
                Some(Present(key, _)) => {
                    self.entries.replace(self.done, Present(key.clone(), entry));
                }
                None => self.entries.insert(self.done, Present(key, entry)),
            }
            self.passed = self.passed.saturating_add(absent).saturating_add(found.is_some().into());
            self.done = self.done.saturating_add(1);
        }
    }

    /// There are no more records.
    pub(super) fn close(&mut self) {
        self.entries.remove(self.done..self.entries.len());
    }
}

impl Keys {
    pub(crate) fn share_with(&mut self, like: &Self) {
        self.like = like.entries.clone();
    }
}
