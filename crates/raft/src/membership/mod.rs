//! Changes the members of a running group, on its leader: a new one is a learner until it has
//! caught up, and voters change by joint consensus. Whether a step is safe is asked of `checks`.

pub(crate) mod addresses;
pub(crate) mod bootstrap;
mod checks;
pub(crate) mod incarnation;
pub(crate) mod probing;
pub(crate) mod recovery;
pub(crate) mod rejoin;
pub(crate) mod releases;
pub(crate) mod relocation;
pub(crate) mod trouble;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::error::{ClientWriteError, RaftError};
use proto::raft::v1::LogEnd;
use tokio::time::{Instant, timeout};

use self::incarnation::{Node, Stage, Tenure};
use self::rejoin::set_node;
use crate::error::MembershipError;
use crate::member::Member;
use crate::member_status::Seat;
use crate::operate;
use crate::replica::Replica;
use crate::status::Leadership;
use crate::types::{Metrics, Raft};

const PROBE_DEADLINE: Duration = Duration::from_secs(2);
const LOOK: Duration = Duration::from_millis(20);
const COMMIT_DEADLINE: Duration = Duration::from_secs(10);
/// Rounds in which a learner may get closer than a heartbeat; after them an election timeout does.
const CLOSE_ROUNDS: u32 = 10;

/// A change of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// A running, empty member becomes a voter; so does a learner.
    Add(Member),
    /// A running, empty member gets the log and does not vote.
    AddLearner(Member),
    /// A member leaves.
    Remove(u64),
    /// A running, empty member takes the place of another.
    Replace {
        /// Who leaves.
        member: u64,
        /// None: one with the same number and addresses.
        by: Option<Member>,
    },
    /// A member runs at new addresses.
    Update(Member),
}

/// What a new member must meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requirements {
    /// The behaviour level that it must know.
    pub level: u32,
    /// How long it may take to catch up.
    pub catch_up: Duration,
}

/// A leader while it changes the members.
struct Leader<'a> {
    replica: &'a Replica,
    raft: &'a Raft,
}

/// See `Handle::change_members`.
pub(crate) async fn change(
    replica: &Arc<Replica>,
    change: MemberChange,
    requirements: Requirements,
) -> Result<bool, MembershipError> {
    let not_leader = || MembershipError::NotLeader { hint: None };
    let leader = Leader { replica, raft: replica.raft().ok_or_else(not_leader)? };
    leader.must_lead()?;
    let _one = replica.changing.try_acquire().map_err(|_| MembershipError::Busy)?;
    let _step = replica.change_step.lock().await;
    leader.begin().await?;
    match change {
        MemberChange::Add(new) => leader.add(&new, requirements).await,
        MemberChange::AddLearner(new) => leader.add_learner(&new, requirements).await,
        MemberChange::Remove(member) => leader.remove(member).await.map(|()| true),
        MemberChange::Replace { member, by } => leader.replace(member, by, requirements).await,
        MemberChange::Update(member) => leader.update(member).await,
    }
}

/// Runs until the member stops. A leader that dies within a change leaves both sets of voters in
/// force; its successor takes the second step.
pub(crate) async fn finish_changes(replica: Arc<Replica>) {
    let Some(raft) = replica.raft() else { return };
    let leader = Leader { replica: &replica, raft };
    let mut leadership = replica.leadership.subscribe();
    let finishing = async {
        while leadership.changed().await.is_ok() {
            if leader.must_lead().is_ok()
                && let Err(error) = leader.leave_joint().await
            {
                tracing::warn!(%error, "a change of the members is not finished");
            }
        }
    };
    replica.tasks_end.run_until_cancelled(finishing).await;
}

impl Leader<'_> {
    async fn add(&self, new: &Member, requirements: Requirements) -> Result<bool, MembershipError> {
        self.add_learner(new, requirements).await?;
        let mut voters = self.voters();
        if !voters.insert(new.member) {
            return Ok(false);
        }
        self.set_voters(voters).await.map(|()| true)
    }

    /// Returns once it has caught up. False: it was a member before.
    async fn add_learner(
        &self,
        new: &Member,
        requirements: Requirements,
    ) -> Result<bool, MembershipError> {
        let seat = self.seat(new.member).ok();
        if let Some(seat) = &seat {
            self.check_same(seat, new).await?;
        } else {
            self.check_new(new, requirements).await?;
            let incarnation = self.applied().index;
            self.admit(new, incarnation).await?;
            let tenure = Tenure { incarnation, ..Tenure::default() };
            let node = Node { member: new.clone(), tenure };
            self.commit(ChangeMembers::AddNodes(BTreeMap::from([(new.member, node)]))).await?;
        }
        if seat.as_ref().is_none_or(|seat| !seat.voter) {
            self.catch_up(new, requirements.catch_up).await?;
        }
        Ok(seat.is_none())
    }

    async fn admit(&self, new: &Member, incarnation: u64) -> Result<(), MembershipError> {
        let admitted = self.replica.peers.admit(new, self.applied(), incarnation, PROBE_DEADLINE);
        admitted.await.map_err(|status| checks::unreachable(new, &status))
    }

    async fn remove(&self, member: u64) -> Result<(), MembershipError> {
        let removed = self.unseat(member).await?;
        self.replica.peers.dismiss(&removed).await;
        Ok(())
    }

    async fn unseat(&self, member: u64) -> Result<Member, MembershipError> {
        let seat = self.seat(member)?;
        if seat.voter {
            let mut voters = self.voters();
            voters.remove(&member);
            self.set_voters(voters).await?;
        }
        self.commit(ChangeMembers::RemoveNodes(BTreeSet::from([member]))).await?;
        Ok(seat.member)
    }

    async fn replace(
        &self,
        member: u64,
        by: Option<Member>,
        requirements: Requirements,
    ) -> Result<bool, MembershipError> {
        let old = self.seat(member)?;
        let new = by.unwrap_or_else(|| old.member.clone());
        if new == old.member
            && self.replica.peers.is_ours(&new, &checks::identify(self.replica, &new).await?)
        {
            // It has its data, or this is repeated.
            return self.add(&new, requirements).await;
        }
        // One whose replacement has begun gets a vote too.
        let votes = old.voter || old.tenure.stage != Stage::Settled;
        if new == old.member && votes {
            self.renew_directory(&new, requirements).await?;
            return self.promote(&new, requirements).await.map(|()| true);
        }
        if new.member == member || checks::share_address(&new, &old.member) {
            // What the old one voted for and acknowledged is forgotten. Once a majority of the
            // others has committed its removal, no quorum can rest on that any more.
            self.check_successor(&new, member, requirements).await?;
            self.unseat(member).await?;
            if !checks::share_address(&new, &old.member) {
                self.replica.peers.dismiss(&old.member).await;
            }
            if !votes {
                return self.add_learner(&new, requirements).await;
            }
            return self.add(&new, requirements).await;
        }
        self.check_swap(&old, &new)?;
        self.add_learner(&new, requirements).await?;
        if votes {
            let others = self.voters().into_iter().filter(|voter| *voter != member);
            self.set_voters(others.chain([new.member]).collect()).await?;
        }
        self.remove(member).await.map(|()| true)
    }

    async fn update(&self, moved: Member) -> Result<bool, MembershipError> {
        let seat = self.seat(moved.member)?;
        if seat.member == moved {
            return Ok(false);
        }
        checks::check_has_data(self.replica, &moved).await?;
        self.commit(set_node(&moved, seat.tenure)).await?;
        Ok(true)
    }

    /// Who no longer votes stays as a learner, and so hears of it.
    async fn set_voters(&self, voters: BTreeSet<u64>) -> Result<(), MembershipError> {
        let present = self.check_quorum(&voters).await?;
        if !voters.contains(&self.replica.me.member) {
            // A leader that removed itself would leave the others to wait for an election.
            let successor = present.into_iter().find(|one| self.voters().contains(one));
            let handed = operate::transfer_leader(self.replica, successor).await;
            handed.map_err(|error| MembershipError::Refused(error.to_string()))?;
            return Err(MembershipError::NotLeader { hint: self.replica.leader() });
        }
        let mut edits = self.settle(&voters);
        edits.push(ChangeMembers::ReplaceAllVoters(voters));
        self.commit(ChangeMembers::Batch(edits)).await
    }

    async fn leave_joint(&self) -> Result<(), MembershipError> {
        let sets = |now: Metrics| now.membership_config.membership().get_joint_config().len();
        if self.replica.metrics().map_or(0, sets) < 2 {
            return Ok(());
        }
        self.commit(ChangeMembers::AddVoterIds(BTreeSet::new())).await
    }

    /// Waits until a learner follows so closely that writes would not wait for it, even if it led.
    async fn catch_up(&self, new: &Member, patience: Duration) -> Result<(), MembershipError> {
        let timers = &self.replica.options.timers;
        let (begun, mut rounds) = (Instant::now(), 0);
        loop {
            let round = Instant::now();
            let wanted = self.applied().index;
            loop {
                let told = self.replica.peers.witness(new, 0, Vec::new(), PROBE_DEADLINE).await;
                self.must_lead()?;
                match told.map(|told| wanted.saturating_sub(told.applied_index)) {
                    Ok(0) => break,
                    _ if begun.elapsed() < patience => tokio::time::sleep(LOOK).await,
                    Ok(entries) => {
                        return Err(MembershipError::Lagging { member: new.member, entries });
                    }
                    Err(status) => return Err(checks::unreachable(new, &status)),
                }
            }
            rounds += 1;
            let close_ms =
                if rounds < CLOSE_ROUNDS { timers.heartbeat_ms } else { timers.election_min_ms };
            if round.elapsed() < Duration::from_millis(close_ms) {
                return Ok(());
            }
        }
    }

    /// Waits for a member to hold all that is applied now; returns how many entries it lacks then.
    async fn lag_after(&self, member: u64, patience: Duration) -> u64 {
        let wanted = self.applied().index;
        let lag = move |now: &Metrics| {
            let matched = now.replication.as_ref().and_then(|all| *all.get(&member)?);
            wanted.saturating_sub(matched.map_or(0, |at| at.index))
        };
        let waiting = self.raft.wait(Some(patience));
        let _late = waiting.metrics(|now| now.replication.is_none() || lag(now) == 0, "lag").await;
        self.replica.metrics().as_ref().map_or(wanted, lag)
    }

    async fn commit(&self, change: ChangeMembers<u64, Node>) -> Result<(), MembershipError> {
        let changed = timeout(COMMIT_DEADLINE, self.raft.change_membership(change, true)).await;
        let changed = changed.map_err(|_| MembershipError::Unknown("no quorum answered".into()))?;
        changed.map(drop).map_err(|error| match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                MembershipError::NotLeader { hint: forward.leader_node.map(|it| it.member) }
            }
            RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
                MembershipError::Refused(error.to_string())
            }
            RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => MembershipError::Busy,
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => {
                MembershipError::Unknown("the leader changed".into())
            }
            RaftError::Fatal(error) => MembershipError::Unknown(error.to_string()),
        })
    }

    fn must_lead(&self) -> Result<(), MembershipError> {
        let leadership = self.replica.leadership.borrow().clone();
        match leadership {
            Leadership::Leader { .. } => Ok(()),
            Leadership::Follower { leader, .. } => {
                Err(MembershipError::NotLeader { hint: Some(leader) })
            }
            Leadership::Unknown { .. } => Err(MembershipError::NotLeader { hint: None }),
        }
    }

    fn applied(&self) -> LogEnd {
        let applied = self.replica.status.applied();
        applied.map(|at| LogEnd { term: at.term, index: at.index }).unwrap_or_default()
    }

    fn voters(&self) -> BTreeSet<u64> {
        self.replica.others().1
    }

    fn seat(&self, member: u64) -> Result<Seat, MembershipError> {
        let seats = self.replica.status.seats();
        let members = seats.iter().map(|seat| seat.member.member).collect();
        let seat = seats.into_iter().find(|seat| seat.member.member == member);
        seat.ok_or(MembershipError::NoSuchMember { member, members })
    }
}
