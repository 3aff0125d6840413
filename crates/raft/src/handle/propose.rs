//! The way into the log of a running member.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use memory::Brake;
use openraft::error::{ClientWriteError, RaftError};
use tokio::time::timeout;

use super::Handle;
use crate::error::ProposeError;
use crate::log::record::Position;
use crate::machine::Reply;
use crate::proposal::{Attestation, Proposal};
use crate::types::{Body, TypeConfig};

/// A proposal that was committed and applied here.
#[derive(Clone, Debug)]
pub struct Committed {
    /// Its position in the log.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// What the machine answered.
    pub reply: Reply,
}

/// The right to append to the log. No [`Handle`] leads to it, so whoever is given it can be sure
/// that it has seen every body: one that an older member cannot decode stops that member.
#[derive(Clone, Debug)]
pub struct ProposeHandle(pub(crate) Handle);

impl ProposeHandle {
    /// Waits until so many bytes of new data may be proposed. What frees room or keeps the group
    /// going is proposed without asking.
    ///
    /// # Errors
    /// `DiskLow` without room for them, `Overloaded` when snapshots are too far behind or a member
    /// is short of memory.
    pub async fn room_for(&self, bytes: usize) -> Result<(), ProposeError> {
        let replica = &self.0.replica;
        let mut admitted = replica.throttle.admit(bytes, &replica.disk).await;
        if admitted.is_ok() && Brake::holds(self.0.headroom()) {
            let passes = Box::pin(replica.brake.pass(bytes, || self.0.headroom())).await;
            admitted = passes.then_some(()).ok_or(ProposeError::Overloaded);
        }
        admitted.inspect_err(|_| replica.meters.proposals_refused.add(1))
    }

    /// What one delete may allocate on every member; none: no limit is known. The changes of two
    /// deletes are in memory at once, and a follower reports the first only later. A full member
    /// must be able to shrink, for which it borrows from its reserve.
    #[must_use]
    pub fn free_for_deletes(&self) -> Option<u64> {
        Some(self.0.headroom()? / 2 + self.0.budget().limit().unwrap_or(0) / 64)
    }

    /// Proposes one body and waits until it was applied here.
    ///
    /// # Errors
    /// See [`ProposeError`]; only `Unknown` leaves open whether it commits.
    pub async fn propose(&self, stamp_ms: u64, body: Bytes) -> Result<Committed, ProposeError> {
        self.0.propose(stamp_ms, body).await
    }
}

impl Handle {
    /// The memory of this member.
    #[must_use]
    pub fn budget(&self) -> &memory::Budget {
        &self.replica.options.budget
    }

    /// By how many bytes this member may still grow in memory. On the leader, it is the least of
    /// all members that answer.
    #[must_use]
    pub fn headroom(&self) -> Option<u64> {
        self.budget().headroom().into_iter().chain(self.replica.peers.followers.headroom()).min()
    }

    pub(crate) async fn propose(
        &self,
        stamp_ms: u64,
        body: Bytes,
    ) -> Result<Committed, ProposeError> {
        let refused = |error| {
            self.replica.meters.proposals_refused.add(1);
            Err(error)
        };
        let (bytes, limit) = (body.len(), self.replica.options.body_max_bytes);
        if bytes > limit {
            return refused(ProposeError::TooLarge { bytes, limit });
        }
        if self.replica.peers.is_fenced() {
            return Err(ProposeError::NotLeader { hint: None });
        }
        if self.replica.disk.is_exhausted() {
            return refused(ProposeError::DiskLow);
        }
        let Ok(_one) = self.replica.proposals.try_acquire() else {
            return refused(ProposeError::Overloaded);
        };
        if self.replica.stopping.load(Ordering::Relaxed) || self.replica.status.is_faulted() {
            return Err(ProposeError::Stopped);
        }
        let Some(raft) = self.replica.raft() else { return Err(ProposeError::Stopped) };
        let attest = self.attestation();
        let proposal = Proposal { stamp_ms, attest, body };
        self.replica.meters.proposals.add(1);
        let write = raft.client_write(Body(proposal.encode()));
        let written = timeout(self.replica.options.propose_timeout, write)
            .await
            .map_err(|_| ProposeError::Unknown)?;
        let written = written.map_err(|error| self.propose_error(error))?;
        let Position { index, term } = Position::of(&written.log_id);
        let reply = written.data.0.ok_or(ProposeError::Unknown)?;
        Ok(Committed { index, term, reply })
    }

    /// What this member has, for the others to compare while they apply.
    fn attestation(&self) -> Option<Attestation> {
        let ring = self.replica.status.ring();
        let newest = ring.newest()?;
        let fresh = ring.newest_digest().filter(|(at, _)| *at > self.replica.attested.get());
        if let Some((at, _)) = fresh {
            self.replica.attested.set(at);
        }
        Some(Attestation {
            member: self.replica.me.member,
            index: newest.index,
            witness: newest.witness,
            digest: fresh,
        })
    }

    fn propose_error(
        &self,
        error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>,
    ) -> ProposeError {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                let known = forward.leader_id.and_then(|id| self.replica.status.member(id));
                ProposeError::NotLeader { hint: known.or(forward.leader_node.map(|it| it.member)) }
            }
            RaftError::APIError(_) | RaftError::Fatal(_) => ProposeError::Unknown,
        }
    }
}
