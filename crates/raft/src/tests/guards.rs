//! Low disks, slow snapshots and slow followers: no guard forbids the cure, the log stays bounded,
//! and a member is ready only while it keeps up.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::group::{Group, stays, wait_for};
use crate::{MemoryDisk, Options, ProposeError, ProposeHandle};

const BODY_BYTES: usize = 256 << 10;
const FOREVER: Duration = Duration::from_secs(3_600);

fn short_log(options: &mut Options) {
    (options.snapshot_every_bytes, options.keep_log_bytes) = (1 << 20, 1 << 20);
}

/// Writes so many MiB as a client would; returns the last index.
fn write(group: &Group, mib: usize) -> Result<u64, ProposeError> {
    let one = || {
        group.block(group.leader(), async |handle| {
            let log = ProposeHandle(handle);
            log.room_for(BODY_BYTES).await?;
            log.propose(1, Bytes::from(vec![1; BODY_BYTES])).await
        })
    };
    (0..(mib << 20) / BODY_BYTES).try_fold(0, |_, _| Ok(one()?.index))
}

fn purges(group: &Group, member: u64, index: u64) {
    wait_for("a purge", || group.handle(member).status().purged.filter(|purged| *purged >= index));
}

/// With its leader, a follower, and the disk of that one.
fn in_memory(tweak: fn(&mut Options)) -> (Group, u64, u64, MemoryDisk) {
    let group = Group::on_memory(3, tweak);
    group.caught_up();
    let leader = group.leader();
    let disk = group.disk(leader % 3 + 1).clone();
    (group, leader, leader % 3 + 1, disk)
}

#[test]
fn writes_snapshots_and_purges_go_on_while_all_disks_are_low() {
    let (mut group, leader, follower, _) = in_memory(|options| options.disk_low_bytes = u64::MAX);
    let before = write(&group, 1).unwrap();
    group.kill(follower);
    let last = write(&group, 9).unwrap();
    purges(&group, leader, before + 1);
    group.start(follower).unwrap();
    group.converge(last);
    group.block(follower, async |handle| handle.take_snapshot().await).unwrap();
}

#[test]
fn the_log_is_kept_behind_a_snapshot_that_is_being_installed() {
    let (mut group, leader, follower, _) = in_memory(short_log);
    let before = write(&group, 1).unwrap();
    group.kill(follower);
    write(&group, 3).unwrap();
    purges(&group, leader, before + 1);
    let view = group.node(follower).view.clone();
    group.faults.isolate(follower, &[1, 2, 3]);
    group.start(follower).unwrap();
    let (held, restores) = (view.gate.lock().unwrap(), view.restores.load(Ordering::Relaxed));
    group.faults.heal();
    wait_for("the snapshot", || (view.restores.load(Ordering::Relaxed) > restores).then_some(()));
    let first = write(&group, 1).unwrap();
    let last = write(&group, 3).unwrap();
    // The other follower purges as the leader would.
    purges(&group, 6 - leader - follower, first);
    assert!(!group.handle(follower).caught_up());
    drop(held);
    group.converge(last);
    group.caught_up();
    assert_eq!(view.restores.load(Ordering::Relaxed), restores + 1);
    purges(&group, leader, first);
}

#[test]
fn a_follower_whose_disk_hangs_is_not_ready_and_holds_up_no_purge() {
    let (group, leader, follower, disk) = in_memory(|options| {
        short_log(options);
        options.catch_up_log_bytes = 0;
    });
    let is_ready = || group.handle(follower).caught_up();
    disk.set_sync_delay(FOREVER);
    let first = group.propose(1).index;
    stays("a short lag", Duration::from_secs(1), is_ready);
    wait_for("the follower not to be ready", || (!is_ready()).then_some(()));
    let last = write(&group, 14).unwrap();
    purges(&group, leader, first);
    assert!(group.handle(leader).caught_up());
    disk.set_sync_delay(Duration::ZERO);
    // Ready means at most a few seconds behind, so that alone does not show the last write.
    group.converge(last);
    group.caught_up();
}

#[test]
fn writes_wait_for_a_snapshot_before_the_log_outgrows_its_bound() {
    let group = Group::bare(1, |options| {
        short_log(options);
        options.log_bound_bytes = 4 << 20;
    });
    group.block(1, async |handle| handle.bootstrap(group.members()).await).unwrap();
    let gate = Arc::clone(&group.node(1).view.gate);
    let held = gate.lock().unwrap();
    assert_eq!(write(&group, 64), Err(ProposeError::Overloaded));
    group.propose_at(1, 1).expect("what adds no data does not wait");
    drop(held);
    write(&group, 1).unwrap();
}

#[test]
fn a_clock_that_is_ahead_is_noticed_by_all() {
    let (group, ..) = in_memory(|options| {
        options.wall_ms = if options.member == 2 { || 61_000 } else { || 1_000 };
    });
    for (member, skews) in [(1, vec![(2, 60)]), (2, vec![(1, -60), (3, -60)])] {
        let found = || Vec::from_iter(group.handle(member).probed().clock_skews_s);
        wait_for("the skew", || (found() == skews).then_some(()));
    }
}
