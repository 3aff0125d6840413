//! What operators do to a running group: hand over the leadership, take a snapshot, compare
//! witnesses. `handle.rs` exposes it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::Instant as _;

use crate::election::evidence::lease;
use crate::error::{TakeSnapshotError, TransferError};
use crate::member::Member;
use crate::replica::Replica;
use crate::status::{Leadership, MemberWitness, SnapshotInfo};

const TRANSFER_DEADLINE: Duration = Duration::from_secs(5);
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(120);
const SNAPSHOT_AGAIN: Duration = Duration::from_millis(200);
const ADDRESS_DEADLINE: Duration = Duration::from_millis(400);
const WITNESS_DEADLINE: Duration = Duration::from_millis(400);

/// See `Handle::service_addresses`.
pub(crate) async fn service_addresses(replica: &Replica, name: &str) -> BTreeMap<u64, String> {
    let (others, _) = replica.others();
    let asked = others.iter().map(|other| async move {
        let addresses = &replica.probes.addresses;
        if addresses.of(other).is_none() {
            addresses.note(other, &replica.peers.probe(other, None, ADDRESS_DEADLINE).await.ok()?);
        }
        Some((other.member, addresses.of(other)?.remove(name)?))
    });
    let own = replica.options.service_addresses.get(name);
    let own = own.map(|address| (replica.me.member, address.clone()));
    join_all(asked).await.into_iter().flatten().chain(own).collect()
}

/// See `Handle::known_levels`.
pub(crate) async fn known_levels(replica: &Replica) -> BTreeMap<u64, Option<u32>> {
    let (others, _) = replica.others();
    let asked = others.iter().map(|other| async move {
        let told = replica.peers.probe(other, None, ADDRESS_DEADLINE).await;
        (other.member, told.ok().map(|told| told.known_level))
    });
    let own = (replica.me.member, Some(replica.options.known_level));
    join_all(asked).await.into_iter().chain([own]).collect()
}

/// See `Handle::transfer_leader`.
pub(crate) async fn transfer(
    replica: &Replica,
    to: Option<u64>,
    deadline: Duration,
) -> Result<(u64, u64), TransferError> {
    let raft = replica.raft().ok_or(TransferError::Stopped)?;
    let metrics = replica.metrics().ok_or(TransferError::Stopped)?;
    let mut leadership = replica.leadership.subscribe();
    let now = leadership.borrow().clone();
    let Leadership::Leader { term } = now else {
        return Err(TransferError::NotLeader { hint: replica.leader() });
    };
    let me = replica.me.member;
    if to == Some(me) {
        return Ok((me, term));
    }
    let (_, voters) = replica.others();
    let matched = metrics.replication.unwrap_or_default();
    let (answered, lease) = (metrics.heartbeat.unwrap_or_default(), lease(&replica.options.timers));
    // In an idle group a member that is away holds as much as any other.
    let answers = |member: &u64| {
        answered.get(member).copied().flatten().is_some_and(|at| at.elapsed() < lease)
    };
    let best = || {
        let voting = matched.iter().filter(|(member, _)| voters.contains(member));
        let others = voting.filter(|(member, _)| **member != me);
        others
            .max_by_key(|(member, at)| {
                (answers(member), at.map(|at| at.index), std::cmp::Reverse(**member))
            })
            .map(|(member, _)| *member)
    };
    let to =
        to.or_else(best).ok_or_else(|| TransferError::NoTarget("it is the only member".into()))?;
    if !voters.contains(&to) {
        return Err(TransferError::NoTarget(format!("member {to} does not vote")));
    }
    replica.transfers.begin(term);
    raft.trigger().transfer_leader(to).await.map_err(|_| TransferError::Stopped)?;
    let changed = leadership.wait_for(|now| match now {
        Leadership::Follower { term: newer, .. } | Leadership::Leader { term: newer } => {
            *newer > term
        }
        Leadership::Unknown { .. } => false,
    });
    let now = tokio::time::timeout(deadline, changed)
        .await
        .map_err(|_| TransferError::Timeout { to })?
        .map_err(|_| TransferError::Stopped)?;
    match &*now {
        Leadership::Follower { term, leader } => Ok((leader.member, *term)),
        Leadership::Leader { term } | Leadership::Unknown { term } => Ok((me, *term)),
    }
}

/// Hands leadership over within the deadline for operators.
pub(crate) async fn transfer_leader(
    replica: &Replica,
    to: Option<u64>,
) -> Result<(u64, u64), TransferError> {
    transfer(replica, to, TRANSFER_DEADLINE).await
}

/// See `Handle::take_snapshot`.
pub(crate) async fn take_snapshot(replica: &Replica) -> Result<SnapshotInfo, TakeSnapshotError> {
    let raft = replica.raft().ok_or(TakeSnapshotError::Stopped)?;
    let applied = replica.status.applied().ok_or(TakeSnapshotError::Empty)?;
    let newest = || replica.snapshots.newest().filter(|file| file.info.index >= applied.index);
    if let Some(file) = newest() {
        return Ok(file.info);
    }
    let mut waits = replica.disk.snapshot_waits.subscribe();
    let give_up = tokio::time::Instant::now() + SNAPSHOT_DEADLINE;
    // Raft ignores the wish while it writes an older snapshot.
    while tokio::time::Instant::now() < give_up {
        raft.trigger().snapshot().await.map_err(|_| TakeSnapshotError::Stopped)?;
        let waiting = raft.wait(Some(SNAPSHOT_AGAIN));
        let snapshotted = waiting.metrics(
            |metrics| metrics.snapshot.as_ref().is_some_and(|at| at.index >= applied.index),
            "a snapshot",
        );
        if snapshotted.await.is_ok() {
            break;
        }
        if waits.has_changed().unwrap_or(false)
            && *waits.borrow_and_update()
            && replica.disk.is_low()
        {
            return Err(TakeSnapshotError::DiskLow);
        }
    }
    newest().map(|file| file.info).ok_or(TakeSnapshotError::Timeout)
}

/// See `Handle::witnesses`.
pub(crate) async fn witnesses(replica: &Arc<Replica>, index: u64) -> Vec<MemberWitness> {
    let newest = ask_all(replica, index).await;
    if index != 0 {
        return newest;
    }
    let answered = newest.iter().filter(|answer| answer.error.is_none());
    match answered.filter_map(|answer| answer.applied).min() {
        Some(common) if common > 0 => ask_all(replica, common).await,
        _ => newest,
    }
}

async fn ask_all(replica: &Arc<Replica>, index: u64) -> Vec<MemberWitness> {
    let seats: BTreeMap<u64, Member> =
        replica.status.seats().into_iter().map(|seat| (seat.member.member, seat.member)).collect();
    let asked = seats.into_values().map(|member| async move {
        if member.member == replica.me.member {
            own(replica, index)
        } else {
            ask_one(replica, &member, index).await
        }
    });
    join_all(asked).await
}

fn own(replica: &Replica, index: u64) -> MemberWitness {
    let applied = replica.status.applied().map(|at| at.index);
    let ring = replica.status.ring();
    let seen = if index == 0 { ring.newest() } else { ring.at(index) };
    MemberWitness {
        member: replica.me.member,
        index: seen.map_or(index, |seen| seen.index),
        witness: seen.map(|seen| seen.witness),
        digest: seen.map(|seen| seen.digest),
        applied,
        error: None,
    }
}

async fn ask_one(replica: &Replica, member: &Member, index: u64) -> MemberWitness {
    let mut found = MemberWitness {
        member: member.member,
        index,
        witness: None,
        digest: None,
        applied: None,
        error: None,
    };
    match replica.peers.witness(member, index, Vec::new(), WITNESS_DEADLINE).await {
        Ok(answer) => {
            found.applied = Some(answer.applied_index);
            if answer.known {
                found.index = answer.index;
                found.witness = answer.witness.as_ref().try_into().ok();
                found.digest = answer.digest.as_ref().try_into().ok();
            }
        }
        Err(status) => found.error = Some(status.message().to_owned()),
    }
    found
}
