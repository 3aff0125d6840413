//! Members that come back with less than they had, or with more than the others.

use std::path::Path;
use std::time::{Duration, Instant};

use proto::raft::v1::VoteRequest;

use super::group::{Group, stays, wait_beyond, wait_for};
use crate::log::data_dir::DataDir;
use crate::log::record::Position;
use crate::transport::peers::{Peers, Purpose};
use crate::transport::wire;
use crate::types::vote;
use crate::{Fault, Faults};

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Copies the directory of a member that is stopped for that, and starts it again.
fn image(group: &mut Group, member: u64) -> tempfile::TempDir {
    let image = tempfile::TempDir::new().unwrap();
    group.stop(member);
    copy(&group.node(member).dir, image.path());
    group.start(member).unwrap();
    image
}

fn restore(group: &Group, member: u64, image: &Path) {
    let dir = &group.node(member).dir;
    std::fs::remove_dir_all(dir).unwrap();
    copy(image, dir);
}

fn followers(group: &Group) -> (u64, u64, u64) {
    let leader = group.leader();
    let others: Vec<u64> = group.alive().into_iter().filter(|one| *one != leader).collect();
    (leader, others[0], others[1])
}

/// Two members that go on, after the directory of one of them was copied.
struct Copied {
    group: Group,
    leader: u64,
    /// Whose directory was copied.
    old: u64,
    /// Stopped since then.
    behind: u64,
    image: tempfile::TempDir,
}

fn copied() -> Copied {
    let mut group = Group::three(|_| {});
    let committed = group.propose(1);
    group.converge(committed.index);
    let (leader, old, behind) = followers(&group);
    let image = image(&mut group, old);
    let committed = group.propose(2);
    group.converge(committed.index);
    group.stop(behind);
    Copied { group, leader, old, behind, image }
}

#[test]
fn a_member_on_an_older_copy_of_its_directory_gets_back_what_it_lost() {
    let Copied { mut group, leader, old, behind, image } = copied();
    let mut acknowledged = 0;
    for value in 0..20 {
        acknowledged = group.propose_at(leader, value).unwrap().index;
    }
    group.stop(old);
    restore(&group, old, image.path());
    group.start(old).unwrap();
    wait_for("it to hold all again", || {
        (group.node(old).view.applied() >= acknowledged).then_some(())
    });
    let sum = group.node(leader).view.sum();
    group.kill(leader);
    group.start(behind).unwrap();
    let committed = group.propose(0);
    group.converge(committed.index);
    assert_eq!(group.node(behind).view.sum(), sum, "nothing acknowledged is gone");
}

#[test]
fn an_older_copy_is_told_what_it_has_lost_although_an_append_reaches_it_first() {
    let Copied { mut group, leader, old, behind, image } = copied();
    let acknowledged = group.propose_at(leader, 3).unwrap().index;
    // So that the leader keeps its quorum while no heartbeat reaches the copy.
    group.start(behind).unwrap();
    let (leading, copy) = (group.handle(leader).replica, group.member(old));
    group.stop(old);
    restore(&group, old, image.path());
    group.block(leader, async |_| leading.peers.break_connection(&copy, Purpose::Control));
    group.start(old).unwrap();
    let term = group.handle(leader).status().term;
    wait_for("a conflict", || {
        let _unknown = group.propose_at(leader, 4);
        leading.peers.followers.lost(old, term)
    });
    leading.peers.reconnect(&copy, Purpose::Control);
    let owed = wait_for("its note", || group.handle(old).replica.dir.joined_at().unwrap());
    assert!(owed.index >= acknowledged, "{owed:?}");
    group.converge(group.propose(5).index);
}

#[test]
fn a_member_that_applied_what_the_group_replaces_stops_before_anything_is_written() {
    let Copied { mut group, leader, old, behind, image } = copied();
    for value in 0..20 {
        group.propose_at(leader, value).unwrap();
    }
    group.stop(old);
    group.stop(leader);
    restore(&group, old, image.path());
    group.start(old).unwrap();
    group.start(behind).unwrap();
    group.leader();
    group.start(leader).unwrap();
    let fault = wait_for("the fault", || group.handle(leader).fault().borrow().clone());
    assert!(matches!(fault, Fault::Replaced { .. } | Fault::Diverged { .. }), "{fault}");
    assert!(fault.is_integrity());
}

#[test]
fn a_difference_is_found_while_nothing_is_written() {
    let group = Group::three(|_| {});
    let committed = group.propose(1);
    group.converge(committed.index);
    group.caught_up();
    let (_, liar, _) = followers(&group);
    group.node(liar).view.lie_at.store(2, std::sync::atomic::Ordering::Relaxed);
    group.propose(2);
    // The interval with the last write in it does not count.
    let fault = wait_beyond(2 * crate::divergence::compare::QUIET, "the fault", || {
        group.handle(liar).fault().borrow().clone()
    });
    assert!(matches!(fault, Fault::Diverged { .. }), "{fault}");
}

#[test]
fn a_restarted_member_keeps_its_vote_for_the_leader_it_had() {
    let mut group = Group::three(|_| {});
    let committed = group.propose(1);
    group.converge(committed.index);
    let (leader, restarted, _) = followers(&group);
    let status = group.handle(leader).status();
    let home = tempfile::TempDir::new().unwrap();
    let dir = DataDir::open(home.path(), 9).unwrap();
    dir.found(&status.cluster_id.unwrap(), None).unwrap();
    let peers = Peers::new(std::sync::Arc::new(dir), Faults::default());
    let member = group.member(restarted);
    let last_log_id = Some(Position { index: 1_000_000, term: status.term }.log_id());
    let request = crate::types::VoteRequest::new(vote(status.term + 1, 9, false), last_log_id);
    let header = peers.header(restarted);
    // It has to be asked before a lease has passed since its start.
    wait_for("an answer in time", || {
        group.stop(restarted);
        let begun = Instant::now();
        group.start(restarted).unwrap();
        let message =
            VoteRequest { header: Some(header.clone()), record: wire::encode_vote(&request) };
        let asked = || peers.client(&member, Purpose::Control).unwrap();
        let answer = group.block(leader, |_| async { asked().pre_vote(message).await });
        let in_time = begun.elapsed() < group.options(restarted).timers.lease();
        let granted = answer.is_ok_and(|answer| {
            wire::decode_vote_reply(&answer.into_inner().record).unwrap().vote_granted
        });
        assert!(!in_time || !granted, "the leader answers");
        in_time.then_some(())
    });
    stays("the leader", Duration::from_millis(500), || {
        group.handle(leader).status().term == status.term
    });
}
