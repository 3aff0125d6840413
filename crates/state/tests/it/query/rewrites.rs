//! A put that replaces segments doubles no row, layouts tell when rows have moved, and a
//! publication begins where the last one ended. And the bytes of all that.

use super::fixture::{Cluster, collection_spec, sealed};
use super::publishing::{events, loaded, publish, refuses};
use crate::build::request;
use crate::golden::{golden, keeps_its_bytes, keeps_the_snapshot};
use state::catalog::CatalogChange;
use state::catalog::rewrite::Layout;
use state::codec;
use state::command::Command;
use state::ids::{CollectionId, PartitionId, SegmentId};
use state::serving::command::QueryCommand;

/// Those that came with level 11.
pub(crate) const TABLES: [&str; 2] = ["layouts", "rewrites"];
const ONE: CollectionId = CollectionId(1);

fn swap(put: &[(u64, &str)], remove: &[u64]) -> CatalogChange {
    CatalogChange::Segments {
        collection: ONE,
        put: put.iter().map(|(segment, channel)| sealed(*segment, channel)).collect(),
        grow: Vec::new(),
        remove: remove.iter().copied().map(SegmentId).collect(),
    }
}

fn change<const N: usize>(changes: [CatalogChange; N]) -> QueryCommand {
    QueryCommand::ChangeCatalog { changes: changes.into() }
}

fn current_layout(cluster: &Cluster) -> Layout {
    cluster.state.layout(ONE, cluster.state.load(ONE).unwrap().current.as_ref().unwrap())
}

#[test]
fn the_loser_of_a_race_for_a_segment_is_refused_and_the_winner_may_repeat() {
    for is_loaded in [true, false] {
        let (mut cluster, claim) = loaded();
        if !is_loaded {
            cluster.accept_query(QueryCommand::Release { collection: ONE, partitions: [].into() });
        }
        cluster.accept_query(publish(claim, 1, 1, &[]));
        cluster.accept_query(publish(claim, 2, 2, &[1]));
        let new = [(3, "own_1")];
        for late in [
            change([swap(&new, &[1])]),
            change([swap(&new, &[2, 1])]),
            change([swap(&new, &[]), swap(&[], &[1])]),
            change([swap(&[], &[1]), swap(&[(3, "other_0")], &[])]),
        ] {
            refuses(&mut cluster, late, "SegmentGone");
        }
        let rewrite = change([swap(&new, &[2])]);
        cluster.accept_query(rewrite.clone());
        cluster.unchanged(rewrite.clone());
        refuses(&mut cluster, change([swap(&[(4, "own_1")], &[2])]), "SegmentGone");
        refuses(&mut cluster, publish(claim, 3, 4, &[2]), "SegmentGone");
        cluster.accept_query(publish(claim, 3, 4, &[3]));
        cluster.unchanged(rewrite);
    }
}

#[test]
fn what_cannot_double_a_row_may_remove_what_is_gone() {
    let (mut cluster, _) = loaded();
    cluster.unchanged(change([swap(&[], &[7])]));
    cluster.unchanged(change([swap(&[(100, "other_0")], &[7])]));
    cluster.accept_query(change([swap(&[(1, "own_1")], &[]), swap(&[(2, "own_1")], &[1])]));
    cluster.accept_query(change([swap(&[], &[2, 7])]));
}

#[test]
fn a_target_has_the_layout_of_the_last_put_to_several_shards() {
    let (mut cluster, claim) = loaded();
    cluster.accept_query(publish(claim, 1, 1, &[]));
    cluster.accept_query(change([swap(&[(101, "other_0")], &[100])]));
    cluster.serve_all();
    assert_eq!(current_layout(&cluster), Layout::default());

    let third = CatalogChange::Collection(collection_spec(1, &["third_2"]));
    let partition = CatalogChange::DropPartition { collection: ONE, partition: PartitionId(1) };
    for (moved, shards) in [
        (change([swap(&[(102, "own_1")], &[101])]), 2),
        (change([swap(&[(103, "own_1")], &[]), swap(&[(104, "other_0")], &[])]), 2),
        (change([third, swap(&[(105, "third_2")], &[104])]), 3),
        (change([partition.clone()]), 3),
    ] {
        let before = current_layout(&cluster);
        let is_loaded_first = moved != change([partition.clone()]);
        cluster.accept_query(moved);
        let version = cluster.state.revision();
        if is_loaded_first {
            assert_eq!(current_layout(&cluster), before);
            cluster.serve_all();
        }
        assert_eq!(current_layout(&cluster), Layout { version, shards });
    }
}

#[test]
fn targets_keep_their_layouts_while_later_moves_wait() {
    let (mut cluster, _) = loaded();
    let mut versions = Vec::new();
    for segment in 101..=105 {
        let channel = if segment % 2 == 1 { "own_1" } else { "other_0" };
        cluster.accept_query(change([swap(&[(segment, channel)], &[segment - 1])]));
        versions.push(cluster.state.revision());
        if segment == 101 {
            cluster.serve_all();
        }
    }
    let next = cluster.state.load(ONE).unwrap().next.clone().unwrap();
    assert_eq!(current_layout(&cluster).version, versions[0]);
    assert_eq!(cluster.state.layout(ONE, &next).version, versions[1]);
}

#[test]
fn a_publication_begins_where_the_segments_end() {
    let (mut cluster, claim) = loaded();
    let starts = |cluster: &Cluster, sequence, segment, start: &[u8]| {
        let QueryCommand::Publish(it) = publish(claim, sequence, segment, &[]) else { panic!() };
        cluster.state.check_start(&it, start).map_err(|why| why.reason())
    };
    assert_eq!(starts(&cluster, 1, 1, b"0"), Ok(()));
    assert_eq!(starts(&cluster, 1, 1, &[9]), Err("WRONG_POSITION"));
    cluster.accept_query(publish(claim, 1, 1, &[]));
    assert_eq!(starts(&cluster, 1, 1, b"0"), Ok(()), "a repeat");
    assert_eq!(starts(&cluster, 2, 2, b"0"), Err("WRONG_POSITION"));
    assert_eq!(starts(&cluster, 2, 2, &[1]), Ok(()));
    assert_eq!(starts(&cluster, 3, 3, &[1]), Err("OUT_OF_SEQUENCE"));
}

#[test]
fn rewrites_keep_their_bytes_and_are_not_admitted_before_level_11() {
    let mut cluster = Cluster::at_level(10);
    cluster.collection(1, &["a", "b"], &[100]);
    let moved = change([swap(&[(101, "b")], &[100])]);
    refuses(&mut cluster, moved.clone(), "LevelTooLow");
    cluster.accept(Command::SetLevel { level: 11 });
    let fresh = [codec::encode_batch(&[request(Command::Query(moved.clone()))])];
    assert_eq!(golden("commands-rewrites", &fresh), fresh);
    keeps_its_bytes("record-rewrites", events(cluster.query(moved)));
    let kept = keeps_the_snapshot("snapshot-rewrites", || cluster.state.clone());
    let empty = state::internals::query_records(&kept).empty();
    assert!(!TABLES.iter().any(|table| empty.contains(table)), "{empty:?}");
}
