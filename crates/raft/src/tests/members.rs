//! Changes of the members where links break and addresses lead elsewhere.

use std::net::SocketAddr;
use std::time::Duration;

use proto::raft::v1 as pb;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::group::{Group, stays, wait_for};
use crate::transport::wire;
use crate::types::{AppendRequest, Entry, Membership, Payload, log_id, vote};
use crate::{Member, MemberChange, MembershipError};

fn voters(group: &Group) -> usize {
    group.handle(group.leader()).status().members.iter().filter(|one| one.voter).count()
}

#[test]
fn a_learner_that_lags_gets_no_vote_before_it_has_caught_up() {
    let mut group = Group::three(|_| {});
    (0..50).for_each(|value| _ = group.propose(value));
    group.add(4);
    // It answers questions, but its address for the log leads nowhere.
    let (address, to) = name(&group, group.node(4).listen, 1);
    let add = MemberChange::Add(Member { peer_address: address, ..group.member(4) });
    let hurried = group.change_within(add.clone(), Duration::from_millis(300));
    assert!(matches!(hurried, Err(MembershipError::Lagging { member: 4, .. })), "{hurried:?}");
    assert_eq!(voters(&group), 3);
    to.send_modify(|(_, connections)| *connections = usize::MAX);
    assert_eq!(group.change(add.clone()), Ok(true));
    assert_eq!((voters(&group), group.change(add)), (4, Ok(false)));
}

/// An address that acts as a name does: each new connection goes to where it resolves then, and old
/// ones stay. Only so many connections get through.
fn name(
    group: &Group,
    to: SocketAddr,
    connections: usize,
) -> (String, watch::Sender<(SocketAddr, usize)>) {
    let (resolves, now) = watch::channel((to, connections));
    let listener = group.block(1, |_| TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    group.node(1).running.as_ref().unwrap().0.spawn(async move {
        for count in 0..=usize::MAX {
            let (mut near, _) = listener.accept().await.unwrap();
            let (to, most) = *now.borrow();
            if count < most
                && let Ok(mut far) = TcpStream::connect(to).await
            {
                tokio::spawn(
                    async move { tokio::io::copy_bidirectional(&mut near, &mut far).await },
                );
            }
        }
    });
    (address, resolves)
}

#[test]
fn a_name_is_followed_although_another_member_answers_at_its_old_address() {
    let mut group = Group::three(|_| {});
    group.add(4);
    let (address, to) = name(&group, group.node(4).listen, usize::MAX);
    group.change(MemberChange::Add(Member { peer_address: address, ..group.member(4) })).unwrap();
    to.send_modify(|(to, _)| *to = group.node(2).listen);
    group.stop(4);
    group.start(4).unwrap();
    let committed = group.propose(1);
    wait_for("the stranger", || group.handle(group.leader()).strangers().remove(&4));
    to.send_modify(|(to, _)| *to = group.node(4).listen);
    group.converge(committed.index);
}

/// Gives all a first entry with these sets of voters, in the name of a leader that then vanishes.
fn send_members(group: &Group, joins_at: Option<pb::LogEnd>, sets: &[&[u64]]) {
    for to in group.alive() {
        let header = Some(pb::PeerHeader {
            cluster_id: "a".repeat(32),
            from_member: 9,
            to_member: to,
            to_incarnation: 0,
        });
        let nodes = group.members().into_iter().map(|one| (one.member, one.into()));
        let nodes: std::collections::BTreeMap<u64, _> = nodes.collect();
        let sets = sets.iter().map(|set| set.iter().copied().collect()).collect();
        let payload = Payload::Membership(Membership::new(sets, nodes).unwrap());
        let record = wire::encode_append(&AppendRequest {
            vote: vote(1, 9, true),
            prev_log_id: None,
            entries: vec![Entry { log_id: log_id(0, 0), payload }],
            leader_commit: None,
        });
        let address = format!("http://{}", group.node(to).listen);
        group.block(to, |_| async {
            let mut peer =
                pb::raft_service_client::RaftServiceClient::connect(address).await.unwrap();
            let found = pb::ProbeRequest {
                header: header.clone(),
                found: true,
                joins_at,
                ..Default::default()
            };
            peer.probe(found).await.unwrap();
            let append =
                futures::stream::iter([pb::AppendRequest { header, record, is_news: false }]);
            peer.append(append).await.unwrap().into_inner().message().await.unwrap().unwrap();
        });
    }
}

#[test]
fn a_member_that_joins_again_does_not_lead_by_the_members_of_the_past() {
    let mut group = Group::bare(1, |_| {});
    send_members(&group, Some(pb::LogEnd { term: 1, index: 100 }), &[&[1]]);
    for _ in ["at once", "after a restart"] {
        stays("no leader", Duration::from_secs(2), || group.leader_among(&[1]).is_none());
        group.stop(1);
        group.start(1).unwrap();
    }
}

#[test]
fn a_new_leader_finishes_a_change_that_was_cut_short() {
    let group = Group::bare(3, |_| {});
    send_members(&group, None, &[&[1, 2, 3], &[1, 2]]);
    wait_for("the second step", || (voters(&group) == 2).then_some(()));
}

#[test]
fn a_restore_that_died_between_its_vote_and_its_snapshot_can_be_repeated() {
    use crate::log::backend::{LogBackend, Mark, MarkStore, MetaKey};
    use crate::log::record::{Ballot, Kind, encode_small};
    for founder in [1, 2] {
        let (mut group, mut disk) = (Group::bare(0, |_| {}), crate::MemoryDisk::default());
        let vote = encode_small(Kind::BALLOT, &Ballot { term: 1_000, member: 0, committed: true });
        disk.save_meta(MetaKey::Vote, &vote).unwrap();
        disk.write(&Mark::default()).unwrap();
        group.disks.push(disk);
        (1..=2).for_each(|number| group.add(number));
        let job = Box::new(super::counter::Counter::default());
        let lineage = crate::Lineage::new(Vec::new(), 1, 0, [0; 16]);
        let seed = crate::Seed { job, term: 1_000, lineage: Some(lineage) };
        group.block(founder, async |handle| handle.restore(group.members(), seed).await).unwrap();
        group.converge(group.propose(1).index);
    }
}
