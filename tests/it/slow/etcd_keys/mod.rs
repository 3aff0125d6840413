//! Goal: large answers, watches and a full key space cost nobody but their client.
//! Method: real processes. The same at full size, and beside etcd, is in `tests/etcd`.

mod answers;
mod dead_nodes;
mod dead_processes;
mod guards;
mod inspection;
mod memory;
mod milvus_26;
mod new_group;
mod newcomers;
mod past;
mod restores;
mod small_members;
mod snapshots;
mod space;
mod standalone;
mod take_over;
mod undo;
mod watches;

use proto::etcdserverpb as pb;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::request_op::Request as Op;
use tests::members::Group;
use tests::processes::wait_for;
use tonic::transport::Channel;

/// A connection of its own.
fn connect(group: &mut Group, member: u8) -> Channel {
    let address = Channel::from_shared(format!("http://{}", group.member(member).addresses.etcd));
    let (address, mut channel) = (address.unwrap(), None);
    wait_for("the etcd port", || {
        channel = group.runtime.block_on(address.connect()).ok();
        channel.is_some()
    });
    channel.unwrap()
}

/// A group of one, and where its continuous backup goes.
fn alone_with_backup() -> (Group, String) {
    let mut group = Group::default();
    let backups = group.folder.path().join("backups").display().to_string();
    group.add(None).flags.push(format!("--backup-to={backups}"));
    group.start(&[1]);
    group.must(&format!("member bootstrap {}", group.listed(&[1])));
    group.agreed();
    (group, backups)
}

fn kv(channel: &Channel) -> KvClient<Channel> {
    KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX)
}

fn put(key: impl ToString, bytes: usize) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_string().into(),
        value: vec![7; bytes].into(),
        ..Default::default()
    }
}

/// Of the keys that [`fill`] writes.
fn all() -> pb::RangeRequest {
    pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() }
}

fn delete_all(prev_kv: bool) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: all().key, range_end: all().range_end, prev_kv }
}

fn txn(steps: impl IntoIterator<Item = Op>) -> pb::TxnRequest {
    let success = steps.into_iter().map(|step| pb::RequestOp { request: Some(step) }).collect();
    pb::TxnRequest { success, ..Default::default() }
}

async fn fill(channel: &Channel, count: usize, bytes: usize) {
    for some in Vec::from_iter(0..count).chunks(((1 << 20) / bytes).clamp(1, 128)) {
        let puts = some.iter().map(|number| Op::RequestPut(put(format!("k{number:06}"), bytes)));
        kv(channel).txn(txn(puts)).await.unwrap();
    }
}
