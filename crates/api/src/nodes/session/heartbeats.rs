//! Hears a worker while what it said before is still being recorded: a session lives by what is
//! heard of it, not by how fast the disks are. What a report says is done by
//! `session`, in order.

use coordinator::leader::LeaderTerm;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use proto::v1;
use proto::v1::session_request::Body as Up;
use proto::v1::session_response::Body as Down;
use state::node::NodeRef;
use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

use crate::ApiContext;
use crate::nodes::session::{Sender, message, send};

/// Messages heard and not yet worked on: four ttl of renewals. Above that nothing more is read.
pub(super) const QUEUE: usize = 16;

/// A message of the worker.
pub(super) struct Heard {
    pub(super) message: v1::SessionRequest,
    /// Comes when the message renewed the session; is dropped when it did not.
    pub(super) renewed: oneshot::Receiver<()>,
}

/// The listening side of one stream.
pub(super) struct Hearing<'a> {
    pub(super) api: &'a ApiContext,
    pub(super) leader: &'a LeaderTerm,
    pub(super) node: NodeRef,
    pub(super) out: &'a Sender,
}

impl Hearing<'_> {
    /// Passes on what comes, until the stream ends or breaks.
    pub(super) async fn run(
        &self,
        inbound: &mut Streaming<v1::SessionRequest>,
        queue: mpsc::Sender<Heard>,
    ) -> Result<(), Status> {
        let mut renewals = FuturesUnordered::new();
        loop {
            let next = async {
                // Only who drops the queue ends it, and then this is dropped as well.
                let Ok(place) = queue.reserve().await else { return Ok(None) };
                Ok::<_, Status>(inbound.message().await?.map(|message| (place, message)))
            };
            tokio::select! {
                Some(answered) = renewals.next() => answered?,
                next = next, if renewals.len() < QUEUE => {
                    let Some((place, message)) = next? else { break };
                    let (done, renewed) = oneshot::channel();
                    if self.is_report(&message) {
                        renewals.push(self.renew(message.seq, done));
                    }
                    place.send(Heard { message, renewed });
                }
            }
        }
        // Who says no more may still read.
        while let Some(answered) = renewals.next().await {
            answered?;
        }
        Ok(())
    }

    fn is_report(&self, message: &v1::SessionRequest) -> bool {
        let Some(Up::Report(report)) = &message.body else { return false };
        (report.node_id, report.node_epoch) == (self.node.node.0, self.node.epoch.0)
    }

    /// Renews the session and says so, unless it is over or this leader has lost its quorum.
    async fn renew(&self, seq: u64, done: oneshot::Sender<()>) -> Result<(), Status> {
        let Self { api, leader, node, out } = self;
        let state = api.core.views.now().state;
        let renewed = leader.sessions.renew(&state, &api.core.clock, *node).await;
        let fresh = renewed && api.quorum_is_fresh(leader).await;
        let state = api.core.views.now().state;
        if !fresh || state.live(*node).is_none() {
            return Ok(());
        }
        // Nobody waits for it when the session ends meanwhile.
        let _ = done.send(());
        send(out, message(leader, 0, &state, Down::Heard(v1::Heard { seq }))).await
    }
}
