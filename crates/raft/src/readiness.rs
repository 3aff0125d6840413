//! Whether this member keeps up now. It asks the leader again and again what is committed, and sees
//! how long that takes to be applied and stored here. Time counts, not the number of entries.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use crate::replica::Replica;

const ASK_EVERY: Duration = Duration::from_millis(500);
const ASK_AGAIN: Duration = Duration::from_millis(100);
const LOOK: Duration = Duration::from_millis(10);
const ASK_DEADLINE: Duration = Duration::from_secs(2);
/// Beyond the time that an election may take.
const BEHIND_AFTER: Duration = Duration::from_secs(3);
/// Far less, so that a member near either limit does not flap.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(1);

/// Without a leader there is nobody to be behind.
pub(crate) fn is_behind(replica: &Replica) -> bool {
    is_outdated(replica) && replica.place().leader.is_some()
}

/// Runs until the member stops.
pub(crate) async fn watch(replica: Arc<Replica>) {
    let mut leadership = replica.leadership.subscribe();
    loop {
        leadership.mark_unchanged();
        tokio::select! {
            biased;
            () = replica.tasks_end.cancelled() => return,
            _ = leadership.changed() => {}
            () = measure(&replica) => {}
        }
    }
}

fn is_outdated(replica: &Replica) -> bool {
    let patience = BEHIND_AFTER + replica.options.timers.lease() * 2;
    replica.current_as_of.lock().is_none_or(|at| at.elapsed() > patience)
}

async fn measure(replica: &Replica) {
    let asked = Instant::now();
    let Some(index) = committed(replica).await else { return sleep(ASK_AGAIN).await };
    let mut applied = replica.status.applied.subscribe();
    let is_applied = applied.wait_for(|at| at.is_some_and(|at| at.index >= index)).await.is_ok();
    // A follower applies what the others have committed even while its own disk hangs. If it were
    // ready, the next member would be restarted, and all writes would stop.
    while !is_stored(replica, index) {
        sleep(LOOK).await;
    }
    if is_applied && (asked.elapsed() <= CAUGHT_UP_WITHIN || !is_outdated(replica)) {
        *replica.current_as_of.lock() = Some(asked);
    }
    sleep_until(asked + ASK_EVERY).await;
}

/// A leader whose disk hangs steps down, unless nobody else could lead.
fn is_stored(replica: &Replica, index: u64) -> bool {
    let in_snapshot = replica.snapshots.newest().map(|file| file.info.index);
    replica.flushed().max(in_snapshot) >= Some(index) || replica.quorum_age().is_some()
}

/// Not the index of a linearizable read, which may wait for a sync: while all disks hang, load
/// balancers must go on sending the renewals of leases here.
async fn committed(replica: &Replica) -> Option<u64> {
    let leader = replica.leader()?;
    if leader.member == replica.me.member {
        return Some(replica.log.committed());
    }
    let told = replica.peers.probe(&leader, None, ASK_DEADLINE).await.ok()?;
    let index = told.committed.unwrap_or(told.log_end.unwrap_or_default().index);
    replica.peers.is_ours(&leader, &told).then_some(index)
}
