//! The lease under which a proxy may use cached leaders. A drop or a new channel waits until the
//! proxy has confirmed it, or the lease has ended.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::agent::clock::Clock;
use crate::call::Repeat;
use crate::error::Error;
use crate::leaders::LeaderChange;
use crate::operator::Operator;
use crate::proto::collection_service_client::CollectionServiceClient;
use crate::proto::{RenewRouterLeaseRequest, RenewRouterLeaseResponse};
use crate::request_id::random16;

/// The leader holds an answer back for so long.
const HELD: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(500);

/// Given back when it is dropped, if a runtime is left for that.
pub(crate) struct RouterLease {
    operator: Operator,
    request: RenewRouterLeaseRequest,
    clock: Clock,
    /// The leader is of the last release, which grants none and waits for nobody.
    is_unknown: bool,
}

impl RouterLease {
    pub(crate) fn new(operator: &Operator, name: &str, clock: Clock) -> Result<Self, Error> {
        let (router_id, name) = (u64::from_le_bytes(first_half(random16()?)), name.to_owned());
        Ok(Self {
            operator: operator.apart().for_waiting(operator.options().deadline, HELD),
            request: RenewRouterLeaseRequest { router_id, name, revision: 0, leaving: false },
            clock,
            is_unknown: false,
        })
    }

    /// What has to be dropped, and until when the rest may then be used. The next call confirms it.
    pub(crate) async fn renew(&mut self) -> (Option<LeaderChange>, Instant) {
        if std::mem::take(&mut self.is_unknown) {
            sleep(HELD).await;
        }
        loop {
            match ask(&self.operator, self.request.clone(), &self.clock).await {
                Ok((sent, answer)) => {
                    let (changes, lease) = (answer.changes.unwrap_or_default(), answer.lease_ms);
                    let (revision, collection_ids) = (changes.revision, changes.collection_ids);
                    self.request.revision = revision;
                    let change = if changes.everything {
                        LeaderChange::Everything { revision }
                    } else {
                        LeaderChange::Collections { revision, collection_ids }
                    };
                    return (Some(change), sent + Duration::from_millis(lease.into()));
                }
                Err(error) if error.is_unknown_call() => {
                    self.is_unknown = true;
                    return (None, self.clock.now() + HELD * 5);
                }
                Err(error) => tracing::debug!(%error, "the lease of this router was not renewed"),
            }
            sleep(PAUSE).await;
        }
    }
}

impl Drop for RouterLease {
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let request = RenewRouterLeaseRequest { leaving: true, ..self.request.clone() };
        let (operator, clock) = (self.operator.with_deadline(HELD), self.clock.clone());
        runtime.spawn(async move { ask(&operator, request, &clock).await.is_ok() });
    }
}

/// With the time at which the attempt that was answered began.
async fn ask(
    operator: &Operator,
    request: RenewRouterLeaseRequest,
    clock: &Clock,
) -> Result<(Instant, RenewRouterLeaseResponse), Error> {
    let asked = operator.call(request, Repeat::Read, |channel, request| async move {
        let sent = clock.now();
        let answer = CollectionServiceClient::new(channel).renew_router_lease(request).await;
        answer.map(|it| it.map(|answer| (sent, answer)))
    });
    asked.await
}

const fn first_half([a, b, c, d, e, f, g, h, ..]: [u8; 16]) -> [u8; 8] {
    [a, b, c, d, e, f, g, h]
}
