//! Fills the disk of a follower or of the leader under writes, and that of a member whose log moves
//! to the journal.

use std::time::{Duration, Instant};

use client::proto::MemberState;
use tests::members::{Disk, Group, MEMBERS, Writer, others};
use tests::processes::wait_for;

/// Longer than a leader waits for its disk.
const FULL_FOR: Duration = Duration::from_secs(3);
const NO_ROOM: &str = "waits for room";

/// Nobody restarts the member: it has to go on by itself.
fn trial(group: &mut Group, disks: &[Disk], of_leader: bool, number: u64) {
    let (leader, _) = group.agreed();
    let [follower, other] = others(leader);
    let full = if of_leader { leader } else { follower };
    let disk = &disks[usize::from(full) - 1];
    let waited = group.member(full).log().matches(NO_ROOM).count();
    let writer = Writer::start(group, other);
    let operator = group.member(full).operator.clone();
    disk.fill(0);
    // Before the member has looked at its disk again, it begins a snapshot.
    group.runtime.spawn(async move { operator.take_snapshot(Default::default()).await });
    if number % 2 == 1 {
        // A vote needs room as well. A leader may have given up by itself already.
        group.ask(&["member", "transfer-leader", "--to", &other.to_string()]);
    }
    let begun = Instant::now();
    wait_for("the member to find its disk full", || {
        disk.fill(0);
        assert_eq!(group.member(full).ended(), None, "the member runs");
        begun.elapsed() > FULL_FOR && group.member(full).log().matches(NO_ROOM).count() > waited
    });
    writer.wait_for_more(100);
    let (written, freed) = (writer.acknowledged(), Instant::now());
    disk.free();
    writer.finish(group);
    let (who, back) = (if of_leader { "leader" } else { "follower" }, freed.elapsed());
    println!("{who} {number}: has all {written} writes {back:.1?} after there was room");
}

/// Nothing is being written when the leader's disk fills up: only its vote finds no room.
fn at_rest(group: &mut Group, disks: &[Disk]) {
    let (leader, _) = group.agreed();
    let disk = &disks[usize::from(leader) - 1];
    let first =
        format!("{},{}", group.member(leader).addresses.client.clone(), group.coordinators());
    disk.fill(0);
    wait_for("the leader to give up", || {
        group.status(leader).is_some_and(|status| status.state() != MemberState::Leader)
    });
    let write = group.ask(&["settings", "set", "ttl_ms=11000", "--coordinators", &first]);
    assert!(write.status.success(), "a client that asks the former leader first: {write:?}");
    disk.free();
}

/// A start that moves the log finds so much room. The next one, with enough, must succeed.
fn move_log(group: &mut Group, disk: &Disk, room_bytes: u64) {
    let member = group.member(1);
    member.stop();
    member.flags.push(String::from("--raft-backend=sled"));
    member.start();
    member.flags.pop();
    group.agreed();
    let writer = Writer::start(group, 2);
    let member = group.member(1);
    member.stop();
    disk.fill(room_bytes);
    let starts = member.log().matches("coordinator started").count();
    member.start();
    wait_for("the start to succeed or fail", || {
        member.ended().is_some() || member.log().matches("coordinator started").count() > starts
    });
    let (code, moved) = (member.ended().and_then(|end| end.code()), member.data.join("journal"));
    println!("a move with {room_bytes} bytes: exit code {code:?}, moved: {}", moved.exists());
    assert_ne!(code, Some(7), "a full disk is no damage");
    member.kill();
    disk.free();
    member.start();
    writer.finish(group);
    assert!(moved.exists());
}

#[test]
fn members_go_on_once_their_disks_have_room() {
    let trials = u64::try_from(tests::sized(2, 10)).unwrap();
    let disks = MEMBERS.map(|_| Disk::mount());
    let mut group = Group::found(None, |member| {
        member.data = disks[usize::from(member.number) - 1].path().join("data");
        // So that snapshots and purges meet the full disk, too.
        member.flags.push(String::from("--raft-snapshot-every-entries=300"));
    });
    for number in 0..trials {
        trial(&mut group, &disks, false, number);
        trial(&mut group, &disks, true, number);
    }
    at_rest(&mut group, &disks);
    for room_kib in [0, 4, 16, 64, 128, 256, 512, 1_024, 4_096, 16_384] {
        move_log(&mut group, &disks[0], room_kib << 10);
    }
    assert!(group.ask(&["member", "witness"]).status.success(), "the members have one state");
}
