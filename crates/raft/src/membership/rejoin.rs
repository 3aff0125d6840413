//! Gives a voter that has lost its data a new directory under its old number. Each step is in the
//! log, so any leader can take the next. A person may ask for it, or the member's own setting does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::ChangeMembers;
use proto::raft::v1::ProbeResponse;
use tokio::time::sleep;

use super::incarnation::{Node, Stage, Tenure};
use super::probing::EVERY;
use super::{Leader, Requirements};
use crate::error::MembershipError;
use crate::member::Member;
use crate::member_status::Seat;
use crate::reads;
use crate::replica::Replica;

/// A member that loses its data twice within this time probably has no persistent volume.
const AGAIN_WITHIN_MS: u64 = 3_600_000;
/// An operator's change waits for one step, so a step waits only so long for a catch-up.
const STEP_CATCH_UP: Duration = Duration::from_secs(2);

/// What becomes of a member that runs without the directory that its group knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejoin {
    /// It is empty, and the leader replaces it as soon as the others are a sound quorum.
    Due,
    /// It is empty, and this other member is being replaced first.
    After(u64),
    /// It has its new directory, and is catching up.
    CatchingUp,
    /// It is empty, and does not ask to rejoin, or did not vote.
    NotAsked,
    /// It is empty for the second time within an hour.
    EmptyAgain,
    /// It runs on a directory that the group has replaced since.
    OldVolume,
}

/// What a member has just said of its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Directory {
    Current,
    /// With data, and with an incarnation that is over.
    Old,
    /// `rejoins_for_ms`: for how long it has been asking to rejoin, if it does.
    Empty {
        rejoins_for_ms: Option<u64>,
    },
}

impl Directory {
    /// None: it is not this member, or of another group.
    pub(super) fn of(replica: &Replica, asked: &Member, told: &ProbeResponse) -> Option<Self> {
        let is_of_group = replica.peers.is_of_group(asked, told);
        if replica.peers.is_ours(asked, told) {
            Some(Self::Current)
        } else if told.has_data {
            is_of_group.then_some(Self::Old)
        } else {
            let is_free =
                is_of_group || (told.member == asked.member && told.cluster_id.is_empty());
            is_free.then_some(Self::Empty { rejoins_for_ms: told.rejoins_for_ms })
        }
    }
}

/// Every member can tell this, so `health` on any of them says what the leader will do.
pub(super) fn judge(
    seats: &[Seat],
    found: &BTreeMap<u64, Directory>,
    now_ms: u64,
) -> BTreeMap<u64, Rejoin> {
    let is_replaced = |seat: &Seat| seat.tenure.stage != Stage::Settled;
    let mut first = seats.iter().find(|seat| is_replaced(seat)).map(|seat| seat.member.member);
    let judge = |seat: &Seat| {
        let (member, Tenure { replaced_ms, stage, .. }) = (seat.member.member, seat.tenure);
        let rejoin = match *found.get(&member)? {
            Directory::Current => is_replaced(seat).then_some(Rejoin::CatchingUp)?,
            Directory::Old => Rejoin::OldVolume,
            // Whoever has decided it, and however long ago.
            Directory::Empty { .. } if stage == Stage::Decided => Rejoin::Due,
            Directory::Empty { rejoins_for_ms: None } => Rejoin::NotAsked,
            Directory::Empty { .. } if !seat.voter && !is_replaced(seat) => Rejoin::NotAsked,
            // Counted to its start, so that the wait for a person does not end with the hour.
            Directory::Empty { rejoins_for_ms: Some(for_ms) }
                if replaced_ms > 0
                    && now_ms.saturating_sub(for_ms).saturating_sub(replaced_ms)
                        < AGAIN_WITHIN_MS =>
            {
                Rejoin::EmptyAgain
            }
            Directory::Empty { .. } => match *first.get_or_insert(member) {
                other if other != member && !is_replaced(seat) => Rejoin::After(other),
                _ => Rejoin::Due,
            },
        };
        Some((member, rejoin))
    };
    seats.iter().filter_map(judge).collect()
}

/// Runs until the member stops.
pub(crate) async fn watch(replica: Arc<Replica>) {
    let Some(raft) = replica.raft() else { return };
    let (leader, warning) = (Leader { replica: &replica, raft }, net::LogThrottle::default());
    let watching = async {
        loop {
            sleep(EVERY).await;
            for (member, rejoin) in replica.probes.rejoins() {
                if let Err(error) = leader.tend(member, rejoin).await
                    && replica.leads()
                    && warning.allows()
                {
                    tracing::warn!(member, %error, "a member has not rejoined yet");
                }
            }
        }
    };
    replica.tasks_end.run_until_cancelled(watching).await;
}

impl Leader<'_> {
    /// `probed`: what the last round of probes has found, which an operator may have overtaken.
    async fn tend(&self, member: u64, probed: Rejoin) -> Result<(), MembershipError> {
        let has_step = match probed {
            Rejoin::Due | Rejoin::CatchingUp | Rejoin::OldVolume => true,
            Rejoin::After(_) | Rejoin::NotAsked | Rejoin::EmptyAgain => false,
        };
        if !has_step || !self.replica.leads() {
            return Ok(());
        }
        let _step = self.replica.change_step.lock().await;
        self.begin().await?;
        let (seat, options) = (self.seat(member)?.member, &self.replica.options);
        let found = Directory::of(
            self.replica,
            &seat,
            &super::checks::identify(self.replica, &seat).await?,
        );
        let found = found.map(|it| (member, it)).into_iter().collect();
        let level = options.level.load(Ordering::Relaxed);
        let now = judge(&self.replica.status.seats(), &found, (options.wall_ms)());
        let needs = Requirements { level: level.min(options.known_level), catch_up: STEP_CATCH_UP };
        match now.get(&member) {
            Some(Rejoin::Due) => {
                self.renew_directory(&seat, needs).await?;
                self.promote(&seat, needs).await
            }
            Some(Rejoin::CatchingUp) => self.promote(&seat, needs).await,
            Some(Rejoin::OldVolume) => {
                self.replica.peers.supersede(&seat).await;
                Ok(())
            }
            Some(Rejoin::After(_) | Rejoin::NotAsked | Rejoin::EmptyAgain) | None => Ok(()),
        }
    }

    /// Takes the vote from the old directory, and then takes the empty one in.
    pub(super) async fn renew_directory(
        &self,
        member: &Member,
        requirements: Requirements,
    ) -> Result<(), MembershipError> {
        self.check_successor(member, member.member, requirements).await?;
        let (seat, mut voters) = (self.seat(member.member)?, self.voters());
        // A new one also if it was decided before: an admission may have reached another directory.
        let (incarnation, stage) = (self.applied().index, Stage::Decided);
        let tenure = Tenure { incarnation, replaced_ms: (self.replica.options.wall_ms)(), stage };
        if voters.remove(&member.member) {
            self.check_quorum(&voters).await?;
        }
        tracing::warn!(%member, incarnation, "a member has lost its data: replacing it");
        let edits = vec![set_node(member, tenure), ChangeMembers::ReplaceAllVoters(voters)];
        // What the old directory voted for and acknowledged is forgotten. Once a majority of the
        // others has committed this, no quorum can rest on that any more.
        self.commit(ChangeMembers::Batch(edits)).await?;
        self.admit(&seat.member, incarnation).await?;
        self.commit(set_node(member, Tenure { stage: Stage::Admitted, ..tenure })).await
    }

    /// Gives it its vote back once it has caught up.
    pub(super) async fn promote(
        &self,
        member: &Member,
        requirements: Requirements,
    ) -> Result<(), MembershipError> {
        let tenure = self.seat(member.member)?.tenure;
        if tenure.stage == Stage::Decided {
            self.commit(set_node(member, Tenure { stage: Stage::Admitted, ..tenure })).await?;
        }
        self.add(member, requirements).await?;
        tracing::info!(%member, "a member that had lost its data votes again");
        Ok(())
    }

    /// The edits that end the replacements of those who vote from now on.
    pub(super) fn settle(&self, voters: &BTreeSet<u64>) -> Vec<ChangeMembers<u64, Node>> {
        let seats = self.replica.status.seats().into_iter();
        seats
            .filter(|it| it.tenure.stage != Stage::Settled && voters.contains(&it.member.member))
            .map(|it| set_node(&it.member, Tenure { stage: Stage::Settled, ..it.tenure }))
            .collect()
    }

    /// Makes sure that the members which this leader knows are committed, and no joint set.
    pub(super) async fn begin(&self) -> Result<(), MembershipError> {
        // A change that cannot be committed would wait in the log, and take effect much later.
        reads::read(self.replica).await.map_err(|_| MembershipError::NotLeader { hint: None })?;
        self.leave_joint().await
    }
}

pub(super) fn set_node(member: &Member, tenure: Tenure) -> ChangeMembers<u64, Node> {
    ChangeMembers::SetNodes([(member.member, Node { member: member.clone(), tenure })].into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 100 * AGAIN_WITHIN_MS;
    const ASKS: Directory = Directory::Empty { rejoins_for_ms: Some(0) };

    /// Of five members, of which the last two have these tenures and directories.
    fn judged(last: [(Tenure, Directory); 2]) -> [Option<Rejoin>; 2] {
        let all = [[(Tenure::default(), Directory::Current); 3].as_slice(), &last].concat();
        let seat = |(member, (tenure, _)): (u64, &(Tenure, _))| Seat {
            member: Member { member, ..Member::default() },
            voter: tenure.stage == Stage::Settled,
            tenure: *tenure,
        };
        let seats: Vec<Seat> = (1..).zip(&all).map(seat).collect();
        let mut judged = judge(&seats, &(1..).zip(all.iter().map(|it| it.1)).collect(), NOW_MS);
        let last = [4, 5].map(|member| judged.remove(&member));
        assert_eq!(judged, BTreeMap::new());
        last
    }

    fn replaced(ago_ms: u64, stage: Stage) -> Tenure {
        Tenure { incarnation: 7, replaced_ms: NOW_MS - ago_ms, stage }
    }

    #[test]
    fn one_member_rejoins_at_a_time_and_only_if_it_asks() {
        let (new, silent) = (Tenure::default(), Directory::Empty { rejoins_for_ms: None });
        assert_eq!(judged([(new, ASKS); 2]), [Rejoin::Due, Rejoin::After(4)].map(Some));
        let expected = [Rejoin::NotAsked, Rejoin::Due].map(Some);
        assert_eq!(judged([(new, silent), (new, ASKS)]), expected);
        let joining = (replaced(0, Stage::Admitted), Directory::Current);
        let expected = [Rejoin::After(5), Rejoin::CatchingUp].map(Some);
        assert_eq!(judged([(new, ASKS), joining]), expected);
        let expected = [Rejoin::After(5), Rejoin::Due].map(Some);
        assert_eq!(judged([(new, ASKS), (replaced(0, Stage::Decided), silent)]), expected);
    }

    #[test]
    fn a_member_that_is_empty_twice_within_an_hour_waits_however_long_it_takes() {
        let of = |tenure, directory| {
            judged([(Tenure::default(), Directory::Current), (tenure, directory)])[1].unwrap()
        };
        for stage in [Stage::Settled, Stage::Admitted] {
            assert_eq!(of(replaced(AGAIN_WITHIN_MS - 1, stage), ASKS), Rejoin::EmptyAgain);
            assert_eq!(of(replaced(AGAIN_WITHIN_MS, stage), ASKS), Rejoin::Due);
            let waiting = Directory::Empty { rejoins_for_ms: Some(9 * AGAIN_WITHIN_MS) };
            assert_eq!(of(replaced(9 * AGAIN_WITHIN_MS + 1, stage), waiting), Rejoin::EmptyAgain);
            assert_eq!(of(replaced(0, stage), Directory::Old), Rejoin::OldVolume);
        }
    }
}
