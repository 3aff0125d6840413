//! Notices when the leader is gone. A follower whose idle connection breaks and whose next one is
//! refused, or that hears nothing for too long, asks the other voters before any term is raised. If
//! a majority says the same, the one with the longest log calls an election.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use proto::raft::v1::{LeaderDoubt, LogEnd, ProbeResponse};
use tokio::io::AsyncReadExt;
use tokio::time::Instant;

use crate::election::evidence::{Look, TICK, is_gone, lease, look, sight};
use crate::log::record::Ballot;
use crate::member::Member;
use crate::replica::Replica;
use crate::status::Leadership;
use crate::types::{TransferRequest, vote};
use net::host::Connection;

const CONNECT_DEADLINE: Duration = Duration::from_millis(500);
/// Each member leaves this much to every one whose turn comes first. A candidate writes its vote
/// before it asks for others: a slow disk must not make two candidates of one term.
const TURN: Duration = Duration::from_millis(400);
/// The other member tries to reach the leader before it answers.
const ASK_DEADLINE: Duration = Duration::from_millis(250);
/// A process that dies closes its sockets one by one; until then it is looked at this often.
const CLOSE_LOOK: Duration = Duration::from_millis(2);
const CLOSE_LOOKS_FOR: Duration = Duration::from_millis(300);
const REFUSED_NEWS: Duration = Duration::from_secs(1);
const LOOK_AGAIN: Duration = Duration::from_millis(200);
const ELECTION: Duration = Duration::from_millis(150);

/// Runs until the member stops.
pub(crate) async fn watch_leader(replica: Arc<Replica>) {
    let mut leadership = replica.leadership.subscribe();
    loop {
        let followed = match &*leadership.borrow_and_update() {
            Leadership::Follower { term, leader } => Some((*term, leader.clone())),
            Leadership::Leader { .. } | Leadership::Unknown { .. } => None,
        };
        let watching = async {
            match &followed {
                Some((term, leader)) => {
                    replica.heard.follow(*term);
                    tokio::select! {
                        () = watch_connection(&replica, *term, leader) => {}
                        () = watch_silence(&replica, *term, leader) => {}
                        () = look_for_signs(&replica, *term, leader) => {}
                    }
                }
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = replica.tasks_end.cancelled() => return,
            changed = leadership.changed() => if changed.is_err() { return },
            () = watching => {}
        }
    }
}

/// Watches one leader of one term for ever, as the next two do; whoever calls drops them when the
/// leader changes.
async fn watch_connection(replica: &Replica, term: u64, leader: &Member) {
    let mut broke: Option<Instant> = None;
    let mut refused: Option<Instant> = None;
    let mut pause = Duration::ZERO;
    loop {
        tokio::time::sleep(pause).await;
        let faults = &replica.peers.faults;
        let me = replica.me.member;
        if faults.is_cut(me, leader.member) || faults.is_cut(leader.member, me) {
            pause = LOOK_AGAIN;
            continue;
        }
        pause = match look(replica, leader, CONNECT_DEADLINE).await {
            Look::Reached(stream) => {
                replica.heard.reached(term);
                replica.vacancy.end();
                refused = None;
                let reached = Instant::now();
                tokio::select! {
                    () = until_broken(stream) => {}
                    () = faults.refusal_of(me, leader.member) => {}
                }
                // An end long ago, as of a connection that a firewall forgot, says nothing of this.
                let is_news = broke.is_none() || reached.elapsed() >= CLOSE_LOOKS_FOR;
                let at = broke.filter(|_| !is_news).unwrap_or_else(Instant::now);
                broke = Some(at);
                replica.vacancy.begin(term, at);
                // Not at once: Linux can leave a connection half-open, or lose its SYN, if it is
                // made just as the listener closes. This member would then miss its turn.
                look_again(broke)
            }
            Look::Refused => {
                doubt(replica, term, leader).await;
                // Others may find out a moment later, or answer late.
                if refused.get_or_insert_with(Instant::now).elapsed() < REFUSED_NEWS {
                    TICK
                } else {
                    LOOK_AGAIN
                }
            }
            // A listener that is being closed resets connections instead of refusing them.
            Look::Unclear => look_again(broke),
        };
    }
}

fn look_again(broke: Option<Instant>) -> Duration {
    if broke.is_some_and(|at| at.elapsed() < CLOSE_LOOKS_FOR) { CLOSE_LOOK } else { LOOK_AGAIN }
}

async fn until_broken(mut stream: Connection) {
    let mut bytes = [0_u8; 256];
    // The other side greets and then says nothing; only the end matters.
    while matches!(stream.read(&mut bytes).await, Ok(read) if read > 0) {}
}

async fn watch_silence(replica: &Replica, term: u64, leader: &Member) {
    loop {
        tokio::time::sleep(TICK).await;
        replica.heard.tick();
        let lease = lease(&replica.options.timers);
        let silence = replica.heard.silence(term);
        if silence >= lease {
            doubt(replica, term, leader).await;
        }
        // The others go on with a leader that only this member misses.
        if silence >= lease * 4 {
            tokio::time::sleep(lease).await;
        }
    }
}

/// On a busy machine raft's own messages may come late. A leader that is asked directly answers as
/// soon as its process runs at all.
async fn look_for_signs(replica: &Replica, term: u64, leader: &Member) {
    let lease = lease(&replica.options.timers);
    let doubted = LeaderDoubt { leader: leader.member, term };
    loop {
        tokio::time::sleep(TICK).await;
        if replica.heard.silence(term) < lease / 3 {
            continue;
        }
        let told = replica.peers.doubt(leader, doubted, lease).await;
        // One that does not tell runs an older program, and leads as far as anybody knows.
        if told.is_ok_and(|told| told.sighting.is_none_or(|sighting| sighting.follows)) {
            replica.heard.sign(term);
        }
    }
}

/// What the other voters say of a leader that this member takes for gone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Opinions {
    agree: usize,
    /// They run an older program, which does not know the question.
    do_not_tell: usize,
    /// Their turn comes before that of this member.
    before: u32,
}

/// Asks the other voters; what they say, if a majority takes the leader for gone.
async fn canvass(replica: &Replica, term: u64, leader: &Member) -> Option<Opinions> {
    let timers = &replica.options.timers;
    let (others, voters) = replica.others();
    let may_lead = voters.contains(&replica.me.member)
        && replica.debt.is_none()
        && replica.log.stall().current().is_none();
    if !may_lead || !is_gone(&sight(replica, term, leader).await, timers) {
        return None;
    }
    let doubted = LeaderDoubt { leader: leader.member, term };
    let asked = others
        .iter()
        .filter(|other| other.member != leader.member && voters.contains(&other.member))
        .map(|other| async {
            let told = replica.peers.doubt(other, doubted, ASK_DEADLINE).await;
            told.ok().filter(can_vote).map(|told| (other.member, told))
        });
    let answers: Vec<(u64, ProbeResponse)> = join_all(asked).await.into_iter().flatten().collect();
    let mut opinions = Opinions::default();
    let mine = replica.log.end();
    for (member, told) in &answers {
        match &told.sighting {
            Some(sighting) => opinions.agree += usize::from(is_gone(sighting, timers)),
            None => opinions.do_not_tell += 1,
        }
        let before = is_before((told.log_end.as_ref(), *member), (&mine, replica.me.member));
        opinions.before += u32::from(before);
    }
    let quorum = voters.len() / 2 + 1;
    if 1 + opinions.agree < quorum {
        // Members that do not know the question know that of a pre-vote: it raises no term either,
        // and they say yes once the lease of the leader is over.
        if 1 + opinions.agree + opinions.do_not_tell >= quorum {
            let _ = replica.raft()?.trigger().elect(true).await;
        }
        return None;
    }
    Some(opinions)
}

/// An election that waits for stalled disks only deposes a leader that may come back.
fn can_vote(told: &ProbeResponse) -> bool {
    told.disk_stall.as_ref().is_none_or(|stall| stall.ended_ago_ms.is_some())
}

/// Calls an election when a majority agrees and nobody whose turn comes first has done so in time.
async fn doubt(replica: &Replica, term: u64, leader: &Member) {
    let mut agreed = None;
    // The last entries of the leader may still arrive, so that each of two members finds the other
    // one first. Whoever waits keeps asking.
    let opinions = loop {
        let Some(opinions) = canvass(replica, term, leader).await else { return };
        let waited = agreed.get_or_insert_with(Instant::now).elapsed();
        if waited >= TURN.saturating_mul(opinions.before) {
            break opinions;
        }
        tokio::time::sleep(TICK).await;
    };
    let Some(raft) = replica.raft() else { return };
    let Some(metrics) = replica.metrics() else { return };
    let ballot = Ballot::of(&metrics.vote);
    let of_leader = ballot.committed && ballot.member == leader.member && ballot.term == term;
    if !of_leader {
        return;
    }
    tracing::warn!(leader = leader.member, term, ?opinions, "the leader is gone: electing another");
    replica.meters.fast_elections.add(1);
    let from = vote(ballot.term, ballot.member, true);
    let request = TransferRequest::new(from, replica.me.member, None);
    if raft.handle_transfer_leader(request).await.is_ok() {
        tokio::time::sleep(ELECTION).await;
    }
}

/// Whose turn comes first: the longer log, then the lower number.
///
/// 1. Leader 1 commits an entry with member 3 while member 2 is behind, and dies.
/// 2. Member 2 calls an election by its number. Member 3 refuses: its log is longer.
/// 3. Its own vote of that term is given by now, and it refuses member 3 in turn. Nobody leads for
///    seconds.
fn is_before(other: (Option<&LogEnd>, u64), me: (&LogEnd, u64)) -> bool {
    let end = |end: &LogEnd| (end.term, end.index);
    let mine = end(me.0);
    // Members that do not tell go by their number alone.
    let theirs = other.0.map_or(mine, end);
    theirs > mine || (theirs == mine && other.1 < me.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longer_log_comes_first_then_the_lower_number() {
        let end = |term, index| LogEnd { term, index };
        let before =
            |theirs: Option<LogEnd>, number| is_before((theirs.as_ref(), number), (&end(3, 10), 2));
        assert!(before(Some(end(3, 11)), 3) && before(Some(end(4, 1)), 3));
        assert!(!before(Some(end(3, 9)), 1) && !before(Some(end(2, 99)), 1));
        assert!(before(Some(end(3, 10)), 1) && !before(Some(end(3, 10)), 3));
        assert!(before(None, 1) && !before(None, 3));
    }
}
