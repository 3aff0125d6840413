//! A member whose log ends before what was acknowledged under its number: its directory is an older
//! copy, or it has just joined. Until it holds all of that, it calls no election and votes for
//! nobody who lacks it as well.

use std::sync::Arc;

use parking_lot::Mutex;

use super::facts::LastEntry;
use crate::log::record::Position;
use crate::replica::Replica;
use crate::simulation::{self, Defect};

/// The leader says that this member had acknowledged this entry, which is not in its log. Returns
/// once a restart would not make it forget that.
pub(crate) async fn found(replica: &Replica, required: Position) {
    let (lost_entries, dir) = (&replica.election.lost_entries, Arc::clone(&replica.dir));
    if lost_entries.required() >= Some((required.term, required.index)) {
        return;
    }
    if lost_entries.is_none() {
        tracing::error!(
            acknowledged = required.index,
            log_end = replica.log.end().index,
            "this member lost entries that it had acknowledged: its directory is an older \
             copy. It does not vote before it has them again"
        );
    }
    lost_entries.expect_up_to(required);
    if !simulation::has(Defect::ForgetsLostEntries)
        && let Ok(Err(error)) = net::host::spawn_blocking(move || dir.require_up_to(required)).await
    {
        tracing::error!(%error, "cannot store what this member lacks: do not restart it yet");
    }
}

/// What this member acknowledged and does not hold, as far as a leader has told it.
#[derive(Default)]
pub(crate) struct LostEntries(Mutex<Option<LastEntry>>);

impl LostEntries {
    pub(super) fn required(&self) -> Option<LastEntry> {
        *self.0.lock()
    }

    pub(crate) fn is_none(&self) -> bool {
        self.required().is_none()
    }

    /// Keeps this member out of elections until its log reaches this entry.
    ///
    /// 1. Member 1 founds a group alone, which grows. It loses its disk and joins again.
    /// 2. It has only the first entries, in which it is the only voter, when its link breaks.
    /// 3. If it elected itself, the group would have two leaders and two histories.
    pub(crate) fn expect_up_to(&self, required: Position) {
        let mut known = self.0.lock();
        *known = (*known).max(Some((required.term, required.index)));
    }

    /// Its log ends here now.
    pub(super) fn note_log_end(&self, end: LastEntry) {
        if self.0.lock().take_if(|required| *required <= end).is_some() {
            tracing::info!(index = end.1, "this member takes part in elections");
        }
    }
}
