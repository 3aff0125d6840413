//! Records an outage once it is over: the time in which a majority was without a leader. One member
//! alone cannot tell, since it may only have been down or cut off while the others worked.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use proto::members::TellGap;
use proto::members::from_member::Answer;
use proto::members::to_member::Call;
use state::calendar::Calendar;
use state::command::Command;
use state::epoch::Timestamp;
use state::event::{Event, EventRecord};
use tracing::warn;

use super::Parts;
use crate::contact::{Gap, LOOK_MS, OUTAGE_MS};
use crate::leases::local_ms;
use crate::leases::replication::{call, voters};

/// A leader may be deposed before it has recorded the outage, so the next one looks back this far.
const RECENT_MS: u64 = 30_000;

/// A leader can also lose its quorum and get it back within one term. `settled`: see [`record`].
pub(super) async fn run(parts: Parts, mut settled: Option<Gap>) {
    loop {
        tokio::time::sleep(Duration::from_millis(LOOK_MS)).await;
        settled = record(&parts, settled).await.or(settled);
    }
}

/// Returns this member's last gap once nothing is left to do about it.
pub(super) async fn record(parts: &Parts, settled: Option<Gap>) -> Option<Gap> {
    let ago = |at_ms| local_ms(&parts.clock).saturating_sub(at_ms);
    let own = parts.contact.ended().filter(|it| Some(*it) != settled)?;
    if ago(own.until_ms) > RECENT_MS {
        return Some(own);
    }
    let Gap { from_ms, until_ms } = shared(parts, own).await?;
    let Some(from_ms) = from_ms.filter(|at| until_ms.saturating_sub(*at) >= OUTAGE_MS) else {
        return Some(own);
    };
    let [from, until] =
        [from_ms, until_ms].map(|at| Timestamp(parts.clock.stamp().0.saturating_sub(ago(at))));
    let (from, until) = across_restart(&parts.views.now().state.calendar(), from, until);
    let has_it = |record: &EventRecord| match record.events[..] {
        [Event::OutageEnded { until, .. }] => until > from,
        _ => false,
    };
    if parts.history.newest(1, has_it).is_empty() {
        warn!(lasted_ms = until_ms.saturating_sub(from_ms), "the group has a quorum again");
        let request = parts.request("leader", Command::RecordOutage { from, until });
        parts.record(vec![request]).await.ok()?;
    }
    Some(own)
}

/// Log time has stood still while no member ran, so it cannot be counted back across that.
fn across_restart(
    calendar: &Calendar,
    from: Timestamp,
    until: Timestamp,
) -> (Timestamp, Timestamp) {
    let Some(restart) = calendar.restarted_at().filter(|at| from < *at) else {
        return (from, until);
    };
    let before = Timestamp(restart.0.saturating_sub(1));
    let down_ms = calendar.offset_ms(restart).saturating_sub(calendar.offset_ms(before));
    (Timestamp(from.0.saturating_add_signed(down_ms.max(0))).min(before), until.max(restart))
}

/// The part of a gap that a majority had too. Every majority has a member of the last quorum before
/// the outage, and one of the first after it. None: too few have answered.
async fn shared(parts: &Parts, mut gap: Gap) -> Option<Gap> {
    let voters = voters(parts);
    let others = voters.iter().filter(|it| **it != parts.member.0);
    let ask = |member: &u64| call(&parts.raft, *member, Call::TellGap(TellGap {}));
    let (mut asked, mut missing) = (FuturesUnordered::from_iter(others.map(ask)), voters.len() / 2);
    while missing > 0 {
        let Some(Answer::Gap(told)) = asked.next().await? else { continue };
        let at = |ago_ms| local_ms(&parts.clock).saturating_sub(ago_ms);
        gap.from_ms = gap.from_ms.max(told.began_ago_ms.map(at));
        gap.until_ms = gap.until_ms.min(at(told.ended_ago_ms));
        missing -= 1;
    }
    Some(gap)
}
