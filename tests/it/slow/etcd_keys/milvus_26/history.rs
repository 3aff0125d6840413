//! `events --notable` has a line for what destroys rows or changes the coordinator, and none for
//! Milvus' daily work.

use super::*;

#[test]
fn garbage_collection_leaves_no_line_but_a_wider_delete_a_drop_and_a_truncation_do() {
    let (later, mut dump) =
        (Dump::read("standalone-just-dropped"), Dump::read("standalone-working"));
    // This collection is only in the later dump. Its last shard has not been truncated here.
    let cut = later.key("collection-info/1/471581053098344864");
    dump.0.insert(cut.clone(), ([&later.0[&cut].0[..], b"\x8a\x01\x00"].concat(), 0));
    let mut play = Play::of(Group::alone(), &dump);
    let known = play.notable().len();

    let segments = format!("{META}datacoord-meta/s/");
    let dropped = dump.0.iter().filter_map(|(key, (value, _))| {
        key.strip_prefix(&segments).filter(|_| !state::keys::milvus::catalogue::has_rows(value))
    });
    let dropped = Vec::from_iter(dropped);
    assert!(dropped.len() > 8);
    for ids in &dropped[1..] {
        let folders = ["s/", "binlog/", "deltalog/", "statslog/", "bm25log/"];
        let deletes = folders.map(|folder| {
            let key = format!("{META}datacoord-meta/{folder}{ids}");
            let (range_end, key) = (format!("{key}~").into(), key.into());
            Op::RequestDeleteRange(pb::DeleteRangeRequest { key, range_end, prev_kv: false })
        });
        play.txn(txn(deletes)).unwrap();
    }
    assert_eq!(play.notable().len(), known);
    assert!(!String::from_utf8(play.0.run("events --audit").stdout).unwrap().contains("binlog"));

    play.delete(&format!("{META}root-coord/fields/"));
    for key in [later.key("partitions/471581053096404554/471581053096404560"), cut] {
        play.write(&Dump([(key.clone(), later.0[&key].clone())].into()));
    }
    let told = play.notable().split_off(known);
    let expected = [
        "keys were deleted, among them by-dev/meta/root-coord/fields/",
        "collection books lost 5 keys",
        "collection notes lost 5 keys",
        "partition p1 of collection notes was dropped",
        "collection cut was truncated",
    ];
    assert_eq!(told.len(), expected.len(), "{told:#?}");
    assert!(told.iter().zip(expected).all(|(line, text)| line.contains(text)), "{told:#?}");
}

#[test]
fn a_failover_of_mixcoord_is_two_lines() {
    let dump = Dump::read("cluster-fresh");
    let mut play = Play::of(Group::alone(), &dump);
    let known = play.notable().len();
    play.revoke(dump.lease_of("mixcoord"));
    play.txn(take_over(2, dump.lease_of("mixcoord-2"))).unwrap();
    let told = play.notable().split_off(known);
    let ended = "mixcoord-1 ended: it stopped properly, or a client removed its session";
    let lines = [ended, "mixcoord-2 became the active mixcoord"];
    assert_eq!(told, lines.map(|line| format!("Milvus by-dev/meta: {line}")));
}
