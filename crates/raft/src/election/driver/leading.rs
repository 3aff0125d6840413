//! Silences a leader that has no quorum, and hands the leadership over.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::election::evidence::TICK;
use crate::election::facts::{Disk, Facts, Opinion, Role};
use crate::election::rules::stay::{self, Audience, Concern};
use crate::election::{Resignation, gather, quorum_test};
use crate::error::TransferError;
use crate::replica::Replica;
use crate::simulation::{self, Defect};
use crate::status::Leadership;

/// Between two tests, which cost syncs on disks that are slow already.
const TEST_AGAIN: Duration = Duration::from_secs(1);
/// Volumes of shared storage resume or fill up moments apart. Long enough for a round of probes.
const LAST_CHANCE: Duration = Duration::from_millis(500);

/// Never returns.
pub(super) async fn keep_audience(replica: &Replica) {
    loop {
        sleep(TICK).await;
        if !simulation::has(Defect::NeverFallsSilent) {
            choose_audience(replica).await;
        }
    }
}

async fn choose_audience(replica: &Replica) -> Option<()> {
    let mut facts = gather::facts(replica).filter(|it| !it.me.is_fenced)?;
    let (term, mut opinions) = (facts.vote.term, Vec::new());
    if stay::lacks_quorum(&facts) {
        // An answer that takes longer would leave too little of the lease that it renews.
        let deadline = facts.timers.lease() * 3 / 4;
        let enough = |told: &[Opinion]| stay::audience(&facts, told) == Audience::All;
        opinions = gather::opinions(replica, &facts, facts.me.member, deadline, enough).await;
        facts = gather::facts(replica).filter(|it| it.vote.term == term)?;
    }
    let audience = stay::audience(&facts, &opinions);
    let speaks = audience == Audience::All;
    let spoke = replica.peers.set_audience(term, audience) == Audience::All;
    if spoke && !speaks && stay::lacks_quorum(&facts) {
        let reached: Vec<u64> = opinions.iter().map(|it| it.of.member).collect();
        tracing::warn!(term, ?reached, "this leader has no quorum: it stops sending heartbeats");
    } else if speaks && !spoke {
        tracing::info!(term, "this leader reaches a quorum again");
        replica.raft()?.trigger().reset_backoff(facts.voters.all()).await.ok()?;
    }
    Some(())
}

/// Never returns.
pub(super) async fn seek_relief(replica: &Replica) {
    let mut told = None;
    loop {
        sleep(TICK * 2).await;
        let Some((facts, concern)) = concerned(replica) else {
            told = None;
            continue;
        };
        let term = facts.vote.term;
        let relief = tokio::select! {
            biased;
            relief = find_relief(replica, &facts, concern) => relief,
            // Its own test need not be waited for then.
            () = until_stalled(replica), if facts.me.disk != Disk::Stalled => continue,
        };
        if let Some(to) = relief {
            sleep(LAST_CHANCE).await;
            if is_confirmed(replica, &facts, concern, to).await {
                tracing::warn!(term, to, "this leader hands over: {concern}");
                let _stopped = begin_hand_over(replica, term, to, true).await;
            }
        } else {
            if told.replace(concern) != Some(concern) {
                tracing::warn!(term, "this leader stays, as nobody would do better: {concern}");
            }
            sleep(TEST_AGAIN).await;
        }
    }
}

/// Tests the successor once more. If the other disks stalled between that and its election, nobody
/// would renew leases, so no time may pass after it.
async fn is_confirmed(replica: &Replica, before: &Facts, concern: Concern, to: u64) -> bool {
    let mut chosen = gather::followers(replica, before);
    chosen.retain(|it| it.peer.member == to && stay::may_relieve(before, concern, it));
    !quorum_test::of_followers(replica, before, chosen).await.is_empty()
        && gather::facts(replica).is_some_and(|now| stay::still_needs_relief(before, &now))
}

async fn until_stalled(replica: &Replica) {
    while !replica.log.stall().takes_no_writes() {
        sleep(TICK).await;
    }
}

fn concerned(replica: &Replica) -> Option<(Facts, Concern)> {
    let facts = gather::facts(replica)?;
    stay::concern(&facts).map(|concern| (facts, concern))
}

async fn find_relief(replica: &Replica, facts: &Facts, concern: Concern) -> Option<u64> {
    let mut followers = gather::followers(replica, facts);
    followers.retain(|it| stay::may_relieve(facts, concern, it));
    if followers.is_empty() {
        return None;
    }
    let others = quorum_test::of_followers(replica, facts, followers);
    let (own, tested) = tokio::join!(quorum_test::own(replica), others);
    stay::relief(facts, concern, own, &tested)
}

/// From here on raft takes no proposals and sends no heartbeats, so the others elect a leader
/// whether they hear of this or not.
async fn begin_hand_over(
    replica: &Replica,
    term: u64,
    to: u64,
    is_unfit: bool,
) -> Result<(), TransferError> {
    let raft = replica.raft().ok_or(TransferError::Stopped)?;
    {
        let mut resignation = replica.election.resignation.lock();
        if resignation.is_none_or(|it| it.term < term) {
            *resignation = Some(Resignation { term, at: Instant::now(), is_unfit });
        }
    }
    raft.trigger().transfer_leader(to).await.map_err(|_| TransferError::Stopped)
}

/// See `Handle::resign`.
pub(crate) async fn resign(replica: &Replica, term: u64) {
    let leads = |it: &Facts| it.vote.term == term && matches!(it.role, Role::Leading { .. });
    let Some(facts) = gather::facts(replica).filter(leads) else { return };
    let to = stay::successor(&facts, &gather::followers(replica, &facts));
    let _stopped =
        begin_hand_over(replica, term, to.unwrap_or(facts.me.member), to.is_some()).await;
}

/// Waits for a follower that has just started to answer and catch up. Whatever else is wrong with
/// it, or with this member, is left to the caller.
async fn until_ready(replica: &Replica, to: u64, patience: Duration) -> Result<(), TransferError> {
    let end = Instant::now() + patience;
    while let Some((facts, member)) = gather::facts(replica).zip(replica.status.member(to)) {
        // For a moment after its death, a follower's last answers look like those of any other.
        let told = replica.peers.probe(&member, None, facts.timers.lease()).await;
        let followers = gather::followers(replica, &facts);
        let why = match followers.iter().find(|it| it.peer.member == to && replica.leads()) {
            Some(_) if !told.is_ok_and(|it| replica.peers.is_ours(&member, &it)) => {
                "does not answer"
            }
            Some(follower) if !follower.has_log => "has not caught up",
            Some(_) | None => break,
        };
        if Instant::now() >= end {
            return Err(TransferError::NoTarget(format!("member {to} {why}")));
        }
        sleep(TICK).await;
    }
    Ok(())
}

/// See `Handle::transfer_leader`.
pub(crate) async fn hand_over(
    replica: &Replica,
    to: Option<u64>,
    deadline: Duration,
) -> Result<(u64, u64), TransferError> {
    if let Some(to) = to.filter(|to| replica.leads() && *to != replica.me.member) {
        until_ready(replica, to, deadline / 2).await?;
    }
    let facts = gather::facts(replica).ok_or(TransferError::Stopped)?;
    let mut leadership = replica.leadership.subscribe();
    let now = leadership.borrow().clone();
    let Leadership::Leader { term } = now else {
        return Err(TransferError::NotLeader { hint: replica.leader() });
    };
    let (me, followers) = (facts.me.member, gather::followers(replica, &facts));
    let refused = |why: &str| Err(TransferError::NoTarget(why.to_owned()));
    let to = match to.or_else(|| stay::successor(&facts, &followers)) {
        Some(to) if to == me => return Ok((me, term)),
        Some(to) if !facts.voters.all().contains(&to) => {
            return refused(&format!("member {to} does not vote"));
        }
        Some(to) if stay::could_be_elected(&facts, &followers, to) => to,
        None if followers.is_empty() => return refused("it is the only member"),
        Some(_) | None => {
            return refused("the election would need a stalled disk or a fenced member");
        }
    };
    begin_hand_over(replica, term, to, false).await?;
    let elected = |now: &Leadership| {
        let known = match now {
            Leadership::Follower { term, leader } => Some((leader.member, *term)),
            Leadership::Leader { term } => Some((me, *term)),
            Leadership::Unknown { .. } => None,
        };
        known.filter(|(_, newer)| *newer > term)
    };
    let changed = timeout(deadline, leadership.wait_for(|now| elected(now).is_some())).await;
    let now = changed.map_err(|_| TransferError::Timeout { to })?;
    now.ok().and_then(|now| elected(&now)).ok_or(TransferError::Stopped)
}
