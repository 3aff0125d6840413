//! The vote of this member, and when the disk took it. Kept by `store.rs`.

use std::time::Duration;

use tokio::time::Instant;

use crate::election::facts::LastVote;
use crate::log::record::Ballot;

const SLOW: Duration = Duration::from_millis(200);

pub(super) struct Votes {
    /// Its term and its member are on the disk.
    pub(super) stored: Option<Ballot>,
    /// The newest since the start, whether or not the disk has taken it yet.
    cast: Option<Ballot>,
    /// When the disk began or ended to store that; else the start.
    since: Instant,
    took: Duration,
}

impl Votes {
    pub(super) fn new(stored: Option<Ballot>) -> Self {
        Self { stored, cast: None, since: Instant::now(), took: Duration::ZERO }
    }

    /// Takes in a vote. False: it only says that the stored one has won, and counts as stored.
    pub(super) fn begin(&mut self, ballot: Ballot) -> bool {
        (self.cast, self.since) = (Some(ballot), Instant::now());
        let is_result = ballot.is_result_of(self.stored);
        if is_result {
            self.stored = self.cast;
        }
        !is_result
    }

    pub(super) fn end(&mut self) {
        (self.stored, self.took, self.since) = (self.cast, self.since.elapsed(), Instant::now());
        if self.took >= SLOW {
            tracing::warn!(took = ?self.took, "slow disk: storing a vote delays the election");
        }
    }

    pub(super) fn last(&self) -> LastVote {
        let newest = self.cast.or(self.stored);
        LastVote {
            term: newest.unwrap_or_default().term,
            awaited: self.cast.filter(|it| !it.committed).map(|it| it.member),
            age: (newest == self.stored).then(|| self.since.elapsed()),
            took: self.took,
        }
    }
}
