//! The quota, the other limits, and alarms.

use std::time::{Duration, Instant};

use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::lease_client::LeaseClient;
use proto::etcdserverpb::maintenance_client::MaintenanceClient;

use super::*;

#[test]
fn a_quota_that_fills_up_is_told_before_and_for_as_long_as_it_lasts() {
    let mut group = Group::alone();
    let channel = connect(&mut group, 1);
    let told = || {
        let mut member = MaintenanceClient::new(channel.clone());
        let status =
            group.runtime.block_on(member.status(pb::StatusRequest {})).unwrap().into_inner();
        let alarms = group.runtime.block_on(member.alarm(pb::AlarmRequest::default())).unwrap();
        (status.db_size_quota, status.errors.concat(), alarms.into_inner().alarms.len())
    };
    assert_eq!(told(), (4 << 30, String::new(), 0));
    group.must("settings set etcd_quota_bytes=2000000");
    group.runtime.block_on(fill(&channel, 17, 99_000));
    assert!(group.must("health").to_string().contains("quota_low"));
    group.runtime.block_on(fill(&channel, 20, 99_000));
    let refused = group.runtime.block_on(kv(&channel).put(put("new", 99_000))).unwrap_err();
    assert_eq!(refused.message(), "etcdserver: mvcc: database space exceeded");
    group.says("health", 6, "NOSPACE");
    assert_eq!(told(), (2_000_000, "memberID:1 alarm:NOSPACE ".into(), 1));
    group.runtime.block_on(fill(&channel, 20, 99_000));
    group.runtime.block_on(kv(&channel).delete_range(delete_all(false))).unwrap();
    assert_eq!(told().2, 0);
    group.must("health --strict");
}

#[test]
fn the_largest_request_and_transaction_that_can_be_set_are_replicated_and_saved() {
    let mut group = Group::found(None, |_| {});
    let follower = tests::members::others(group.agreed().0)[0];
    let mut keys = kv(&connect(&mut group, follower));
    let many = txn((0..16_384).map(|number| Op::RequestPut(put(number, 1))));
    let large = txn([Op::RequestPut(put("k", (10 << 20) - 100))]);
    for asked in [&many, &large] {
        group.runtime.block_on(keys.txn(asked.clone())).unwrap_err();
    }
    group.must("settings set etcd_request_max_bytes=10485760 etcd_txn_max_ops=16384");
    group.runtime.block_on(keys.range(all())).unwrap();
    for asked in [&many, &large, &large] {
        group.runtime.block_on(keys.txn(asked.clone())).unwrap();
    }
    group.must("snapshot save backup");
    assert_eq!(group.must("snapshot restore backup --dry-run")["backup"]["keys"], 16_385);
}

#[test]
fn only_an_administrator_freezes_the_keys_and_then_no_lease_expires() {
    let mut group = Group::secured(&[1], |_| {});
    let address = group.member(1).addresses.etcd.clone();
    let [root, worker] =
        [group.token("root"), group.user("w", "worker")].map(|it| group.channel(&address, &it));
    let set = |by: &client::AuthorizedChannel, action: AlarmAction| {
        let alarm = pb::AlarmType::Corrupt.into();
        let asked = pb::AlarmRequest { action: action.into(), member_id: 1, alarm };
        group
            .runtime
            .block_on(MaintenanceClient::new(by.clone()).alarm(asked))
            .map_err(|it| it.code())
    };
    let mut leases = LeaseClient::new(worker.clone());
    assert_eq!(set(&worker, AlarmAction::Activate).unwrap_err(), tonic::Code::PermissionDenied);
    group.runtime.block_on(leases.lease_grant(pb::LeaseGrantRequest { ttl: 3, id: 1 })).unwrap();
    set(&root, AlarmAction::Activate).unwrap();
    let mut count = || {
        let listed = group.runtime.block_on(leases.lease_leases(pb::LeaseLeasesRequest {}));
        listed.unwrap().into_inner().leases.len()
    };
    group.says("health", 6, "alarm CORRUPT");
    group.wait_in_audit("root", "CORRUPT");
    let raised = Instant::now();
    wait_for("more time than the lease has", || {
        assert_eq!(count(), 1);
        raised.elapsed() > Duration::from_secs(5)
    });
    set(&worker, AlarmAction::Deactivate).unwrap_err();
    set(&root, AlarmAction::Deactivate).unwrap();
    wait_for("the lease to expire", || count() == 0);
}

#[test]
fn a_large_state_is_not_written_again_for_a_little_log() {
    let mut group = Group::default();
    group.add(None).flags.push("--raft-snapshot-every-bytes=65536".into());
    group.start(&[1]);
    group.must(&format!("member bootstrap {}", group.listed(&[1])));
    let channel = connect(&mut group, 1);
    let mut noise = vec![0; 1 << 20];
    for key in 0..16 {
        let mut random = std::fs::File::open("/dev/urandom").unwrap();
        std::io::Read::read_exact(&mut random, &mut noise).unwrap();
        let asked = pb::PutRequest { value: noise.clone().into(), ..put(key, 0) };
        group.runtime.block_on(kv(&channel).put(asked)).unwrap();
    }
    let mut snapshots = std::collections::BTreeSet::new();
    for _ in 0..16 {
        group.runtime.block_on(kv(&channel).put(put("k", 70_000))).unwrap();
        let written = Instant::now();
        wait_for("the member to look at its log", || written.elapsed().as_millis() > 150);
        snapshots.insert(group.status(1).unwrap().snapshot_index);
    }
    assert!(snapshots.len() <= 4, "{snapshots:?}");
}
