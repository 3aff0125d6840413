//! Finds the changes of keys. The index has only some; from each of those, and from the present
//! entry, a short walk back through the log finds the others.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::changes::ChangeLog;
use super::command::KeyRange;
use super::record::{Change, ChangeId, KeyRevision};
use super::tables::{Keys, Present};
use crate::octets::Octets;

impl Keys {
    /// The changes of these keys from a revision on; none: there are more than `max`.
    #[must_use]
    pub fn changes_of(&self, keys: &KeyRange, since: KeyRevision, max: usize) -> Option<ChangeLog> {
        let (log, index) = (&self.history.log, &self.history.index);
        let since = since.max(self.history.oldest());
        let earlier = index.since(index.positions(keys), since).flat_map(|it| {
            let run = log.unindexed(&it.change.key, it.change.before.as_ref(), since);
            run.chain([(it.at(), &it.change)])
        });
        let written = [since.0.saturating_sub(1), i64::MIN];
        let present = self.entries.marked(self.positions(keys), written);
        let latest = present.flat_map(|Present(key, entry)| log.unindexed(key, Some(entry), since));
        let mut found = Vec::from_iter(earlier.chain(latest).take(max.saturating_add(1)));
        (found.len() <= max).then(|| {
            found.sort_by_key(|(at, _)| *at);
            found.into_iter().map(|(at, change)| (at, Arc::clone(change))).collect()
        })
    }

    /// The kept changes of one key, in order.
    pub fn history_of(&self, key: &[u8]) -> impl DoubleEndedIterator<Item = (ChangeId, &Change)> {
        let (log, index, since) = (&self.history.log, &self.history.index, self.history.oldest());
        let indexed = index.since(index.positions(&KeyRange::one(key)), since);
        let ends = indexed.map(|it| (Some((it.at(), &it.change)), it.change.before.as_ref()));
        let (ends, key) = (ends.chain([(None, self.get(key))]), Octets::from(key));
        ends.flat_map(move |(indexed, entry)| {
            let run = Vec::from_iter(log.unindexed(&key, entry, since));
            run.into_iter().rev().chain(indexed).map(|(at, change)| (at, &**change))
        })
    }
}
