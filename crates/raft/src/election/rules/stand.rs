//! When a member stands for election. Members take turns: with random timeouts of 400 to 800 ms,
//! most votes would be split once a round trip and a sync take a good part of that.

use std::cmp::Reverse;
use std::time::Duration;

use super::result_wait;
use crate::election::facts::{Facts, Opinion, Peer, Role, Sight};

/// After a leader's loss, each member leaves this much to every better candidate.
const PRECEDENCE: Duration = Duration::from_millis(400);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stand {
    No,
    /// Another member should, and has not done so yet.
    Later,
    /// If a quorum grants a pre-vote.
    AfterPreVote,
    Now,
}

pub(crate) fn is_eligible(facts: &Facts) -> bool {
    facts.me.takes_part() && facts.required.is_none() && facts.vote.age.is_some()
}

/// For a follower that takes its leader for gone, and has asked the other voters. `waited`: since
/// this first answered `Later`.
pub(crate) fn after_loss(facts: &Facts, opinions: &[Opinion], waited: Duration) -> Stand {
    let Facts { me, voters, .. } = facts;
    if !is_eligible(facts) || !voters.all().contains(&me.member) {
        return Stand::No;
    }
    let able = || opinions.iter().filter(|it| it.of.takes_part());
    let would_win = |sights: &[Sight]| {
        let backing = able().filter(|it| sights.contains(&it.sight) && it.of.log <= me.log);
        voters.is_quorum(backing.map(|it| it.of.member).chain([me.member]))
    };
    if !would_win(&[Sight::Gone]) {
        let may_win = would_win(&[Sight::Gone, Sight::Untold]);
        return if may_win { Stand::AfterPreVote } else { Stand::No };
    }
    let rank = |it: &Peer| (it.log.or(me.log), it.disk, Reverse(it.member));
    let better = able().filter(|it| rank(&it.of) > rank(me));
    if waited >= better.map(|_| PRECEDENCE).sum::<Duration>() { Stand::Now } else { Stand::Later }
}

/// Takes the place of Raft's election timer. `tried`: how long ago this last said yes.
pub(crate) fn by_timeout(facts: &Facts, tried: Option<Duration>) -> Stand {
    let Facts { timers, me, voters, vote, .. } = facts;
    let round_trip = facts.round_trip.min(timers.election_min());
    if !is_eligible(facts) || tried.is_some_and(|ago| ago < timers.election_min() + round_trip) {
        return Stand::No;
    }
    let turn = timers.election_min() / 2 + round_trip;
    let mut line: Vec<u64> = voters.all().into_iter().collect();
    let whole_line: Duration = line.iter().map(|_| turn).sum();
    let vacant = match facts.role {
        Role::Leading { .. } => return Stand::No,
        Role::Leaderless if line == [me.member] && vote.awaited.is_none() => return Stand::Now,
        Role::Leaderless => Duration::MAX,
        // Its log is the longest, so it would often win again.
        Role::Resigned { ago, is_unfit: true } => {
            ago.saturating_sub(timers.lease() * 2 + whole_line)
        }
        Role::Resigned { ago, is_unfit: false } => ago,
        Role::Following { leader, unheard } => {
            line.retain(|member| *member != leader);
            unheard.saturating_sub(timers.lease())
        }
    };
    // The order changes with the term, so that a failed election is not repeated as it was.
    let first = usize::try_from(vote.term).ok().and_then(|term| term.checked_rem(line.len()));
    line.rotate_left(first.unwrap_or_default());
    let before: Duration = line.iter().take_while(|it| **it != me.member).map(|_| turn).sum();
    let is_due = vacant.min(vote.age.unwrap_or_default()) >= result_wait(facts) + before;
    if is_due { Stand::AfterPreVote } else { Stand::No }
}
