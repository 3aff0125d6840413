//! Copies keys and values to new places on the heap. When most of their neighbours there are gone,
//! the few that stay would keep all that memory in use. Nothing that can be read changes.

use alloc::sync::Arc;

use super::record::Entry;
use super::tables::{Keys, Present, size};
use super::value::Value;
use crate::octets::Octets;

impl Keys {
    /// Copies about so many bytes, from the key at this position on. Returns where to go on; none:
    /// that was the rest.
    pub(crate) fn repack(&mut self, from: usize, mut bytes: u64) -> Option<usize> {
        let (old, oldest) = (self.entries.clone(), self.history.oldest());
        for (position, Present(key, entry)) in (from..usize::MAX).zip(old.range(from..old.len())) {
            if bytes == 0 {
                return Some(position);
            }
            bytes = bytes.saturating_sub(size(&[key, &entry.value]));
            // The history and the index of leases would keep the original beside the copy.
            if entry.modified >= oldest {
                continue;
            }
            let key = if entry.lease().is_some() { key.clone() } else { Octets::from(&**key) };
            let (value, owner) = (Value::from(&*entry.value), entry.owner.clone());
            self.entries.renew(position, Present(key, Arc::new(Entry { value, owner, ..**entry })));
        }
        None
    }
}
