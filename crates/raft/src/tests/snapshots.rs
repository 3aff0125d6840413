//! Snapshots that meet a full disk or each other, and the bound that they keep the log in.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::group::{Group, wait_for};

#[test]
fn a_snapshot_without_room_is_written_later() {
    let group = Group::three(|_| {});
    let index = group.propose(1).index;
    group.converge(index);
    group.node(1).view.without_room.store(1, Ordering::Relaxed);
    let taken = group.block(1, async |handle| handle.take_snapshot().await).unwrap();
    assert!(taken.index >= index);
    assert_eq!(*group.handle(1).fault().borrow(), None);
}

#[test]
fn a_snapshot_that_is_asked_for_during_another_is_taken() {
    let group = Group::three(|options| options.snapshot_every_entries = 10);
    let view = &group.node(1).view;
    let held = view.gate.lock().unwrap();
    wait_for("a snapshot to begin", || {
        group.converge(group.propose(1).index);
        (view.snapshots.load(Ordering::Relaxed) > 0).then_some(())
    });
    let index = group.propose(1).index;
    group.converge(index);
    let handle = group.handle(1);
    let mut taken = Box::pin(handle.take_snapshot());
    let mut within = |ms| {
        group.block(1, async |_| tokio::time::timeout(Duration::from_millis(ms), &mut taken).await)
    };
    assert!(within(100).is_err(), "the older one is still being written");
    drop(held);
    assert!(within(20_000).unwrap().unwrap().index >= index);
}

#[test]
fn few_large_entries_are_purged_by_their_bytes() {
    let group = Group::three(|options| {
        (options.snapshot_every_bytes, options.keep_log_bytes) = (1 << 20, 1 << 20);
    });
    let (leader, body) = (group.leader(), Bytes::from(vec![1; 256 << 10]));
    let propose = |_| group.block(leader, async |handle| handle.propose(1, body.clone()).await);
    let indexes: Vec<u64> = (0..40).map(propose).map(|done| done.unwrap().index).collect();
    for member in group.alive() {
        let purged = || group.handle(member).status().purged;
        wait_for("a short log", || purged().filter(|purged| *purged >= indexes[30]));
    }
}
