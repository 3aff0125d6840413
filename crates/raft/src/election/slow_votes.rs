//! Elections on disks that take longer to store a vote than raft's timers allow. Told by the log,
//! asked by `transport`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use openraft::error::RaftError;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::Status;

use crate::log::record::Ballot;
use crate::options::Timers;
use crate::types::{Raft, TypeConfig, Vote, VoteRequest, VoteResponse, vote};

/// The last vote of this member, if its disk was slow to store it.
pub(crate) struct SlowVotes {
    /// A candidate's vote and then a voter's must both fit into the shortest election timeout.
    slow_from: Duration,
    /// Long enough for a candidate whose pre-vote timed out to send the next.
    hold: Duration,
    data_dir: PathBuf,
    last: Mutex<Option<SlowVote>>,
}

#[derive(Clone, Copy)]
struct SlowVote {
    candidate: u64,
    stored_at: Instant,
}

impl SlowVotes {
    pub(crate) fn new(timers: &Timers, data_dir: &Path) -> Self {
        Self {
            slow_from: Duration::from_millis(timers.election_min_ms / 2),
            hold: Duration::from_millis(timers.election_max_ms.saturating_mul(2)),
            data_dir: data_dir.to_owned(),
            last: Mutex::default(),
        }
    }

    /// A vote for this member has reached the disk.
    pub(crate) fn stored(&self, candidate: u64, took: Duration) {
        let is_slow = took >= self.slow_from;
        *self.last.lock() = is_slow.then(|| SlowVote { candidate, stored_at: Instant::now() });
        if is_slow {
            let data_dir = self.data_dir.display();
            tracing::warn!(?took, %data_dir, "slow disk: storing a vote delays the election");
        }
    }

    /// Answers a pre-vote, and on a slow disk stores the vote first. A candidate waits one election
    /// timeout for a vote, and then asks in a higher term, which needs another write. A pre-vote is
    /// repeated in the same term, so a write that ends too late for one serves the next.
    ///
    /// That is safe: raft still gives one vote a term, and checks the candidate's log again when it
    /// asks for that vote. `may_vote_early`: all members know [`without_early_vote`].
    pub(crate) async fn pre_vote(
        &self,
        raft: &Raft,
        request: VoteRequest,
        may_vote_early: bool,
    ) -> Result<VoteResponse, Status> {
        let stopped = |error: RaftError<TypeConfig>| Status::unavailable(error.to_string());
        let answer = raft.pre_vote(request.clone()).await.map_err(stopped)?;
        // Not before raft has answered: it may have been storing a vote until now.
        if !answer.vote_granted || !self.is_slow() {
            return Ok(answer);
        }
        if self.awaited().is_some_and(|awaited| awaited != Ballot::of(&request.vote).member) {
            return Err(Status::unavailable("an election on slow disks is under way"));
        }
        if !may_vote_early {
            return Ok(answer);
        }
        raft.vote(VoteRequest { leadership_transfer: false, ..request }).await.map_err(stopped)
    }

    /// The candidate whose election this member must not disturb yet: it sends no pre-vote, and
    /// grants none to anybody else.
    ///
    /// 1. Member 2 votes for member 1, and its election timer runs while it writes.
    /// 2. Member 1 has won, but sends no heartbeat before it has written that down.
    /// 3. Member 2 times out and calls the next election, which ends the same way.
    pub(crate) fn awaited(&self) -> Option<u64> {
        let last = (*self.last.lock())?;
        (last.stored_at.elapsed() < self.hold).then_some(last.candidate)
    }

    fn is_slow(&self) -> bool {
        self.last.lock().is_some()
    }
}

/// The vote with which member `by` has refused this one, as raft may see it. A vote for this member
/// becomes one for `by`, who cannot be elected in that term either.
///
/// 1. Member 1 is a candidate in term 5, times out, and asks for pre-votes in term 6.
/// 2. Member 2 stores its vote early. Meanwhile member 1 wins term 5 after all.
/// 3. Member 2 refuses it with that vote. openraft takes it for its own and never steps down.
pub(crate) fn without_early_vote(refusal: Vote, me: u64, by: u64) -> Vote {
    let Ballot { term, member, committed } = Ballot::of(&refusal);
    if member == me && !committed { vote(term, by, false) } else { refusal }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_vote_holds_elections_back_and_not_for_long() {
        let votes = SlowVotes::new(&Timers::default(), Path::new("data"));
        let state = || (votes.is_slow(), votes.awaited());
        assert_eq!(state(), (false, None));
        votes.stored(2, Duration::from_millis(200));
        assert_eq!(state(), (true, Some(2)));
        tokio::time::advance(Duration::from_millis(1_600)).await;
        assert_eq!(state(), (true, None));
        votes.stored(3, Duration::from_millis(199));
        assert_eq!(state(), (false, None));
    }
}
