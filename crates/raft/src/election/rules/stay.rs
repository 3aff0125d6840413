//! Whether a leader stays. Whoever hears it votes for nobody else, so one that cannot commit must
//! make way. It gives up its term only for a member that can: otherwise it still renews leases.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use crate::election::facts::{Disk, Facts, Follower, Opinion, Peer, Role, Sight};

/// Entries that wait so long are a reason to ask whether another leader would do better.
const COMMIT_WAIT_MAX: Duration = Duration::from_millis(1_500);

/// To whom a leader sends heartbeats and entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Audience {
    #[default]
    All,
    Only(BTreeSet<u64>),
}

/// Why a leader looks for a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Concern {
    #[error("its disk is stalled")]
    DiskStalled,
    #[error("its entries are not committed")]
    CommitStalled,
    #[error("its disk is nearly full")]
    DiskNearlyFull,
}

pub(crate) fn lacks_quorum(facts: &Facts) -> bool {
    matches!(facts.role, Role::Leading { quorum_age, .. } if quorum_age > facts.timers.lease())
}

/// Whether the successor has had its time.
pub(crate) fn is_deposed(facts: &Facts) -> bool {
    matches!(facts.role, Role::Resigned { ago, .. } if ago > facts.timers.lease())
}

/// A leader without a quorum falls silent, so that its followers are free to vote. It still speaks
/// to voters that do not follow it: they either complete its quorum, or tell it of a later term.
/// `opinions`: of the voters that have just answered it.
pub(crate) fn audience(facts: &Facts, opinions: &[Opinion]) -> Audience {
    let those = |follow: bool| {
        let those = opinions.iter().filter(move |it| (it.sight != Sight::NotItsLeader) == follow);
        those.map(|it| it.of.member)
    };
    if is_deposed(facts) {
        Audience::Only(BTreeSet::new())
    } else if lacks_quorum(facts) && !facts.voters.is_quorum(those(true).chain([facts.me.member])) {
        Audience::Only(those(false).collect())
    } else {
        Audience::All
    }
}

pub(crate) fn concern(facts: &Facts) -> Option<Concern> {
    let Role::Leading { commit_wait, .. } = facts.role else { return None };
    match facts.me.disk {
        Disk::Stalled => Some(Concern::DiskStalled),
        Disk::NearlyFull | Disk::Sound if commit_wait >= COMMIT_WAIT_MAX => {
            Some(Concern::CommitStalled)
        }
        Disk::NearlyFull => Some(Concern::DiskNearlyFull),
        Disk::Sound => None,
    }
}

/// Whether it is worth a test if this follower could commit as the leader. A leader that can still
/// commit waits for one that has the log. One that cannot must make way in any case.
pub(crate) fn may_relieve(facts: &Facts, concern: Concern, follower: &Follower) -> bool {
    follower.peer.takes_part()
        && follower.silence < facts.timers.lease() * 2
        && (concern != Concern::DiskNearlyFull
            || (follower.peer.disk == Disk::Sound && follower.has_log))
}

/// Who should lead instead. `own` and `tested`: how long this leader and those followers took to
/// have a quorum sync; whoever failed is missing. The margins keep two members from handing the
/// leadership back and forth.
pub(crate) fn relief(
    facts: &Facts,
    concern: Concern,
    own: Option<Duration>,
    tested: &[(Follower, Duration)],
) -> Option<u64> {
    let (own, quick) = (own.unwrap_or(Duration::MAX), facts.timers.lease());
    let is_better = |took: Duration| match concern {
        Concern::DiskStalled => true,
        Concern::CommitStalled => own > quick && took <= (own / 2).min(quick),
        Concern::DiskNearlyFull => took <= own.max(quick),
    };
    let better = tested.iter().filter(|(_, took)| is_better(*took));
    let best = better.max_by_key(|(it, took)| (it.has_log, *took <= quick, fitness(facts, it)));
    best.map(|(it, _)| it.peer.member)
}

/// After a test. Slow commits come and go, and the test has shown them to be this leader's fault,
/// so only a disk that has recovered changes its mind.
pub(crate) fn still_needs_relief(before: &Facts, now: &Facts) -> bool {
    matches!(now.role, Role::Leading { .. })
        && now.vote.term == before.vote.term
        && now.me.disk <= before.me.disk
}

/// Who should lead when this member is told to hand over.
pub(crate) fn successor(facts: &Facts, followers: &[Follower]) -> Option<u64> {
    let able = followers.iter().filter(|it| it.peer.takes_part());
    able.max_by_key(|it| fitness(facts, it)).map(|it| it.peer.member)
}

/// If not, a hand-over would leave nobody to renew leases.
pub(crate) fn could_be_elected(facts: &Facts, followers: &[Follower], member: u64) -> bool {
    let all = followers.iter().map(|it| it.peer).chain([facts.me]);
    let able: Vec<u64> = all.filter(Peer::takes_part).map(|it| it.member).collect();
    able.contains(&member) && facts.voters.is_quorum(able)
}

/// In an idle group a member that is away holds as much as any other.
fn fitness(facts: &Facts, it: &Follower) -> (bool, bool, Disk, Option<u64>, Reverse<u64>) {
    (
        it.silence < facts.timers.lease(),
        it.has_log,
        it.peer.disk,
        it.matched,
        Reverse(it.peer.member),
    )
}
