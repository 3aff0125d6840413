//! What operators do to a running group: hand over the leadership, take a snapshot, compare
//! witnesses. `handle.rs` exposes it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use crate::election::driver;
use crate::error::{TakeSnapshotError, TransferError};
use crate::member::Member;
use crate::replica::Replica;
use crate::status::{MemberWitness, SnapshotInfo};

const TRANSFER_DEADLINE: Duration = Duration::from_secs(5);
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(120);
const SNAPSHOT_AGAIN: Duration = Duration::from_millis(200);
const ADDRESS_DEADLINE: Duration = Duration::from_millis(400);
const DISK_DEADLINE: Duration = Duration::from_millis(500);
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

/// See `Handle::low_disks`.
pub(crate) async fn low_disks(replica: &Replica) -> Vec<u64> {
    let answers = replica.peers.survey(&replica.others().0, DISK_DEADLINE).await;
    let others = answers.iter().filter(|told| told.disk_low).map(|told| told.member);
    let own = replica.disk.is_low().then_some(replica.me.member);
    let mut low: Vec<u64> = others.chain(own).collect();
    low.sort_unstable();
    low
}

/// Hands leadership over within the deadline for operators.
pub(crate) async fn transfer_leader(
    replica: &Replica,
    to: Option<u64>,
) -> Result<(u64, u64), TransferError> {
    driver::hand_over(replica, to, TRANSFER_DEADLINE).await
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
    let deadline = WITNESS_DEADLINE + replica.peers.round_trip(member.member).unwrap_or_default();
    match replica.peers.witness(member, index, Vec::new(), deadline).await {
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
