//! What the etcd port answers in the first moments of a group.

use std::time::{Duration, Instant};

use proto::etcdserverpb::cluster_client::ClusterClient;
use proto::etcdserverpb::maintenance_client::MaintenanceClient;

use super::*;

/// Asks the last member while the group is bootstrapped, until it answers. There is no pause, since
/// those moments are milliseconds.
fn first_answer<T>(members: &[u8], ask: impl AsyncFn(Channel) -> Result<T, tonic::Status>) -> T {
    let (mut group, last) = (Group::default(), *members.last().unwrap());
    group.start(members);
    let mut bootstrap = std::process::Command::new(tests::processes::quorate());
    bootstrap.args(["member", "bootstrap"]).args(group.listed(members).split(' '));
    bootstrap.env("QUORATE_COORDINATORS", group.coordinators());
    let address = format!("http://{}", group.member(last).addresses.etcd);
    let port = Channel::from_shared(address).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| assert!(bootstrap.output().unwrap().status.success()));
        let begun = Instant::now();
        loop {
            assert!(begun.elapsed() < Duration::from_secs(30));
            let is_ready = group.status(last).is_some_and(|it| it.ready);
            let Ok(channel) = group.runtime.block_on(port.connect()) else { continue };
            match group.runtime.block_on(ask(channel)) {
                Ok(answer) => break answer,
                Err(it) => assert_eq!((is_ready, it.message()), (false, "etcdserver: no leader")),
            }
        }
    })
}

#[test]
fn it_has_its_quota_from_the_moment_it_is_ready() {
    for _ in 0..8 {
        let ask = async |to: Channel| MaintenanceClient::new(to).status(pb::StatusRequest {}).await;
        assert_eq!(first_answer(&[1], ask).get_ref().db_size_quota, 4 << 30);
    }
}

#[test]
fn its_first_member_list_is_complete() {
    for _ in 0..4 {
        let ask = async |to: Channel| {
            ClusterClient::new(to).member_list(pb::MemberListRequest::default()).await
        };
        assert_eq!(first_answer(&[1, 2, 3], ask).get_ref().members.len(), 3);
    }
}
