//! A leader whose disk is nearly full hands over to a member that has more room.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use crate::operate;
use crate::replica::Replica;
use crate::status::Leadership;

const LOOK: Duration = Duration::from_secs(1);
const PROBE_DEADLINE: Duration = Duration::from_millis(500);

/// Runs until the member stops.
pub(crate) async fn watch(replica: Arc<Replica>) {
    loop {
        tokio::select! {
            biased;
            () = replica.tasks_end.cancelled() => return,
            () = tokio::time::sleep(LOOK) => {}
        }
        let leads = matches!(*replica.leadership.borrow(), Leadership::Leader { .. });
        if !leads || !replica.disk.is_low() {
            continue;
        }
        if let Some(to) = with_room(&replica).await {
            tracing::warn!(to, "the disk is nearly full: handing over to a member with room");
            if let Err(error) = operate::transfer_leader(&replica, Some(to)).await {
                tracing::warn!(to, %error, "the member with room does not lead");
            }
        }
    }
}

/// See `Handle::low_disks`.
pub(crate) async fn low_disks(replica: &Replica) -> Vec<u64> {
    let (others, _) = replica.others();
    let asked = others.iter().map(|other| async {
        let told = replica.peers.probe(other, None, PROBE_DEADLINE).await.ok()?;
        told.disk_low.then_some(other.member)
    });
    let own = replica.disk.is_low().then_some(replica.me.member);
    let mut low: Vec<u64> = join_all(asked).await.into_iter().flatten().chain(own).collect();
    low.sort_unstable();
    low
}

/// The voter that has room and the longest log.
async fn with_room(replica: &Replica) -> Option<u64> {
    let (others, voters) = replica.others();
    let asked = others.iter().filter(|other| voters.contains(&other.member)).map(|other| async {
        let told = replica.peers.probe(other, None, PROBE_DEADLINE).await.ok()?;
        let end = told.log_end.map(|end| (end.term, end.index));
        (!told.disk_low).then_some((end, other.member))
    });
    join_all(asked).await.into_iter().flatten().max().map(|(_, member)| member)
}
