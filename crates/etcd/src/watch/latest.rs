//! The changes that were applied last, if they are few. Watches that keep up need nothing else, so
//! they share one encoding of each event, and do not search the history.

use std::sync::{Arc, OnceLock};

use state::keys::record::{Change, ChangeId, KeyRevision};

use super::events::{Wanted, size};
use crate::wire::{Event, SMALL_BYTES};

/// Every change from one revision on.
#[derive(Debug)]
pub(super) struct Latest {
    pub(super) first: KeyRevision,
    changes: Vec<Shared>,
}

#[derive(Debug)]
struct Shared {
    revision: KeyRevision,
    change: Arc<Change>,
    /// Without and with the former value.
    events: [OnceLock<Vec<u8>>; 2],
}

impl Latest {
    /// None: they are too large, or a key changes twice in a write, which alters its former value.
    pub(super) fn of(first: KeyRevision, changes: &[&(ChangeId, Arc<Change>)]) -> Option<Self> {
        let mut room = SMALL_BYTES;
        let shared = changes.iter().map(|(ChangeId { revision, .. }, change)| {
            room = room.checked_sub(size(change, true))?;
            change.before.as_ref().is_none_or(|entry| entry.modified < *revision).then_some(())?;
            Some(Shared { revision: *revision, change: Arc::clone(change), events: <_>::default() })
        });
        Some(Self { first, changes: shared.collect::<Option<_>>()? })
    }

    /// Each is a field of a `WatchResponse`.
    pub(super) fn events(&self, wanted: &Wanted) -> impl Iterator<Item = &[u8]> + Clone {
        let changes = self.changes.iter().filter(|it| wanted.wants(&it.change));
        changes.map(|it| it.event(wanted.former))
    }
}

impl Shared {
    fn event(&self, with_former: bool) -> &[u8] {
        self.events[usize::from(with_former)].get_or_init(|| {
            let before = self.change.before.as_deref().filter(|_| with_former);
            Event::new(&self.change, self.revision, before).to_vec()
        })
    }
}
