//! What operators see of a Milvus that is played through the etcd port. The rules are tested in
//! `crates/milvus-guard`, and against a real Milvus in `tests/milvus`.

use client::Credentials;
use proto::etcdserverpb::lease_client::LeaseClient;
use proto::v1::ListMilvusChannelsRequest;
use serde_json::json;

use super::*;

fn write(group: &mut Group, key: String, value: &'static str, lease: i64) {
    let channel = connect(group, 1);
    let asked = pb::PutRequest { value: value.into(), lease, ..put(key, 0) };
    group.runtime.block_on(kv(&channel).put(asked)).unwrap();
}

/// One process with every role, and the collection `books` with three channels.
fn standalone(group: &mut Group, root: &str, id: i64) {
    group.must("milvus new --another");
    let mut leases = LeaseClient::new(connect(group, 1));
    group.runtime.block_on(leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id })).unwrap();
    write(group, format!("{root}/session/id"), "2", 0);
    for role in "rootcoord datacoord querycoord proxy-1 querynode-1 datanode-1".split(' ') {
        write(group, format!("{root}/session/{role}"), r#"{"ServerID":1,"Address":"h:1"}"#, id);
    }
    write(group, format!("{root}/root-coord/collection/7"), "\x12\x07\x0a\x05books", 0);
    for shard in 0..3 {
        write(group, format!("{root}/channelwatch/1/dml_7v{shard}"), "\x18\x03", 0);
    }
}

#[test]
fn a_missing_data_node_is_told_everywhere_and_fails_only_who_asks_about_milvus() {
    let group = &mut Group::alone();
    group.says("health --milvus", 6, "no Milvus");
    standalone(group, "a/meta", 1);
    group.must("health --milvus");
    assert_eq!(group.must("milvus space")["keys"], 11);
    let key = "a/meta/session/datanode-1".into();
    let mut keys = kv(&connect(group, 1));
    let deleted = keys.delete_range(pb::DeleteRangeRequest { key, ..Default::default() });
    group.runtime.block_on(deleted).unwrap();
    group.says("health --milvus", 6, "no datanode is running");
    group.must("health --strict");
    assert_eq!(group.must("milvus space")["keys"], 10);
    assert_eq!(group.must("status")["milvus"][0]["channels_orphaned"], 3);
    assert_eq!(group.must("milvus processes --ended --root a")[5]["cause"], "stopped");
    assert_eq!(group.must("milvus collections")[0]["name"], "books");
    assert_eq!(group.must("channel list"), json!([]));
    assert_eq!(group.must("explain channel dml_7v1")["history"][0]["state"], "WatchSuccess");
    let record = group.must("events --channel dml_7v1").to_string();
    assert!(record.contains("channel dml_7v1: WatchSuccess on node 1"), "{record}");
    let not_found = group.run("channel describe dml_7v1").status.code().unwrap();
    group.says("explain channel dml_7v3", not_found, "explain shard");
    group.says("milvus space --root b", not_found, "try a/meta");
    let page = group.get(1, "/metrics", &Credentials::default()).1;
    for line in ["quorate_healthy 1", r#"quorate_milvus_channels_orphaned{root="a/meta"} 3"#] {
        assert!(page.contains(line), "{line}: {page}");
    }
}

#[test]
fn rows_follow_the_segments_through_a_compacted_history_and_into_the_past() {
    const FIRST: &str = "a/datacoord-meta/s/7/1/1";
    let group = &mut Group::alone();
    standalone(group, "a", 1);
    let segment = |group: &mut Group, path, value| {
        write(group, format!("a/datacoord-meta/s/{path}"), value, 0);
    };
    segment(group, "7/1/1", "\x22\x01c\x28\x09\x30\x02");
    segment(group, "7/1/2", "\x22\x01c\x28\x14\x30\x04");
    segment(group, "77/1/3", "\x28\x64\x30\x04");
    let then = group.must("status")["revision"].clone();
    segment(group, "7/1/1", "\x22\x01c\x28\x0a\x30\x04");
    write(group, "a/querycoord-collection-loadinfo/7".into(), "\x20\x02", 0);
    let totals = &group.must("status")["milvus"][0];
    assert_eq!(["rows", "segments", "collections_loaded"].map(|it| &totals[it]), [30, 2, 1]);
    let shards = json!([{ "channel": "c", "segments": 2, "growing": 1, "rows": 29 }]);
    assert_eq!(group.must(&format!("milvus collections --at {then}"))[0]["channels"], shards);
    let changed = &group.must(&format!("diff {then}"))["sections"][0]["rows"][0];
    assert_eq!(changed["was"], "segment: state Growing, rows 9");
    let older = &group.must(&format!("keys show {FIRST}"))[1];
    assert!(older["decoded"]["fields"]["rows"] == "9" && older["at_ms"].is_u64(), "{older}");

    segment(group, "7/1/2", "\x22\x01c\x28\x14\x30\x06");
    let mut keys = kv(&connect(group, 1));
    let written = group.runtime.block_on(keys.put(put("later", 0))).unwrap().into_inner();
    let revision = written.header.unwrap().revision;
    let compacted = keys.compact(pb::CompactionRequest { revision, physical: true });
    group.runtime.block_on(compacted).unwrap();
    assert_eq!(group.must("status")["milvus"][0]["rows"], 10);
}

#[test]
fn pages_go_on_across_roots_whose_names_stay_text() {
    let group = &mut Group::alone();
    standalone(group, "a", 1);
    standalone(group, "a\"\n", 2);
    let operator = group.operator(Credentials::default());
    let mut asked = ListMilvusChannelsRequest { page_size: 2, ..Default::default() };
    let mut seen = Vec::new();
    for is_last in [false, false, true] {
        let page = group.runtime.block_on(operator.list_milvus_channels(asked.clone())).unwrap();
        seen.extend(page.channels.into_iter().map(|it| (it.root, it.channel)));
        assert_eq!(page.next_page_token.is_empty(), is_last);
        asked.page_token = page.next_page_token;
    }
    assert!(seen.len() == 6 && seen.is_sorted_by(|one, next| one < next), "{seen:?}");
    let page = group.get(1, "/metrics", &Credentials::default()).1;
    assert!(page.contains(r#"quorate_milvus_channels{root="a\"\\n"} 3"#), "{page}");
}
