//! Collects the facts: from raft, the log and the last probes, and by asking the other voters.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, ServerState};
use proto::raft::v1::{LeaderDoubt, ProbeResponse};

use super::evidence::is_gone;
use super::facts::{Disk, Facts, Follower, Opinion, Peer, Role, Sight, Voters};
use crate::member::Member;
use crate::replica::Replica;
use crate::simulation::{self, Defect};

/// None: raft does not run yet.
pub(super) fn facts(replica: &Replica) -> Option<Facts> {
    let (election, me, end) = (&replica.election, replica.me.member, replica.log.end());
    election.lost_entries.note_log_end((end.term, end.index));
    let (leads, leader, term, voters) = {
        let metrics = replica.raft()?.metrics();
        let now = metrics.borrow_watched();
        let voters = Voters(now.membership_config.get_joint_config().clone());
        (now.state == ServerState::Leader, now.current_leader, now.current_term, voters)
    };
    let vote = replica.log.last_vote();
    let resignation = election.resignation.lock().filter(|it| it.term == term);
    let role = match (resignation, leader.filter(|it| replica.status.has_member(*it))) {
        // While raft waits for a vote to reach the disk, it goes on showing the term before.
        _ if vote.term != term => Role::Leaderless,
        (Some(it), _) if leads => Role::Resigned { ago: it.at.elapsed(), is_unfit: it.is_unfit },
        (None, _) if leads => Role::Leading {
            quorum_age: replica.quorum_age().or(vote.age).unwrap_or_default(),
            commit_wait: election.commits.lock().in_term(term),
        },
        (_, Some(leader)) => Role::Following { leader, unheard: election.heard.unheard(term) },
        (_, None) => Role::Leaderless,
    };
    let answered =
        voters.all().into_iter().filter_map(|it| Some((it, replica.peers.round_trip(it)?)));
    let round_trips: Vec<_> = answered.chain([(me, Duration::ZERO)]).collect();
    Some(Facts {
        timers: replica.options.timers,
        me: Peer {
            member: me,
            log: Some((end.term, end.index)),
            disk: disk(replica.log.stall().takes_no_writes(), replica.disk.is_low()),
            is_fenced: replica.peers.is_fenced(),
        },
        round_trip: voters.quorum_time(&round_trips).unwrap_or_default(),
        voters,
        role,
        vote,
        required: election.lost_entries.required(),
    })
}

fn disk(is_stalled: bool, is_low: bool) -> Disk {
    match (is_stalled, is_low) {
        (true, _) => Disk::Stalled,
        (false, true) => Disk::NearlyFull,
        (false, false) => Disk::Sound,
    }
}

fn peer(member: u64, told: &ProbeResponse) -> Peer {
    let is_stalled = told.disk_stall.as_ref().is_some_and(|stall| stall.ended_ago_ms.is_none());
    Peer {
        member,
        log: told.log_end.map(|end| (end.term, end.index)),
        disk: disk(is_stalled, told.disk_low),
        is_fenced: told.fenced,
    }
}

/// By its answer to the last probe; one that gave none is not known to have room.
pub(super) fn last_probed(replica: &Replica, member: u64) -> Peer {
    let unknown = Peer { member, log: None, disk: Disk::NearlyFull, is_fenced: false };
    replica.probes.answer_of(member).map_or(unknown, |told| peer(member, &told))
}

pub(super) fn other_voters(replica: &Replica, facts: &Facts) -> Vec<Member> {
    let others = facts.voters.all().into_iter().filter(|it| *it != facts.me.member);
    others.filter_map(|it| replica.status.member(it)).collect()
}

/// The other voters, as this leader sees them.
pub(super) fn followers(replica: &Replica, facts: &Facts) -> Vec<Follower> {
    let metrics = replica.metrics().and_then(|it| it.replication.zip(it.heartbeat));
    let (matched, answered) = metrics.unwrap_or_default();
    let matched = |member| matched.get(&member).copied().flatten().map(|at| at.index);
    let is_unchecked = simulation::has(Defect::HandsOverWithoutLog);
    let needed = replica.election.recent_commit.lock().index();
    let follower = |Member { member, .. }| Follower {
        peer: last_probed(replica, member),
        matched: matched(member),
        has_log: matched(member) >= Some(needed) || is_unchecked,
        silence: answered.get(&member).copied().flatten().map_or(Duration::MAX, |at| at.elapsed()),
    };
    other_voters(replica, facts).into_iter().map(follower).collect()
}

/// Asks the other voters about the leader of this term, until their answers are `enough`.
pub(super) async fn opinions(
    replica: &Replica,
    facts: &Facts,
    leader: u64,
    deadline: Duration,
    enough: impl Fn(&[Opinion]) -> bool,
) -> Vec<Opinion> {
    let doubt = LeaderDoubt { leader, term: facts.vote.term };
    let ask = |other: Member| async move {
        let told = replica.peers.doubt(&other, doubt, deadline).await.ok()?;
        let sight = match &told.sighting {
            None => Sight::Untold,
            Some(sighting) if !sighting.follows => Sight::NotItsLeader,
            Some(sighting) if is_gone(sighting, &facts.timers) => Sight::Gone,
            Some(_) => Sight::Alive,
        };
        Some(Opinion { of: peer(other.member, &told), sight })
    };
    let others = other_voters(replica, facts).into_iter().filter(|it| it.member != leader);
    let (mut asked, mut opinions) = (others.map(ask).collect::<FuturesUnordered<_>>(), Vec::new());
    while !enough(&opinions)
        && let Some(opinion) = asked.next().await
    {
        opinions.extend(opinion);
    }
    opinions
}
