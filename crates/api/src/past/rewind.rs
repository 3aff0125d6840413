//! Earlier keys from the history that watches use. That needs neither a snapshot nor a second state
//! in memory, and may reach further back than the log. Used by `diff`, `undo` and replays.

use coordinator::Core;
use coordinator::history::BATCH_RECORDS;
use net::host::spawn_blocking;
use state::State;
use state::epoch::Revision;
use state::event::Event;
use state::keys::record::{ChangeId, KeyRevision};
use state::keys::{Keys, KeysEvent};
use state::octets::Octets;
use tonic::Status;

use crate::status;

/// The keys at each of these revisions, which descend; none: the history does not reach so far.
///
/// # Errors
/// MEMORY_SHORT.
pub(super) async fn keys_at<const N: usize>(
    core: &Core,
    present: &State,
    revisions: [Revision; N],
) -> Result<Option<[Keys; N]>, Status> {
    let mut found: Vec<Keys> = Vec::new();
    for revision in revisions {
        let Some(last_write) = last_write(core, present, revision).await else { break };
        let later = found.last().unwrap_or(present.keys());
        let Some(keys) = rewound(core, later, last_write, revision).await? else { break };
        found.push(keys);
    }
    Ok(found.try_into().ok())
}

/// The keys that have most in common with those of a revision, of all that are in memory.
pub(super) async fn nearest(core: &Core, present: &State, revision: Revision) -> Keys {
    let keys = present.keys();
    let exact = last_write(core, present, revision).await;
    let oldest = KeyRevision(keys.kept_from().0.saturating_sub(1).max(0));
    for last_write in exact.into_iter().chain([oldest, oldest.next()]) {
        if let Ok(Some(found)) = rewound(core, keys, last_write, revision).await {
            return found;
        }
    }
    keys.clone()
}

async fn rewound(
    core: &Core,
    later: &Keys,
    last_write: KeyRevision,
    revision: Revision,
) -> Result<Option<Keys>, Status> {
    let share =
        core.budget.take_for_job(later.rewinding_bytes(last_write)).map_err(|shortage| {
            status::memory_short(format!(
                "the keys of revision {revision} cannot be read: {shortage}"
            ))
        })?;
    let later = later.clone();
    let rewound = spawn_blocking(move || {
        let _share = share;
        later.rewound(last_write, revision)
    });
    rewound.await.map_err(|_| status::stopping())
}

/// Whether the records after one revision, up to another, change nothing that a `diff` shows but
/// keys.
pub(super) async fn are_writes_of_keys(core: &Core, mut after: Revision, last: Revision) -> bool {
    while after < last {
        let most = usize::try_from(last.0 - after.0).unwrap_or(usize::MAX).min(BATCH_RECORDS);
        let records = core.records_after(after, most).await.unwrap_or_default();
        let mut events = records.iter().flat_map(|it| &it.record.events);
        match records.last() {
            Some(newest) if events.all(changes_only_keys) => after = newest.record.revision,
            _ => return false,
        }
    }
    true
}

/// The revision of the keys at a revision of the state; none: the history does not reach so far.
///
/// An import begins these numbers anew. So the records are followed until one names a change that
/// the history still has, or up to the present.
async fn last_write(core: &Core, present: &State, revision: Revision) -> Option<KeyRevision> {
    let (keys, mut found) = (present.keys(), None);
    if revision >= present.revision() {
        return (revision == present.revision()).then(|| keys.revision());
    }
    // The first two records nearly always tell.
    let (mut after, mut most) = (Revision(revision.0.checked_sub(1)?), 2);
    while after < present.revision() {
        let records = core.records_after(after, most).await?;
        (after, most) = (records.last()?.record.revision, BATCH_RECORDS);
        for record in records.iter().map(|it| &it.record) {
            if record.revision > present.revision() {
                break;
            }
            if record.events.iter().any(is_of_import) {
                return None;
            }
            let mut writes = record.events.iter().filter_map(write);
            let is_own = record.revision == revision;
            let Some((at, key)) = (if is_own { writes.next_back() } else { writes.next() }) else {
                continue;
            };
            let found = *found.get_or_insert(KeyRevision(at.revision.0 - i64::from(!is_own)));
            if found.next() < keys.kept_from() {
                return None;
            }
            let change = keys.changes().since(at.revision).find(|(other, _)| **other >= at);
            if change.is_some_and(|(other, change)| *other == at && Some(&change.key) == key) {
                return Some(found);
            }
        }
    }
    found.or(Some(keys.revision()))
}

/// Its first change, with the key if the event names it.
fn write(event: &Event) -> Option<(ChangeId, Option<&Octets>)> {
    match event {
        Event::Keys(KeysEvent::KeyPut { at, key, .. }) => Some((*at, Some(key))),
        Event::Keys(KeysEvent::KeysDeleted { at, keys, .. }) => Some((*at, Some(keys.first()?))),
        Event::Keys(KeysEvent::KeysReverted { at, done }) if done.count > 0 => Some((*at, None)),
        _ => None,
    }
}

const fn is_of_import(event: &Event) -> bool {
    use KeysEvent::{ImportAdvanced, ImportOpened, KeySpaceEmptied, KeysCopied};
    matches!(
        event,
        Event::Keys(KeySpaceEmptied | KeysCopied { .. } | ImportAdvanced(_) | ImportOpened { .. })
    )
}

const fn changes_only_keys(event: &Event) -> bool {
    use KeysEvent::{
        HistoryCompacted, KeyPut, KeysDeleted, KeysReverted, LeaseGranted, LeaseSilenceReported,
        MilvusKeysLost, MilvusLogLost, UndoDiscarded, UndoStaged,
    };
    matches!(
        event,
        Event::Keys(KeyPut { .. } | KeysDeleted { .. } | HistoryCompacted { .. })
            | Event::Keys(UndoStaged { .. } | UndoDiscarded | KeysReverted { .. })
            | Event::Keys(LeaseGranted { .. } | LeaseSilenceReported { .. })
            | Event::Keys(MilvusKeysLost { .. } | MilvusLogLost { .. })
            | Event::RequestRemembered { .. }
    )
}
