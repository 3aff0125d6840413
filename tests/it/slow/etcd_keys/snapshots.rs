//! The file of `etcdctl snapshot save`.

use etcd_file::Store;
use proto::etcdserverpb::maintenance_client::MaintenanceClient;

use super::*;

#[test]
fn a_frozen_group_sends_its_keys_beside_callers_that_stall_or_leave() {
    let mut group = Group::alone();
    let [channel, slow] = [1, 1].map(|member| connect(&mut group, member));
    let path = group.folder.path().join("snapshot");
    let _stalled = group.runtime.block_on(async {
        fill(&channel, 100, 100_000).await;
        let [mut client, mut slow] = [channel.clone(), slow].map(MaintenanceClient::new);
        client.alarm(pb::AlarmRequest { action: 1, member_id: 1, alarm: 2 }).await.unwrap();
        let stalled = slow.snapshot(pb::SnapshotRequest {}).await.unwrap();
        drop(client.snapshot(pb::SnapshotRequest {}).await.unwrap());
        let mut pieces = client.snapshot(pb::SnapshotRequest {}).await.unwrap().into_inner();
        let mut file = Vec::new();
        while let Some(piece) = pieces.message().await.unwrap() {
            file.extend_from_slice(&piece.blob);
        }
        std::fs::write(&path, file).unwrap();
        let store = Store::open_snapshot(&path, true).unwrap();
        let served = kv(&channel).range(all()).await.unwrap().into_inner();
        assert_eq!(store.revision(), served.header.unwrap().revision + 1);
        let saved = store.keys().map(Result::unwrap).map(|it| (it.key, it.value, it.modified));
        assert!(saved.eq(served.kvs.into_iter().map(|it| (it.key, it.value, it.mod_revision))));
        stalled
    });
    group.says("backup verify snapshot", 2, "`quorate etcd import --file`");
}
