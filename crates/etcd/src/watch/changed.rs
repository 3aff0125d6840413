//! How locks and elections wait for keys to change.

use state::keys::command::KeyRange;
use state::keys::record::KeyRevision;
use tonic::Status;

use crate::wire::SLICE;
use crate::{Etcd, errors};

impl Etcd {
    /// Waits for the first revision after `after` that changed one of these keys. Returns the
    /// present one if the history does not reach back that far.
    pub(crate) async fn changed(
        &self,
        range: &KeyRange,
        mut after: KeyRevision,
    ) -> Result<KeyRevision, Status> {
        let (mut subscription, mut pace) = (self.hub.subscribe(), self.turns.pace());
        subscription.add(0, range);
        loop {
            let state = self.core.views.now().state;
            let keys = state.keys();
            if after.next() < keys.kept_from() {
                return Ok(keys.revision());
            }
            let few = keys.changes_of(range, after.next(), SLICE);
            for (at, change) in few.as_ref().unwrap_or(keys.changes()).since(after.next()) {
                pace.step(1).await;
                if range.contains(&change.key) {
                    return Ok(at.revision);
                }
            }
            after = after.max(keys.revision());
            drop(state);
            let woken = self.stop.run_until_cancelled(subscription.wake.notified());
            woken.await.ok_or_else(errors::stopped)?;
        }
    }
}
