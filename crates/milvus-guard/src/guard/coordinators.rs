//! A coordinator of Milvus 2.6 whose session key is deleted goes on as the active one. A second
//! would take its channels, and rows can then be stored twice. So the key stays taken for as long
//! as the lease that held it is renewed.

use std::time::Duration;

use remedy::{command, remedy};
use state::keys::command::{Put, PutLease};
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::{Port, refusal};
use crate::session::still_runs;

/// Half of Milvus' longest default lease, after which a silent holder counts as gone, and the time
/// until that is logged.
const WAIT: Duration = Duration::from_secs(35);
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The times of a renewal and of a delete are measured on different clocks.
const MARGIN_MS: u64 = 1_000;

/// For the put by which a coordinator becomes active. If its predecessor has neither hung up
/// nor renewed since the delete, this waits until it does one or the other.
pub(super) async fn admit(port: &dyn Port, put: &Put) -> Result<(), Status> {
    let began = Instant::now();
    loop {
        let view = port.fresh().await?;
        let (keys, now, hearing) =
            (view.state.keys(), port.core().time(&view), port.core().hearing());
        if keys.get(&put.key).is_some() {
            return Ok(());
        }
        let holder = keys.unregistered().map(|it| (hearing(it.lease), it)).find(|(heard, it)| {
            *it.key == put.key
                && put.lease != PutLease::With(it.lease.lease)
                && still_runs(keys, it, Some(heard), now)
        });
        let Some((heard, holder)) = holder else { return Ok(()) };
        let silent_ms = heard.silent_ms.filter(|_| heard.unheard_ms.is_none());
        let renewed_ms = silent_ms.map(|ms| now.0.saturating_sub(ms));
        if renewed_ms > Some(holder.note.at.0.saturating_add(MARGIN_MS)) || began.elapsed() >= WAIT
        {
            let key = &put.key;
            let lease = format!("{:016x}", holder.lease.lease.0);
            return Err(refusal(
                port.core(),
                remedy!(
                    "Quorate holds this coordinator: {key} was deleted, but the process that had \
                     it still runs, and both would be active. Stop every process of Milvus before \
                     you start any. If you know that it is not active, run {revoke}",
                    revoke = command!("etcdctl lease revoke {}", lease)
                ),
            ));
        }
        drop(view);
        sleep(LOOK_EVERY).await;
    }
}
