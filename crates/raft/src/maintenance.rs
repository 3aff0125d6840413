//! Small tasks of a running member: one notices that it has caught up after its start, one takes it
//! out of the group when it must stop.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::divergence::compare;
use crate::election::driver;
use crate::reads;
use crate::replica::Replica;
use crate::status::Leadership;

const ASK_AGAIN: Duration = Duration::from_millis(100);
const COMPARE_AGAIN: Duration = Duration::from_secs(1);
const HAND_OVER: Duration = Duration::from_millis(500);

/// Reads once through the leader: then all that was committed at the start is applied. Who differs
/// from others then is not ready before it is known who is wrong.
pub(crate) async fn catch_up(replica: Arc<Replica>) {
    let mut leadership = replica.leadership.subscribe();
    let caught_up = async {
        loop {
            let known =
                leadership.wait_for(|now| !matches!(now, Leadership::Unknown { .. })).await.is_ok();
            if !known {
                return false;
            }
            let pause = match reads::read(&replica).await {
                Ok(_) if compare::with_others(&replica).await => return true,
                Ok(_) => COMPARE_AGAIN,
                Err(_) => ASK_AGAIN,
            };
            tokio::time::sleep(pause).await;
        }
    };
    tokio::select! {
        biased;
        () = replica.tasks_end.cancelled() => {}
        reached = caught_up => replica.caught_up.store(reached, Ordering::Relaxed),
    }
}

/// Waits for a fault, then hands over and takes the core out of the group.
pub(crate) async fn fault(replica: Arc<Replica>) {
    let mut fault = replica.status.fault.subscribe();
    let raised = fault.wait_for(Option::is_some);
    tokio::select! {
        biased;
        () = replica.tasks_end.cancelled() => return,
        raised = raised => if raised.is_err() { return },
    }
    let _ = driver::hand_over(&replica, None, HAND_OVER).await;
    replica.stopping.store(true, Ordering::Relaxed);
    if let Some(raft) = replica.raft() {
        let _ = raft.shutdown().await;
    }
}
