//! Copies keys and values to new places on the heap. When most of their neighbours there are gone,
//! the few that stay would keep all that memory in use. Nothing that can be read changes.

use alloc::sync::{Arc, Weak};

use super::record::Entry;
use super::tables::{Keys, Present, size};
use super::value::Value;
use crate::octets::Octets;

/// How far a copy of all keys has come. The default is its beginning.
#[derive(Debug, Default)]
pub struct Repack {
    position: usize,
    /// One of the entries that the last step has copied.
    original: Weak<Entry>,
}

impl Keys {
    /// Copies about so many bytes more; none: that was the rest. Whoever holds an older state keeps
    /// each original beside its copy, so a step waits until those of the last one are freed.
    pub(crate) fn repack(&mut self, from: Repack, mut bytes: u64) -> Option<Repack> {
        if from.original.strong_count() > 0 {
            return Some(from);
        }
        let (old, oldest) = (self.entries.clone(), self.history.oldest());
        let Repack { position: from, mut original } = from;
        for (position, Present(key, entry)) in (from..usize::MAX).zip(old.range(from..old.len())) {
            if bytes == 0 {
                return Some(Repack { position, original });
            }
            bytes = bytes.saturating_sub(size(&[key, &entry.value]));
            // The history and the index of leases would keep the original beside the copy.
            if entry.modified >= oldest {
                continue;
            }
            original = Arc::downgrade(entry);
            let key = if entry.lease().is_some() { key.clone() } else { Octets::from(&**key) };
            let (value, owner) = (Value::from(&*entry.value), entry.owner.clone());
            self.entries.renew(position, Present(key, Arc::new(Entry { value, owner, ..**entry })));
        }
        None
    }
}
