//! A Milvus that is new to a group: refused, admitted, or beside another one.

use std::time::{Duration, Instant};

use super::*;
use crate::pipes::shell;

const QUEUE_TYPE: &str = "by-dev/config/mqtype";
const COUNTER: &str = "by-dev/meta/session/id";

fn with_consent() -> Group {
    let group = Group::alone();
    group.must("milvus new");
    group
}

/// As Milvus writes its first keys: only if they do not exist.
fn create(group: &mut Group, key: &str) -> Result<(), String> {
    let compare = vec![pb::Compare { key: key.to_owned().into(), ..Default::default() }];
    let asked = pb::TxnRequest { compare, ..txn([Op::RequestPut(put(key, 1))]) };
    let mut kv = kv(&connect(group, 1));
    group.runtime.block_on(kv.txn(asked)).map(drop).map_err(|it| it.message().to_owned())
}

#[test]
fn a_refused_milvus_does_not_pin_its_queue() {
    let group = &mut Group::alone();
    for key in [QUEUE_TYPE, "by-dev/config/kafkaproducermessagemaxbytes"] {
        assert!(create(group, key).unwrap_err().contains("quorate milvus new"));
    }
    assert_eq!(group.must("etcd status")["keys"], 0);
    group.must("milvus new");
    // The last is from a root path that was configured with a slash at its end.
    for key in [QUEUE_TYPE, COUNTER, "by-dev//config/mqtype"] {
        create(group, key).unwrap();
    }
    assert!(create(group, "by/config/mqtype").unwrap_err().contains("milvus new --root by`"));
}

#[test]
fn a_setting_that_a_later_milvus_pins_blocks_no_import_and_other_keys_do() {
    for (key, code) in [
        ("by-dev/config/pulsarmaxmessagesize", 0),
        ("by-dev/config/dataCoord.enableGarbageCollection", 4),
        ("app/config/port", 4),
    ] {
        let group = &mut Group::alone();
        create(group, key).unwrap();
        let log = etcd_file::forge::log_of(&[]);
        let database = etcd_file::forge::database(3).unwrap();
        etcd_file::forge::directory(&group.folder.path().join("etcd/member"), &database, &log)
            .unwrap();
        shell(group, "q etcd import --file etcd", code, "");
    }
}

#[test]
fn a_refused_milvus_cannot_spin() {
    let group = &mut Group::alone();
    create(group, COUNTER).unwrap_err();
    let (mut kv, begun) = (kv(&connect(group, 1)), Instant::now());
    let read = kv.range(pb::RangeRequest { key: COUNTER.into(), ..Default::default() });
    assert_eq!(group.runtime.block_on(read).unwrap().get_ref().count, 0);
    assert!(begun.elapsed() >= Duration::from_secs(1));
}

#[test]
fn another_milvus_is_warned_of_woodpecker_in_either_place() {
    for key in ["woodpecker/logs/dml_0", "by-dev/woodpecker/logs/dml_0"] {
        let group = &mut with_consent();
        create(group, COUNTER).unwrap();
        assert!(group.run("milvus new --another").stderr.is_empty());
        create(group, key).unwrap();
        shell(group, "q milvus new --another", 0, "chanNamePrefix");
    }
}

#[test]
fn space_counts_the_keys_of_streaming_nodes_and_woodpecker() {
    let group = &mut with_consent();
    let shard = "by-dev/meta/streamingnode-meta/wal/dml_0/vchannel/dml_0_55v0";
    let logs = ["woodpecker/logs/a", "by-dev/woodpecker/logs/a", "other/woodpecker/logs/a"];
    for key in [COUNTER, shard, &format!("{shard}/schema/9")].into_iter().chain(logs) {
        create(group, key).unwrap();
    }
    let space = group.must("milvus space --root by-dev");
    assert_eq!([&space["dropped"]["keys"], &space["kinds"]["keys"]], [2, 5], "{space}");
    // With another queue, those at the top are somebody else's.
    create(group, QUEUE_TYPE).unwrap();
    assert_eq!(group.must("milvus space --root by-dev")["kinds"]["keys"], 4);
}

#[test]
fn empty_lists_point_to_those_of_milvus() {
    let group = &mut with_consent();
    shell(group, "q node list 2>&1 | grep -i milvus", 1, "");
    create(group, COUNTER).unwrap();
    shell(group, "q node list", 0, "`quorate milvus processes`");
    shell(group, "q collection list", 0, "`quorate milvus collections`");
}
