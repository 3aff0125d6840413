//! What the rules know, as plain values: no clock, no lock, no connection.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::options::Timers;

/// The term and the index of a log's last entry; the greater log is the more up-to-date.
pub(crate) type LastEntry = (u64, u64);

/// What a member knows of itself and its place.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) timers: Timers,
    pub(crate) me: Peer,
    pub(crate) voters: Voters,
    pub(crate) role: Role,
    pub(crate) vote: LastVote,
    /// What it has acknowledged and no longer holds.
    pub(crate) required: Option<LastEntry>,
    /// Within this time a quorum has lately answered it; zero if none has.
    pub(crate) round_trip: Duration,
}

/// What any member says of itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer {
    pub(crate) member: u64,
    /// None: its version does not tell.
    pub(crate) log: Option<LastEntry>,
    pub(crate) disk: Disk,
    pub(crate) is_fenced: bool,
}

impl Peer {
    /// Whether it could store a vote and answer.
    pub(crate) fn takes_part(&self) -> bool {
        self.disk != Disk::Stalled && !self.is_fenced
    }
}

/// Worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Disk {
    /// The log waits for a sync that does not return, or for room.
    Stalled,
    NearlyFull,
    Sound,
}

/// Whether these members include more than half of each set of voters.
pub(crate) fn is_quorum<'a, Set>(sets: &'a [Set], members: &[u64]) -> bool
where
    &'a Set: IntoIterator<Item = &'a u64, IntoIter: ExactSizeIterator>,
{
    let has_majority = |set: &'a Set| {
        let voters = set.into_iter();
        voters.len() / 2 < voters.filter(|voter| members.contains(voter)).count()
    };
    sets.iter().all(has_majority)
}

/// One set, or two while the members change.
#[derive(Clone, Debug)]
pub(crate) struct Voters(pub(crate) Vec<BTreeSet<u64>>);

impl Voters {
    pub(crate) fn all(&self) -> BTreeSet<u64> {
        self.0.iter().flatten().copied().collect()
    }

    pub(crate) fn is_quorum(&self, members: impl IntoIterator<Item = u64>) -> bool {
        !self.0.is_empty() && is_quorum(&self.0, &Vec::from_iter(members))
    }

    /// The shortest time within which a quorum has answered.
    pub(crate) fn quorum_time(&self, times: &[(u64, Duration)]) -> Option<Duration> {
        let within = |limit| times.iter().filter(move |it| it.1 <= limit).map(|it| it.0);
        times.iter().map(|it| it.1).filter(|limit| self.is_quorum(within(*limit))).min()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Leading {
        quorum_age: Duration,
        /// For how long its entries have waited to be committed.
        commit_wait: Duration,
    },
    /// It has begun to hand over, and knows no successor yet.
    Resigned {
        ago: Duration,
        /// Nobody has asked it to: it could not do its work.
        is_unfit: bool,
    },
    Following {
        leader: u64,
        /// Since the last message of raft, while this member was running.
        unheard: Duration,
    },
    /// A candidate, a voter that waits for the result, or a leader that has restarted.
    Leaderless,
}

/// The newest vote of this member.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LastVote {
    pub(crate) term: u64,
    /// Whom it has voted for since its start, unless the result is known.
    pub(crate) awaited: Option<u64>,
    /// Since it was stored, or since the start. None: the disk has not taken it yet.
    pub(crate) age: Option<Duration>,
    /// How long the disk took for the last one that it has stored.
    pub(crate) took: Duration,
}

/// What another voter says of a leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opinion {
    pub(crate) of: Peer,
    pub(crate) sight: Sight,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sight {
    /// It follows that leader, and hears it.
    Alive,
    /// It follows that leader, and takes it for gone.
    Gone,
    /// It follows another one, or none.
    NotItsLeader,
    /// Its version does not know the question.
    Untold,
}

/// A voter as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Follower {
    pub(crate) peer: Peer,
    /// The last entry that it has synced.
    pub(crate) matched: Option<u64>,
    /// It holds all that was committed a moment ago. Raft ignores a hand-over to a member whose
    /// log is behind, and by then the leader has given up its term.
    pub(crate) has_log: bool,
    /// The age of the last heartbeat that it has answered.
    pub(crate) silence: Duration,
}
