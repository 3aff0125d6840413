//! Which deletes are a loss: every part that a collection needs, and nothing that Milvus does
//! itself.

use tests::members::starting::FLUSHED;

use super::*;

const POSITION: &str = "streamingnode-meta/wal/dml_0/consume-checkpoint";
const LISTS: &str = "datacoord-meta/binlog/7/8/1";

fn write(group: &mut Group, keys: &[(&str, &[u8])]) {
    let puts = keys.iter().map(|(path, value)| {
        let value = value.to_vec().into();
        Op::RequestPut(pb::PutRequest { value, ..put(format!("{ROOT}/meta/{path}"), 0) })
    });
    let mut kv = group.keys(1);
    group.runtime.block_on(kv.txn(txn(puts))).unwrap();
}

fn furnish(group: &mut Group) {
    group.must("milvus new");
    assert_eq!(run(group, ROOT, 1), Answer::Collects);
    write(group, &[("root-coord/fields/7/100", b"id"), ("root-coord/fields/7/101", b"title")]);
    write(
        group,
        &[
            ("root-coord/partitions/7/8", b"\x12\x02p1"),
            ("streamingcoord-meta/pchannel/dml_0", b""),
            (POSITION, b""),
        ],
    );
    write(
        group,
        &[
            ("datacoord-meta/s/7/8/1", FLUSHED),
            (&format!("{LISTS}/0"), b""),
            (&format!("{LISTS}/1"), b""),
        ],
    );
}

/// Milvus 3.0 saves the segment with its lists, and then deletes the list that is replaced.
fn backfill(group: &mut Group) {
    write(
        group,
        &[
            ("datacoord-meta/s/7/8/1", FLUSHED),
            (&format!("{LISTS}/0"), b""),
            (&format!("{LISTS}/101"), b""),
        ],
    );
    let (mut keys, key) = (group.keys(1), format!("{ROOT}/meta/{LISTS}/1").into());
    group
        .runtime
        .block_on(keys.delete_range(pb::DeleteRangeRequest { key, ..Default::default() }))
        .unwrap();
}

#[test]
fn the_delete_of_each_part_holds_the_start_until_the_printed_undo() {
    let group = &mut Group::alone();
    furnish(group);
    for part in [
        "root-coord/fields/",
        "root-coord/fields/7/101",
        "root-coord/partitions/",
        "root-coord/database/db-info/",
        "streamingnode-meta",
        &format!("{LISTS}/1"),
    ] {
        delete(group, &format!("{ROOT}/meta/{part}"));
        let refusal = run(group, ROOT, 1).refusal();
        shell(group, "q health --milvus", 6, "to a delete at revision");
        shell(group, &printed(&refusal, "undo"), 0, "");
        assert_eq!(findings(group, "milvus_segments_lost"), [""; 0], "{part}");
        assert_eq!(run(group, ROOT, 1), Answer::Paused, "{part}");
        group.must("milvus allow-cleanup");
        // All at once again, as Milvus writes them: the undo has made some of them the newer ones.
        furnish(group);
    }
}

#[test]
fn a_backfill_and_a_dropped_field_or_partition_are_no_loss() {
    let group = &mut Group::alone();
    furnish(group);
    backfill(group);
    write(
        group,
        &[
            ("root-coord/database/collection-info/1/7", tests::members::starting::BOOKS),
            ("root-coord/fields/7/100", b"id"),
        ],
    );
    delete(group, "by-dev/meta/root-coord/fields/7/101");
    for mark in [&b"\x12\x02p1\x28\x02"[..], b"\xE2\x9B\xBC"] {
        write(group, &[("root-coord/partitions/7/8", mark)]);
        delete(group, "by-dev/meta/root-coord/partitions/7/8");
    }
    assert_eq!(run(group, ROOT, 1), Answer::Collects);
    group.must("health --strict");
}
