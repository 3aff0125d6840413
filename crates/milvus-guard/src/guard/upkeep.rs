//! Carries what the continuous backup shows into the keys: records the writes that the group lacks,
//! and ends the pause of a Milvus that had started before the backup or the storage answered.

use std::sync::Arc;
use std::time::Duration;

use coordinator::Core;
use proto::etcdserverpb::TxnRequest;
use state::State;
use state::keys::AlarmKind;
use tokio::time::sleep;
use tracing::warn;

use super::{Guard, Sight, write};
use crate::missed::{self, Ahead};
use crate::{ROOTS_MAX, deleted_pause, standstill, waiting};

const EVERY: Duration = Duration::from_millis(250);
const AFTER_FAILURE: Duration = Duration::from_secs(2);

impl Guard {
    /// Never returns. It runs on every member, since a follower uploads if its leader cannot.
    pub async fn keep_up(self: Arc<Self>, core: Arc<Core>) {
        tokio::join!(self.compare_files(&core), self.keep_records(&core));
    }

    async fn keep_records(&self, core: &Core) {
        let mut told = String::new();
        loop {
            let ahead = match self.backups.own_sight() {
                Some(Sight::Seen(ahead)) => Some(self.seen.lock().insert(ahead).clone()),
                Some(Sight::NoBackup) if core.leading().is_some() => Some(Vec::new()),
                Some(Sight::NoBackup | Sight::Unseen) => None,
                None => {
                    self.follow_leader(core).await;
                    None
                }
            };
            let Some(request) = ahead.and_then(|it| next_write(self, &core.views.now().state, &it))
            else {
                sleep(EVERY).await;
                continue;
            };
            if let Err(error) = write(core, request).await {
                if told != error.message() {
                    error.message().clone_into(&mut told);
                    warn!(error = told, "cannot record how Milvus' keys compare with the backup");
                }
                sleep(AFTER_FAILURE).await;
            }
        }
    }

    /// Until the leader has seen the backup once, so that a later leader need not have.
    async fn follow_leader(&self, core: &Core) {
        let is_needed = self.seen.lock().is_none()
            && core.views.now().state.keys().milvus_roots().next().is_some();
        if is_needed && let Sight::Seen(ahead) = self.backups.sight(core).await {
            *self.seen.lock() = Some(ahead);
        }
    }
}

/// All records come first: a pause may end only once each doubt has its own.
fn next_write(guard: &Guard, state: &State, ahead: &[Ahead]) -> Option<TxnRequest> {
    let keys = state.keys();
    if keys.is_importing() || keys.has_alarm(AlarmKind::Corrupt) {
        return None;
    }
    let roots = |is_needed: bool| keys.milvus_roots().take(if is_needed { ROOTS_MAX } else { 0 });
    let has_records = !ahead.is_empty() || missed::all(state).next().is_some();
    roots(has_records)
        .find_map(|root| missed::record(state, ahead, root))
        .or_else(|| roots(true).find_map(|root| deleted_pause::renewal(keys, root)))
        .or_else(|| {
            let compared = |root: &&[u8]| guard.has_compared_files(state, root);
            roots(waiting::may_exist(keys))
                .filter(compared)
                .find_map(|root| waiting::lift(keys, root))
        })
        .or_else(|| standstill::forget(keys))
        .or_else(|| missed::forget_earlier(state))
}
