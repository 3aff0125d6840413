//! The lease of a query node ends early only with all three signs. A node that has them is killed
//! last in each test: once its lease is gone, the leader has judged the others too.

use proto::etcdserverpb::lease_client::LeaseClient;
use tests::members::played::{leases, renew};
use tokio::net::TcpListener;

use super::*;

/// Returns its port once the leader has reached it, unless that `is_closed` from the start.
fn register(
    group: &mut Group,
    member: u8,
    name: &str,
    id: i64,
    is_closed: bool,
) -> Option<TcpListener> {
    let channel = connect(group, member);
    group.runtime.block_on(async {
        // An address of its own, where no other test takes the port afterwards.
        let port = TcpListener::bind(format!("127.30.0.{id}:0")).await.unwrap();
        let value = format!(r#"{{"ServerID":{id},"Address":"{}"}}"#, port.local_addr().unwrap());
        let port = (!is_closed).then_some(port);
        let asked = pb::LeaseGrantRequest { ttl: 600, id };
        LeaseClient::new(channel.clone()).lease_grant(asked).await.unwrap();
        let session = put(format!("any/meta/session/{name}-{id}"), 0);
        kv(&channel).put(put("any/meta/session/id", 1)).await.unwrap();
        kv(&channel)
            .put(pb::PutRequest { value: value.into(), lease: id, ..session })
            .await
            .unwrap();
        let greeted =
            tokio::time::timeout(std::time::Duration::from_secs(30), port.as_ref()?.accept());
        greeted.await.unwrap().unwrap();
        port
    })
}

fn kill_one(group: &mut Group, member: u8, id: i64) {
    register(group, member, "querynode", id, false);
    renew(group, member, id).relay.abort();
}

fn revoking() -> (Group, u8, [u8; 2]) {
    let mut group = Group::found(None, |it| it.flags.push("--milvus-revoke-dead-nodes".into()));
    let leader = group.agreed().0;
    group.must("milvus new");
    (group, leader, tests::members::others(leader))
}

#[test]
fn each_missing_sign_saves_a_lease() {
    let (group, leader, [one, other]) = &mut revoking();
    let _still_listens = register(group, *leader, "querynode", 1, false);
    register(group, *leader, "querynode", 2, true);
    register(group, *leader, "datanode", 3, true);
    (4..=6).for_each(|id| drop(register(group, *leader, "querynode", id, false)));
    let mut only_the_stream_ends = renew(group, *one, 6);
    only_the_stream_ends.stream = None;
    let lines = Vec::from_iter((1..=5).map(|id| renew(group, *one, id)));
    let _moved = [renew(group, *one, 4), renew(group, *other, 5)];
    lines.iter().for_each(|line| line.relay.abort());
    kill_one(group, *other, 7);
    wait_for("the end of the lease", || !leases(group, *leader).contains(&7));
    assert_eq!(leases(group, *leader), [1, 2, 3, 4, 5, 6]);
}

#[test]
fn a_member_that_stops_condemns_nobody_and_is_waited_for() {
    let (group, leader, [one, other]) = &mut revoking();
    register(group, *leader, "querynode", 11, false);
    let _cut_by_us = renew(group, *one, 11);
    group.member(*one).stop();
    for id in [12, 13] {
        kill_one(group, *other, id);
        let closed = format!("{id:016x} closed by its client");
        wait_for(&closed, || {
            String::from_utf8_lossy(&group.run("events").stdout).contains(&closed)
        });
    }
    assert_eq!(leases(group, *leader), [11, 12, 13]);
    group.start(&[*one]);
    wait_for("the end of both leases", || leases(group, *leader) == [11]);
}
