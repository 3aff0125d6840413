//! Answers and requests that are large, and answers about leases.

use proto::etcdserverpb::lease_client::LeaseClient;
use proto::etcdserverpb::maintenance_client::MaintenanceClient;
use rustix::process::Signal;
use tests::members::{MEMBERS, others};
use tokio_stream::StreamExt;

use super::*;

#[test]
fn an_answer_is_never_whole_in_memory_and_any_member_gives_it() {
    let mut group = Group::found(None, |_| {});
    let follower = others(group.agreed().0)[0];
    let channel = connect(&mut group, follower);
    group.runtime.block_on(fill(&channel, 20, 100_000));
    let before = MEMBERS.map(|member| group.member(member).peak_mib());
    let reads = vec![Op::RequestRange(all()); 80];
    let asked = txn(reads.into_iter().chain([Op::RequestDeleteRange(delete_all(true))]));
    let answer = group.runtime.block_on(kv(&channel).txn(asked)).unwrap().into_inner();
    assert_eq!(prost::Message::encoded_len(&answer) / 2_000_000, 81);
    for (member, before) in MEMBERS.into_iter().zip(before) {
        assert!(group.member(member).peak_mib() < before + 60, "member {member}");
    }
}

#[test]
fn a_message_of_empty_elements_is_refused_before_it_takes_memory() {
    let mut group = Group::alone();
    let (channel, before) = (connect(&mut group, 1), group.member(1).peak_mib());
    let inner = pb::TxnRequest { success: vec![Default::default(); 700_000], ..Default::default() };
    let refused = group.runtime.block_on(kv(&channel).txn(txn([Op::RequestTxn(inner)])));
    assert_eq!(refused.unwrap_err().message(), "etcdserver: too many operations in txn request");
    assert!(group.member(1).peak_mib() < before + 40);
}

#[test]
fn a_streamed_range_and_the_hashes_agree_with_a_range_on_every_member() {
    let mut group = Group::found(None, |_| {});
    let channels = MEMBERS.map(|member| connect(&mut group, member));
    group.runtime.block_on(async {
        fill(&channels[0], 1_000, 1_000).await;
        let deleted = kv(&channels[0]).delete_range(delete_all(false)).await.unwrap().into_inner();
        let (revision, mut hashes) = (deleted.header.unwrap().revision - 1, Vec::new());
        for (channel, limit) in channels.iter().zip([0, 700, 1_000]) {
            let asked = pb::RangeRequest { revision, limit, ..all() };
            let whole = kv(channel).range(asked.clone()).await.unwrap().into_inner();
            let pieces = kv(channel).range_stream(asked).await.unwrap().into_inner();
            let mut pieces: Vec<_> =
                pieces.map(|it| it.unwrap().range_response.unwrap()).collect().await;
            let kvs = pieces.iter().flat_map(|piece| piece.kvs.clone()).collect();
            assert!(pb::RangeResponse { kvs, ..pieces.pop().unwrap() } == whole);
            assert!(pieces.len() > 1 && pieces.iter().all(|it| it.header.is_none()));
            let mut member = MaintenanceClient::new(channel.clone());
            let past = member.hash_kv(pb::HashKvRequest { revision }).await.unwrap().into_inner();
            hashes.push((
                past.hash,
                member.hash(pb::HashRequest {}).await.unwrap().into_inner().hash,
            ));
        }
        assert!(hashes[0].0 != hashes[0].1 && hashes == [hashes[0]; 3], "{hashes:?}");
    });
}

fn grant(group: &mut Group, member: u8) -> i64 {
    let (mut leases, mut id) = (LeaseClient::new(connect(group, member)), None);
    wait_for("a lease", || {
        let granted = leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 });
        id = group.runtime.block_on(granted).ok().map(|it| it.into_inner().id);
        id.is_some()
    });
    id.unwrap()
}

#[test]
fn two_new_groups_hand_out_different_leases() {
    assert_ne!(grant(&mut Group::alone(), 1), grant(&mut Group::alone(), 1));
}

#[test]
fn a_leader_that_was_paused_does_not_deny_a_new_lease() {
    let mut group = Group::found(None, |_| {});
    for _ in 0..2 {
        let old = group.agreed().0;
        let mut leases = LeaseClient::new(connect(&mut group, old));
        group.runtime.block_on(leases.lease_leases(pb::LeaseLeasesRequest {})).unwrap();
        group.member(old).signal(Signal::STOP);
        let asked =
            pb::LeaseTimeToLiveRequest { id: grant(&mut group, others(old)[0]), keys: false };
        let answer = group.runtime.spawn(async move { leases.lease_time_to_live(asked).await });
        // Meanwhile the question reaches its socket.
        grant(&mut group, others(old)[1]);
        group.member(old).signal(Signal::CONT);
        assert!(group.runtime.block_on(answer).unwrap().unwrap().into_inner().ttl > 500);
    }
}

#[test]
fn without_a_quorum_serializable_reads_and_leases_are_listed_but_alarms_are_not() {
    let mut group = Group::found(None, |_| {});
    let (id, channel) = (grant(&mut group, 1), connect(&mut group, 1));
    [2, 3].into_iter().for_each(|member| group.member(member).kill());
    wait_for("the quorum to be missed", || group.status(1).is_some_and(|it| !it.has_quorum));
    group.runtime.block_on(async {
        let read = Op::RequestRange(pb::RangeRequest { serializable: true, ..all() });
        kv(&channel).txn(txn([read])).await.unwrap();
        let listed =
            LeaseClient::new(channel.clone()).lease_leases(pb::LeaseLeasesRequest {}).await;
        assert_eq!(listed.unwrap().into_inner().leases, [pb::LeaseStatus { id }]);
        MaintenanceClient::new(channel).alarm(pb::AlarmRequest::default()).await.unwrap_err();
    });
}

#[test]
fn the_value_of_an_election_is_shared_by_all_who_ask() {
    use proto::v3electionpb::{LeaderRequest, election_client::ElectionClient};
    let mut group = Group::alone();
    let (channel, asked) = (connect(&mut group, 1), LeaderRequest { name: "e".into() });
    group.runtime.block_on(kv(&channel).put(put("e/1", 1 << 20))).unwrap();
    let (before, mut election) = (group.member(1).peak_mib(), ElectionClient::new(channel));
    let _unread =
        [(); 200].map(|()| group.runtime.block_on(election.observe(asked.clone())).unwrap());
    let mut other = ElectionClient::new(connect(&mut group, 1));
    let leader = group.runtime.block_on(other.leader(asked)).unwrap().into_inner();
    assert_eq!(leader.kv.unwrap().value.len(), 1 << 20);
    assert!(group.member(1).peak_mib() < before + 120);
}
