//! Why a change of the members is refused. Whoever it needs is asked first, so that no mistyped
//! number or address can cost the group its quorum.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};

use futures::future::join_all;
use proto::raft::v1::ProbeResponse;
use remedy::command;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::{Leader, PROBE_DEADLINE, Requirements, probing};
use crate::error::MembershipError;
use crate::member::Member;
use crate::member_status::Seat;
use crate::membership::bootstrap::check_address;
use crate::replica::Replica;

/// Voters and learners together; the leader sends every entry to each.
const MEMBERS_MAX: usize = 15;

fn refused<T>(why: String) -> Result<T, MembershipError> {
    Err(MembershipError::Refused(why))
}

pub(super) fn unreachable(member: &Member, status: &Status) -> MembershipError {
    MembershipError::Unreachable { member: member.clone(), detail: status.message().to_owned() }
}

pub(super) fn share_address(one: &Member, other: &Member) -> bool {
    one.peer_address == other.peer_address
}

/// Whether it is known to be no address of this machine.
async fn is_elsewhere(address: &str) -> bool {
    let is_foreign = |at: SocketAddr| {
        UdpSocket::bind((at.ip(), 0)).is_err_and(|it| it.kind() == ErrorKind::AddrNotAvailable)
    };
    !net::host::is_simulated()
        && tokio::net::lookup_host(address).await.is_ok_and(|mut found| found.all(is_foreign))
}

/// What a member says, if it answers where it should and advertises these addresses.
pub(super) async fn identify(
    replica: &Replica,
    member: &Member,
) -> Result<ProbeResponse, MembershipError> {
    let Member { member: number, peer_address, client_address } = member;
    let told = replica.peers.probe(member, None, PROBE_DEADLINE).await;
    let told = told.map_err(|status| unreachable(member, &status))?;
    if told.member != *number {
        let found = told.member;
        return refused(format!("member {found} answers at {peer_address}, not {number}"));
    }
    check_address(*number, client_address, &told.client_address).or_else(refused)?;
    Ok(told)
}

pub(super) async fn check_has_data(
    replica: &Replica,
    member: &Member,
) -> Result<(), MembershipError> {
    let (told, number) = (identify(replica, member).await?, member.member);
    if replica.peers.is_ours(member, &told) {
        return Ok(());
    }
    refused(format!(
        "member {member} has no data of this group: start it on an empty directory and run {}",
        command!(
            "quorate member replace {} --by {}={},{}",
            number,
            number,
            member.peer_address,
            member.client_address
        )
    ))
}

impl Leader<'_> {
    /// Adding a member again is fine, if it is the very same.
    pub(super) async fn check_same(
        &self,
        seat: &Seat,
        new: &Member,
    ) -> Result<(), MembershipError> {
        if seat.member != *new {
            return refused(format!(
                "the group has a member {} already: take another number, or use `quorate member \
                 update` or `quorate member replace`",
                seat.member
            ));
        }
        check_has_data(self.replica, new).await
    }

    /// Whether one member can take the seat of another in one step.
    pub(super) fn check_swap(&self, old: &Seat, new: &Member) -> Result<(), MembershipError> {
        let (voters, leaving) = (self.voters(), old.member.member);
        if voters.contains(&new.member) {
            return refused(format!(
                "member {new} votes already; to go on without member {leaving}, remove that one"
            ));
        }
        if old.voter && voters.len() == 1 {
            return refused(
                "it is the only voter: add the new member, then remove this one".into(),
            );
        }
        Ok(())
    }

    pub(super) async fn check_new(
        &self,
        new: &Member,
        requirements: Requirements,
    ) -> Result<(), MembershipError> {
        if self.replica.status.seats().len() >= MEMBERS_MAX {
            return refused(format!("a group has at most {MEMBERS_MAX} members"));
        }
        let own = self.seat(self.replica.me.member)?.member;
        let is_hidden = own.peer_address.parse().is_ok_and(|at: SocketAddr| at.ip().is_loopback());
        if is_hidden && is_elsewhere(&new.peer_address).await {
            let why = format!(
                "member {new} is on another machine, and could not reach member {own}: restart \
                 that one with a --peer-listen and a --client-listen that others can reach"
            );
            if self.replica.options.refuses_unreachable_growth {
                return refused(why);
            }
            tracing::warn!("{why}, and run `quorate member update`");
        }
        self.check_successor(new, new.member, requirements).await
    }

    /// Whether a member could join once the one with that number has left.
    pub(super) async fn check_successor(
        &self,
        new: &Member,
        leaving: u64,
        requirements: Requirements,
    ) -> Result<(), MembershipError> {
        let members = self.replica.status.seats().into_iter().map(|seat| seat.member);
        let mut staying = members.filter(|other| other.member != leaving);
        if let Some(other) =
            staying.find(|other| other.member == new.member || share_address(other, new))
        {
            return refused(format!("member {other} has that number or address"));
        }
        let told = identify(self.replica, new).await?;
        let is_free = told.cluster_id.is_empty() || self.replica.peers.is_of_group(new, &told);
        if told.has_data || !is_free {
            let group = told.cluster_id;
            return refused(format!(
                "member {new} holds data of group {group}: start it on an empty directory"
            ));
        }
        if told.known_level < requirements.level {
            return refused(format!("member {new} runs a version that is too old for this group"));
        }
        if let Some(needed) = self.replica.options.lacks_memory(told.memory_bytes) {
            return refused(format!(
                "member {new} has {} MiB of memory, and the data needs at least {} MiB",
                told.memory_bytes >> 20,
                needed >> 20
            ));
        }
        self.check_unclaimed(new).await?;
        if told.disk_low && !told.has_room {
            return refused(format!("the disk of member {new} is nearly full"));
        }
        Ok(())
    }

    /// A restored copy would fence the living group from which it took an address.
    async fn check_unclaimed(&self, new: &Member) -> Result<(), MembershipError> {
        if self.replica.lineage().is_none() {
            return Ok(());
        }
        let ours = self.replica.dir.cluster().map(|id| id.to_string());
        let forgotten = Instant::now() + self.replica.visit_lasts();
        loop {
            // A process that has only just started has not been called yet.
            sleep(probing::EVERY).await;
            let group = identify(self.replica, new).await?.claimed_by;
            if group.is_empty() || Some(&group) == ours.as_ref() {
                return Ok(());
            }
            if Instant::now() > forgotten {
                return refused(format!(
                    "the address of member {new} belongs to group {group}, which is still \
                     running: stop that group first, or take another address"
                ));
            }
        }
    }

    /// Those of these voters that answer and keep up, if they are a majority.
    pub(super) async fn check_quorum(
        &self,
        voters: &BTreeSet<u64>,
    ) -> Result<Vec<u64>, MembershipError> {
        if voters.is_empty() {
            return refused("it is the only voter: add another one first".into());
        }
        let (mut others, _) = self.replica.others();
        others.retain(|other| voters.contains(&other.member));
        let answers = self.replica.peers.survey(&others, PROBE_DEADLINE).await;
        let keeping_up = answers.iter().map(|told| async {
            (self.lag_after(told.member, PROBE_DEADLINE).await == 0).then_some(told.member)
        });
        let keeping_up = join_all(keeping_up).await;
        self.must_lead()?;
        let (present, missing): (Vec<u64>, Vec<u64>) = voters.iter().partition(|voter| {
            **voter == self.replica.me.member || keeping_up.contains(&Some(**voter))
        });
        if present.len() > missing.len() {
            return Ok(present);
        }
        Err(MembershipError::QuorumAtRisk { voters: voters.iter().copied().collect(), missing })
    }
}
