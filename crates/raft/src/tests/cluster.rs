//! Whole groups: founding, elections, reads, cut links.

use std::time::Duration;

use super::group::{Group, no_timeouts, wait_for};
use crate::{BootstrapError, Leadership, MemberState, ProposeError};

#[test]
fn a_group_elects_commits_and_answers() {
    let group = Group::three(|_| {});
    let leader = group.leader();
    let first = group.propose(3);
    assert_eq!(*first.reply.downcast::<u64>().unwrap(), 3);
    let second = group.propose(4);
    assert_eq!(*second.reply.downcast::<u64>().unwrap(), 7);
    group.converge(second.index);
    let follower = group.alive().into_iter().find(|number| *number != leader).unwrap();
    let Err(ProposeError::NotLeader { hint: Some(hint) }) = group.propose_at(follower, 1) else {
        panic!("a follower took a proposal");
    };
    assert_eq!(hint.member, leader);
    assert_eq!(hint.client_address, format!("client-{leader}"));
    let status = group.handle(leader).status();
    assert_eq!(status.state, MemberState::Leader);
    assert_eq!(status.members.len(), 3);
    assert!(status.cluster_id.is_some());
    wait_for("a recent answer of the quorum", || {
        group.handle(leader).quorum_age().filter(|age| *age < Duration::from_secs(1))
    });
}

#[test]
fn the_death_of_the_leader_is_noticed_without_a_timeout() {
    let mut group = Group::three(no_timeouts);
    let committed = group.propose(5);
    group.converge(committed.index);
    let leader = group.leader();
    group.kill(leader);
    let next = group.leader();
    assert_ne!(next, leader);
    let committed = group.propose(6);
    group.start(leader).unwrap();
    group.converge(committed.index);
}

#[test]
fn a_member_that_is_behind_does_not_spoil_the_election() {
    let mut group = Group::three(no_timeouts);
    let committed = group.propose(5);
    group.converge(committed.index);
    let leader = group.leader();
    let followers: Vec<u64> = group.alive().into_iter().filter(|one| *one != leader).collect();
    let (lower, higher) = (followers[0], followers[1]);
    group.faults.cut(leader, lower);
    let committed = group.propose_at(leader, 6).unwrap();
    wait_for("the other to have it", || {
        (group.node(higher).view.applied() >= committed.index).then_some(())
    });
    group.kill(leader);
    group.faults.heal();
    assert_eq!(group.leader(), higher);
    group.converge(committed.index);
}

#[test]
fn a_leader_without_room_hands_over_to_a_member_with_room() {
    let group = Group::three(|options| {
        options.disk_low_bytes = if options.member == 3 { 0 } else { u64::MAX };
    });
    wait_for("the member with room to lead", || group.leader_among(&[3]));
    let committed = group.propose_at(3, 5).unwrap();
    group.converge(committed.index);
    for asked in 1..=3 {
        assert_eq!(group.block(asked, |handle| async move { handle.low_disks().await }), [1, 2]);
    }
}

#[test]
fn bootstrap_is_refused_only_beside_a_release_that_is_no_longer_served() {
    let group = Group::bare(3, |options| {
        options.known_level = [11, 10, 9][usize::try_from(options.member).unwrap() - 1];
        options.oldest_level = 10;
    });
    let mut members = group.members();
    let found = |members| group.block(1, |handle| async move { handle.bootstrap(members).await });
    let refusal = found(members.clone()).unwrap_err().to_string();
    assert!(refusal.contains("member 3 runs an older version"), "{refusal}");
    members.pop();
    found(members).unwrap();
}

#[test]
fn bootstrap_is_refused_where_data_is() {
    let mut group = Group::three(|_| {});
    let members = group.members();
    let again = group.block(2, |handle| async move { handle.bootstrap(members).await });
    assert!(matches!(again, Err(BootstrapError::HasData { .. })), "{again:?}");
    group.add(4);
    let members = group.members();
    let mixed = group.block(4, |handle| async move { handle.bootstrap(members).await });
    assert!(
        matches!(mixed, Err(BootstrapError::HasData { .. } | BootstrapError::HasCluster { .. })),
        "{mixed:?}"
    );
    assert_eq!(group.handle(4).status().state, MemberState::Waiting);
    let unknown = group.handle(4).leadership().borrow().clone();
    assert_eq!(unknown, Leadership::Unknown { term: 0 });
}

#[test]
fn reads_are_linearizable_on_every_member() {
    let group = Group::three(|_| {});
    for value in 1..=20 {
        let committed = group.propose(value);
        for number in group.alive() {
            let read = group.block(number, |handle| async move { handle.read_index().await });
            assert!(read.unwrap() >= committed.index);
            assert!(group.node(number).view.applied() >= committed.index);
        }
    }
    let leader = group.leader();
    let before = group.handle(leader).status().counters;
    group.block(leader, |handle| async move {
        let reads = (0..500).map(|_| handle.read_index());
        for read in futures::future::join_all(reads).await {
            read.unwrap();
        }
    });
    let after = group.handle(leader).status().counters;
    let rounds = after.read_rounds - before.read_rounds;
    assert!(rounds < 20, "500 reads took {rounds} rounds");
}

#[test]
fn a_minority_commits_nothing_and_rejoins() {
    let group = Group::three(|options| options.propose_timeout = Duration::from_secs(1));
    let committed = group.propose(1);
    group.converge(committed.index);
    let old = group.leader();
    group.faults.isolate(old, &[1, 2, 3]);
    let rest: Vec<u64> = group.alive().into_iter().filter(|number| *number != old).collect();
    let next = wait_for("a leader of the majority", || group.leader_among(&rest));
    let refused = group.propose_at(old, 100).unwrap_err();
    assert!(matches!(refused, ProposeError::Unknown | ProposeError::NotLeader { .. }));
    let committed = group.propose_at(next, 10).unwrap();
    let read = group.block(old, |handle| async move { handle.read_index().await });
    assert!(read.is_err(), "a cut off leader answered a read");
    group.faults.heal();
    group.converge(committed.index);
    assert_eq!(group.node(old).view.sum(), 11);
}

#[test]
fn the_leadership_is_handed_over() {
    let group = Group::three(|_| {});
    group.propose(1);
    let leader = group.leader();
    let to = group.alive().into_iter().find(|number| *number != leader).unwrap();
    let (new, term) = group
        .block(leader, |handle| async move { handle.transfer_leader(Some(to)).await })
        .unwrap();
    assert_eq!(new, to);
    assert!(term >= 2);
    let committed = group.propose(2);
    group.converge(committed.index);
    let refused = group.block(leader, |handle| async move { handle.transfer_leader(None).await });
    assert!(matches!(refused, Err(crate::TransferError::NotLeader { .. })), "{refused:?}");
}
