//! Goal: a stalled disk costs no lease, and `health` names it at every member.
//! Method: disks in memory whose syncs are held. A real Milvus is in `tests/milvus`.

use std::net::SocketAddr;
use std::time::Duration;

use client::proto as v1;
use futures::stream::{self, StreamExt};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::lease_client::LeaseClient;
use raft::MemoryDisk;
use tests::harness::{Group, wait_for};
use tonic::transport::Channel;

use crate::history::page;

const HELD: Duration = Duration::from_secs(600);
const LEASE: i64 = 7;

async fn leased(members: usize, ttl: i64) -> (Group, Vec<MemoryDisk>) {
    let disks: Vec<_> = (0..members).map(|_| MemoryDisk::default()).collect();
    let free = Some(SocketAddr::from(([127, 0, 0, 1], 0)));
    let on_disks = disks.iter().cloned().map(Some).collect();
    let group = Group::waiting_on(on_disks, |it| it.etcd_listen = free).await.bootstrapped().await;
    let grant = pb::LeaseGrantRequest { id: LEASE, ttl };
    leases(&group, group.leader().await).lease_grant(grant).await.unwrap();
    (group, disks)
}

fn leases(group: &Group, at: usize) -> LeaseClient<Channel> {
    let address = Channel::from_shared(format!("http://{}", group.etcd_address(at)));
    LeaseClient::new(address.unwrap().connect_lazy())
}

/// The TTL that the client is promised.
async fn renew(group: &Group, at: usize) -> i64 {
    let asked = stream::iter([pb::LeaseKeepAliveRequest { id: LEASE }]).chain(stream::pending());
    let mut answers = leases(group, at).lease_keep_alive(asked).await.unwrap().into_inner();
    answers.message().await.unwrap().unwrap().ttl
}

/// Waits until this is the first finding of a member, about the disk at `disk`.
async fn named(group: &Group, at: usize, reason: &str, disk: usize) -> v1::Severity {
    let found = wait_for(reason, || async {
        let listed = group.pinned(at).list_findings(v1::ListFindingsRequest::default()).await;
        listed.unwrap().findings.into_iter().next().filter(|first| first.reason == reason)
    })
    .await;
    let name = format!("member {} ({})", disk + 1, group.data_dir(disk).display());
    assert!(found.text.contains(&name), "{found:?}");
    found.severity()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_renewal_is_confirmed_without_the_disk_for_what_the_log_leaves() {
    let (group, disks) = leased(1, 12).await;
    let proposed = || group.raft(0).status().counters.proposals;
    let before = proposed();
    disks[0].set_sync_delay(HELD);
    wait_for("a report of its silence", || async { (proposed() > before).then_some(()) }).await;
    let promised = renew(&group, 0).await;
    assert!((1..=7).contains(&promised), "{promised} s, though 5 of 12 may be in the log");

    assert_eq!(named(&group, 0, "disk_stalled", 0).await, v1::Severity::Unwell);
    let listed = group.pinned(0).list_milvus_processes(Default::default()).await.unwrap();
    assert!(listed.remarks.concat().contains("member 1 has been stalled"));
    let metrics = page(&group, 0, "/metrics").await;
    let (_, value) = metrics.split_once("\nquorate_raft_disk_stalled_milliseconds ").unwrap();
    assert!(!value.starts_with('0'));
    disks[0].set_sync_delay(Duration::ZERO);
    wait_for("the whole TTL", || async { (renew(&group, 0).await == 12).then_some(()) }).await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_cannot_store_its_vote_passes_renewals_to_the_new_leader() {
    let (group, disks) = leased(3, 600).await;
    let stalled = group.leader().await;
    let other = (stalled + 1) % 3;
    disks[stalled].set_sync_delay(HELD);
    let mut client = leases(&group, other);
    tokio::spawn(
        async move { client.lease_grant(pb::LeaseGrantRequest { id: 8, ttl: 600 }).await },
    );
    wait_for("the leader to step down", || async {
        group.raft(stalled).place().leader.is_none().then_some(())
    })
    .await;
    assert_eq!(renew(&group, stalled).await, 600);
    let renewals = stream::iter([pb::LeaseKeepAliveRequest { id: LEASE }]).chain(stream::pending());
    let mut as_etcd_asks = tonic::Request::new(renewals);
    as_etcd_asks.metadata_mut().insert("hasleader", "true".parse().unwrap());
    let mut answers =
        leases(&group, stalled).lease_keep_alive(as_etcd_asks).await.unwrap().into_inner();
    assert_eq!(answers.message().await.unwrap().unwrap().ttl, 600);
    let cut = tokio::time::timeout(Duration::from_secs(4), answers.message()).await;
    assert!(cut.is_err(), "{cut:?}");

    assert_eq!(named(&group, stalled, "disk_stalled", stalled).await, v1::Severity::Unwell);
    let listed = group.pinned(stalled).list_findings(Default::default()).await.unwrap();
    let denies_the_leader = |it: &v1::Finding| it.text.contains("there is no leader");
    assert!(!listed.findings.iter().any(denies_the_leader), "{listed:?}");
    assert_eq!(named(&group, other, "member_disk_stalled", stalled).await, v1::Severity::Warning);
    disks[stalled].set_sync_delay(Duration::ZERO);
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_reports_that_its_last_sync_failed() {
    let (mut group, disks) = leased(3, 600).await;
    let leader = group.leader().await;
    let (broken, sound) = ((leader + 1) % 3, (leader + 2) % 3);
    let raft = group.raft(broken).clone();
    disks[broken].set_sync_delay(HELD);
    let fail_the_sync = async {
        wait_for("the sync to hang", || async { raft.disk_stall() }).await;
        disks[broken].break_writes();
    };
    let (failed, ()) = tokio::join!(group.stop(broken), fail_the_sync);
    assert!(matches!(failed, Some(raft::Fault::Log(_))), "{failed:?}");
    assert_eq!(group.stop(sound).await, None);
    group.end().await;
}
