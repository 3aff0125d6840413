//! Turns what the core of raft tells into who leads. A leader counts as such only once the first
//! entry of its own term is applied: before, it may not know all that was committed.

use std::sync::Arc;

use openraft::ServerState;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;

use crate::log::record::{Ballot, Position};
use crate::replica::Replica;
use crate::status::Leadership;
use crate::types::{Raft, TypeConfig};

/// Runs until the member stops.
pub(crate) async fn follow(replica: Arc<Replica>, raft: Raft) {
    let mut metrics = raft.server_metrics();
    let mut applied = replica.status.applied.subscribe();
    let mut given_up = replica.election.given_up.subscribe();
    let mut fence = replica.peers.fence.subscribe();
    let mut members_at = None;
    loop {
        let now = metrics.borrow_and_update().clone();
        if members_at.as_ref() != Some(now.membership_config.log_id()) {
            members_at = Some(*now.membership_config.log_id());
            replica.status.adopt(&now.membership_config);
            replica.peers.retain(&replica.others().0);
        }
        let leadership = judge(&replica, &now, *applied.borrow_and_update());
        let waits =
            matches!((&leadership, now.state), (Leadership::Unknown { .. }, ServerState::Leader));
        replica.leadership.send_if_modified(|present| {
            let changed = *present != leadership;
            if changed {
                tracing::info!(?leadership, "leadership");
                *present = leadership;
            }
            changed
        });
        tokio::select! {
            biased;
            () = replica.tasks_end.cancelled() => return,
            changed = given_up.changed() => if changed.is_err() { break },
            changed = fence.changed() => if changed.is_err() { break },
            runs = changed(&mut metrics, &now) => if !runs { break },
            changed = applied.changed(), if waits => if changed.is_err() { break },
        }
    }
    replica.leadership.send_if_modified(|present| {
        let term = term(present);
        let changed = *present != Leadership::Unknown { term };
        *present = Leadership::Unknown { term };
        changed
    });
}

/// These also change with every message from the leader. False: raft has stopped.
async fn changed(
    metrics: &mut WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    before: &RaftServerMetrics<TypeConfig>,
) -> bool {
    let role = |it: &RaftServerMetrics<TypeConfig>| {
        (it.vote, it.state, it.current_leader, *it.membership_config.log_id())
    };
    while metrics.changed().await.is_ok() {
        if role(&metrics.borrow_watched()) != role(before) {
            return true;
        }
    }
    false
}

pub(crate) fn term(leadership: &Leadership) -> u64 {
    match leadership {
        Leadership::Leader { term }
        | Leadership::Follower { term, .. }
        | Leadership::Unknown { term } => *term,
    }
}

fn judge(
    replica: &Replica,
    metrics: &RaftServerMetrics<TypeConfig>,
    applied: Option<Position>,
) -> Leadership {
    let term = Ballot::of(&metrics.vote).term;
    let own = applied.is_some_and(|applied| applied.term == term);
    let given_up = *replica.election.given_up.borrow() == Some(term);
    match metrics.current_leader.filter(|_| !given_up && !replica.peers.is_fenced()) {
        Some(leader) if leader == replica.me.member => {
            if metrics.state == ServerState::Leader && own {
                Leadership::Leader { term }
            } else {
                Leadership::Unknown { term }
            }
        }
        Some(leader) => match replica.status.member(leader) {
            Some(leader) => Leadership::Follower { term, leader },
            None => Leadership::Unknown { term },
        },
        None => Leadership::Unknown { term },
    }
}
