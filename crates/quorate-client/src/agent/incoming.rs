//! What an agent does with each message of a coordinator.
//! Waiting and sending is in engine.rs; what is wanted of the worker is judged by its duties.
//! Called by engine.rs.

use std::time::Duration;

use crate::agent::duties::Duties;
use crate::agent::engine::Engine;
use crate::agent::event::{AgentEvent, FenceCause};
use crate::agent::fence::Lease;
use crate::error::Error;
use crate::proto::session_response::Body;
use crate::proto::{Directives, Fence, Registered, Renewed, SessionResponse};

/// A coordinator that asks for more renewals than this per second does not mean it.
const RENEW_EVERY_MIN: Duration = Duration::from_millis(10);

impl<D: Duties> Engine<D> {
    pub(crate) async fn incoming(&mut self, message: SessionResponse) -> Result<(), Error> {
        let Some(link) = self.link.as_ref() else { return Ok(()) };
        if message.leader_term < self.leader_term {
            let coordinator = link.address.clone();
            let error = Error::unreachable(&coordinator, "it speaks for a deposed leader");
            let (leader_term, highest) = (message.leader_term, self.leader_term);
            self.tell(&AgentEvent::DeposedLeaderRefused { coordinator, leader_term, highest });
            return self.lost_link(error).await;
        }
        self.leader_term = message.leader_term;
        match message.body {
            Some(Body::Registered(registered)) => {
                let is_other =
                    self.group_identity.registered(&message.cluster_id, message.revision);
                if is_other && self.duties.outlives_lease() {
                    self.end_session(FenceCause::Told("this is another group".to_owned())).await;
                    self.duties.end().await;
                }
                self.registered(&registered).await
            }
            Some(Body::Fence(Fence { mut reason })) => {
                if reason.contains(proto::TAKEN_OVER) {
                    let seconds = self.dialer.displaced().as_secs();
                    reason = format!("{reason}; registering again in {seconds} s");
                }
                self.fence(FenceCause::Told(reason)).await
            }
            Some(Body::Heard(heard)) if self.is_registered => {
                self.confirmed(heard.seq);
                Ok(())
            }
            Some(Body::Renewed(renewed)) if self.is_registered => {
                self.renewed(message.seq, message.revision, &renewed);
                Ok(())
            }
            Some(Body::Directives(directives)) if self.is_registered => {
                self.directives(directives).await
            }
            // Out of order, or of a later version.
            Some(Body::Heard(_) | Body::Renewed(_) | Body::Directives(_)) | None => Ok(()),
        }
    }

    async fn registered(&mut self, registered: &Registered) -> Result<(), Error> {
        let Some(link) = self.link.as_ref() else { return Ok(()) };
        let (coordinator, registered_at) = (link.address.clone(), link.registered_at);
        let node = (registered.node_id, registered.node_epoch);
        let ttl = Duration::from_millis(registered.ttl_ms);
        let margin = Duration::from_millis(registered.margin_ms);
        let leader_term = self.leader_term;
        self.dialer.succeeded(&coordinator);
        if self.node.is_some_and(|known| known != node) {
            let cause = FenceCause::Told("the coordinator knows this session no more".to_owned());
            if !self.is_lapsed {
                // What runs here belongs to a session that is over, and a new one must be empty.
                return self.fence(cause).await;
            }
            // The registration named what is kept, so its session is the one that gets it back.
            self.end_session(cause).await;
        }
        self.granted(registered.stale_read_ms, registered.restart_wait_max_ms);
        match self.node {
            // Not a renewal: that the session is known does not say that its silence is cleared.
            Some(_) => {
                if let Some(lease) = self.lease.as_mut() {
                    lease.set_lifetime(ttl, margin);
                    self.guard.open(node, lease.fence_at());
                }
                self.tell(&AgentEvent::Reconnected { coordinator, leader_term });
            }
            None => {
                let lease = Lease::new(ttl, margin, registered_at);
                self.guard.open(node, lease.fence_at());
                self.lease = Some(lease);
                self.node = Some(node);
                self.born_at = registered_at;
                let (node_id, node_epoch) = node;
                self.tell(&AgentEvent::Registered {
                    node_id,
                    node_epoch,
                    coordinator,
                    leader_term,
                });
            }
        }
        self.ttl = ttl;
        self.is_registered = true;
        self.renew_every = Duration::from_millis(registered.renew_every_ms).max(RENEW_EVERY_MIN);
        self.next_report = self.now();
        self.duties.registered(node, Duration::from_millis(registered.keep_ms));
        self.stopping_heard = false;
        Ok(())
    }

    fn granted(&mut self, stale_read_ms: u64, restart_wait_max_ms: u64) {
        if self.duties.outlives_lease() {
            self.guard.allow_stale_reads(stale_read_ms);
        }
        self.may_restart = restart_wait_max_ms > 0;
    }

    fn confirmed(&mut self, seq: u64) {
        if let (Some(lease), Some(node)) = (self.lease.as_mut(), self.node) {
            lease.confirmed(seq);
            self.is_lapsed &= lease.is_over(self.guard.clock.now());
            self.guard.open(node, lease.fence_at());
        }
    }

    fn renewed(&mut self, seq: u64, revision: u64, renewed: &Renewed) {
        self.confirmed(seq);
        self.granted(renewed.stale_read_ms, renewed.restart_wait_max_ms);
        if self.ack_seq.is_some_and(|sent| sent <= seq) {
            self.ack_seq = None;
        }
        if self.stopping_seq.is_some_and(|sent| sent <= seq) {
            self.stopping_heard = true;
        }
        self.duties.renewed(seq, revision, renewed);
    }

    async fn directives(&mut self, directives: Directives) -> Result<(), Error> {
        if self.duties.directives(directives) {
            return Ok(());
        }
        let address = self.link.as_ref().map(|link| link.address.clone()).unwrap_or_default();
        let detail = "a delta to a set that was never sent";
        self.lost_link(Error::Protocol { address, detail }).await
    }
}
