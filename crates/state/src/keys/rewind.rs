//! The keys of an earlier moment, from their history, and what differs between two moments. Both
//! cost as much as has changed, since the moments share all else. Apply never calls this.

use alloc::sync::Arc;

use super::command::{KeysCommand, Operation};
use super::record::{Change, Entry, KeyRevision};
use super::tables::{Counter, Keys, Present};
use super::undo::UndoStep;
use crate::epoch::Revision;
use crate::octets::Octets;
use crate::weight;

/// What a key that is put back takes in a leaf that is half full.
const PUT_BACK_BYTES: usize = 64;
/// A copy of a leaf, and the part of that which belongs to one key.
const LEAF_BYTES: usize = 768;
const IN_LEAF_BYTES: usize = 32;

/// A key, and its entry at each of two moments.
pub type KeyPair<'a> = (&'a Octets, Option<&'a Arc<Entry>>, Option<&'a Arc<Entry>>);

impl Keys {
    /// The entries as they were after a write; none: the history lacks something since. The losses
    /// after revision `at` of the state are taken back too, and nothing else.
    #[must_use]
    pub fn rewound(&self, revision: KeyRevision, at: Revision) -> Option<Self> {
        if revision.next() < self.kept_from() || revision > self.revision() {
            return None;
        }
        let mut keys = self.clone();
        for (_, change) in self.history.log.range(self.later_than(revision)).rev() {
            // A compaction lets go of what its own revision has replaced.
            if change.before.is_none() && change.after.as_ref().is_none_or(|it| it.version != 1) {
                return None;
            }
            keys.take_back(change);
        }
        keys.counters.insert(Counter::Revision, revision.0.try_into().ok()?);
        if self.lost.values().any(|loss| loss.revision > at) {
            let earlier = self.lost.iter().filter(|(_, loss)| loss.revision <= at);
            keys.lost = earlier.map(|(key, loss)| (key.clone(), loss.clone())).collect();
        }
        Some(keys)
    }

    /// What [`Self::rewound`] allocates, in bytes, about.
    #[must_use]
    pub fn rewinding_bytes(&self, revision: KeyRevision) -> u64 {
        let changes = self.later_than(revision).len();
        let copied =
            changes.saturating_mul(LEAF_BYTES).min(self.len().saturating_mul(IN_LEAF_BYTES));
        let bytes = changes.saturating_mul(PUT_BACK_BYTES).saturating_add(copied);
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    /// What apply allocates for a command beyond a multiple of its own size, in bytes, about.
    #[must_use]
    pub fn applying_bytes(&self, command: &KeysCommand) -> u64 {
        if let KeysCommand::Undo { step: UndoStep::Commit(_), .. } = command {
            return self.undo_commit_bytes();
        }
        let KeysCommand::Transact(transaction) = command else { return 0 };
        let deletes = transaction.operations().filter_map(|operation| {
            let Operation::Delete { keys } = operation else { return None };
            let count = if keys.is_one() { 1 } else { self.count(keys) };
            Some(u64::try_from(count).ok()?.saturating_mul(weight::of_delete(&[])))
        });
        deletes.fold(0, u64::saturating_add)
    }

    /// The keys whose entries differ, ascending.
    pub fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = KeyPair<'a>> {
        self.unshared(other).filter(|(_, own, other)| own != other)
    }

    /// All keys that [`Self::differences`] looks at.
    pub fn unshared<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = KeyPair<'a>> {
        self.entries.unshared(&other.entries).filter_map(|(own, other)| {
            Some((&own.or(other)?.0, own.map(|it| &it.1), other.map(|it| &it.1)))
        })
    }

    /// Only the entries whose keys begin so, to be compared.
    #[must_use]
    pub fn only_under(&self, prefix: &[u8]) -> Self {
        let start = self.entries.seek(|key| **key < *prefix).0;
        let end = self.entries.seek(|key| **key < *prefix || key.starts_with(prefix)).0;
        Self { entries: self.entries.slice(start..end), ..Self::default() }
    }

    /// Positions in the log, which goes on beyond keys that are rewound.
    fn later_than(&self, revision: KeyRevision) -> core::ops::Range<usize> {
        let [start, end] =
            [revision, self.revision()].map(|it| self.history.log.position(it.next()));
        start..end
    }

    fn take_back(&mut self, Change { key, before, after }: &Change) {
        let start = self.entries.seek(|other| other < key).0;
        after.iter().for_each(|entry| self.derived.entry(key, entry, false));
        before.iter().for_each(|entry| self.derived.entry(key, entry, true));
        match (before.clone().map(|entry| Present(key.clone(), entry)), after) {
            (Some(before), Some(_)) => drop(self.entries.replace(start, before)),
            (Some(before), None) => self.entries.insert(start, before),
            (None, _) => self.entries.remove(start..start.saturating_add(1)),
        }
    }
}
