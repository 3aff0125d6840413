//! Starts elections.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::election::evidence::{TICK, is_gone, sight};
use crate::election::facts::{Facts, Role};
use crate::election::gather;
use crate::election::rules::stand::{self, Stand};
use crate::member::Member;
use crate::replica::Replica;
use crate::types::{Raft, TransferRequest, vote};

/// Beyond the round trip: the other member tries to reach the leader before it answers.
const ASK_DEADLINE: Duration = Duration::from_millis(250);

/// `tried`: when this last started one.
pub(super) async fn by_timeout(raft: &Raft, facts: &Facts, tried: &mut Option<Instant>) {
    let stand = stand::by_timeout(facts, tried.map(|at| at.elapsed()));
    let is_due = matches!(stand, Stand::AfterPreVote | Stand::Now);
    // To raft a member that has resigned still leads, and only its own timer lets a leader stand.
    let needs_timer = is_due && matches!(facts.role, Role::Resigned { .. });
    if raft.runtime_config().is_elect_enabled() != needs_timer {
        raft.runtime_config().elect(needs_timer);
    }
    if is_due && !needs_timer {
        *tried = Some(Instant::now());
        let _stopped = raft.trigger().elect(stand == Stand::AfterPreVote).await;
    }
}

/// Replaces this leader once a quorum takes it for gone. Never returns.
pub(super) async fn after_loss(replica: &Replica, term: u64, leader: &Member) {
    let (election, lease) = (&replica.election, replica.options.timers.lease());
    let mut waits_since: Option<Instant> = None;
    loop {
        let is_refused = timeout(TICK, election.refused.notified()).await.is_ok();
        let silence = election.heard.silence(term);
        if !is_refused && silence < lease && waits_since.is_none() {
            continue;
        }
        let stand = canvass(replica, term, leader, waits_since).await.unwrap_or(Stand::No);
        waits_since = (stand == Stand::Later).then(|| waits_since.unwrap_or_else(Instant::now));
        let Some(raft) = replica.raft() else { continue };
        match stand {
            // The others go on with a leader that only this member misses.
            Stand::No if silence >= lease * 4 => sleep(lease).await,
            Stand::No | Stand::Later => {}
            Stand::AfterPreVote => drop(raft.trigger().elect(true).await),
            Stand::Now => {
                tracing::warn!(
                    leader = leader.member,
                    term,
                    "the leader is gone: electing another"
                );
                replica.meters.fast_elections.add(1);
                // As a hand-over, it asks the voters to waive the lease, and raft ignores it if
                // this member has voted meanwhile.
                let from = vote(term, leader.member, true);
                let request = TransferRequest::new(from, replica.me.member, None);
                let _ignored = raft.handle_transfer_leader(request).await;
                sleep(TICK).await;
            }
        }
    }
}

async fn canvass(
    replica: &Replica,
    term: u64,
    leader: &Member,
    waits_since: Option<Instant>,
) -> Option<Stand> {
    let facts = || gather::facts(replica).filter(|it| it.vote.term == term);
    let before = facts().filter(stand::is_eligible)?;
    if !is_gone(&sight(replica, term, leader).await, &before.timers) {
        return None;
    }
    let (begun, deadline) = (Instant::now(), ASK_DEADLINE + before.round_trip);
    let opinions = gather::opinions(replica, &before, leader.member, deadline, |_| false).await;
    let waited = waits_since.map(|at| at.elapsed()).unwrap_or_default();
    // This process may have been paused meanwhile.
    let is_fresh = begun.elapsed() < deadline * 2;
    facts().filter(|_| is_fresh).map(|now| stand::after_loss(&now, &opinions, waited))
}
