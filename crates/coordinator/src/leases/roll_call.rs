//! The leader asks every member whether the clients of some leases are still connected.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use proto::members::RollCall;
use proto::members::from_member::Answer;
use proto::members::to_member::Call;
use state::keys::record::{LeaseId, LeaseRef};
use tokio::time::{Instant, timeout};

use super::{Leases, local_ms, replication};
use crate::liveness::lease_connections::Census;

/// A member that is slower has not answered.
const ROLL_WAIT: Duration = Duration::from_millis(500);

impl Leases {
    /// Asks every member.
    pub async fn roll_call(&self, leases: &[LeaseRef]) -> Census {
        let ask = |member: u64| async move {
            let asked = RollCall {
                leases: leases.iter().map(|it| it.lease.0).collect(),
                with_addresses: true,
            };
            let answer = replication::call(&self.parts.raft, member, Call::RollCall(asked));
            let Answer::Roll(roll) = timeout(ROLL_WAIT, answer).await.ok()?? else { return None };
            Some((member, roll))
        };
        let members = self.parts.raft.status().members;
        let answers = join_all(members.iter().map(|seat| ask(seat.member.member))).await;
        let rolls = Vec::from_iter(answers.into_iter().flatten());
        let connected = rolls.iter().flat_map(|(_, roll)| &roll.connected);
        let connected: BTreeSet<_> = connected.copied().map(LeaseId).collect();
        let (tracker, now_ms) = (self.tracker.lock(), local_ms(&self.parts.clock));
        let hung_up = leases.iter().filter(|it| !connected.contains(&it.lease)).filter_map(|it| {
            let ago_ms =
                *rolls.iter().filter_map(|(_, roll)| roll.hung_up.get(&it.lease.0)).min()?;
            // The member at which it renewed afterwards may have restarted, and forgotten.
            (tracker.meter.since_heard_ms(*it, now_ms)? >= ago_ms).then_some((it.lease, ago_ms))
        });
        let (hung_up, is_complete) = (hung_up.collect(), rolls.len() == members.len());
        Census { at: Instant::now(), connected, hung_up, rolls, is_complete }
    }
}
