//! What may be deleted, and when: never what a target, a copy or a restorable time still needs.

use super::fixture::{Cluster, collection_spec, sealed, segments_of};
use super::publishing::{loaded, publish, refuses};
use crate::build::{channel, spec};
use state::catalog::edit::CollectionEdit;
use state::catalog::{CatalogChange, GrowingSpec, Opaque, SegmentKey};
use state::command::{Command, OwnerClaim};
use state::epoch::Timestamp;
use state::ids::{CollectionId, PartitionId, SegmentId};
use state::serving::command::QueryCommand;

const ONE: CollectionId = CollectionId(1);
pub(super) const RETENTION_MS: u64 = 80_000;

pub(super) fn key(segment: u64) -> SegmentKey {
    SegmentKey { collection: ONE, segment: SegmentId(segment) }
}

/// Segment 1 is served, and then replaced by segment 2, which no node has yet.
pub(super) fn compacting() -> (Cluster, OwnerClaim) {
    let (cluster, claim) = loaded();
    compacting_in(cluster, claim)
}

pub(super) fn compacting_in(mut cluster: Cluster, claim: OwnerClaim) -> (Cluster, OwnerClaim) {
    cluster.set("collect_garbage", "true");
    cluster.set("garbage_retention_ms", &RETENTION_MS.to_string());
    for name in ["load_timeout_ms", "watch_timeout_ms", "release_timeout_ms"] {
        cluster.set(name, "3000000");
    }
    cluster.accept_query(publish(claim, 1, 1, &[]));
    cluster.serve_all();
    cluster.accept_query(publish(claim, 2, 2, &[1]));
    (cluster, claim)
}

/// Time passes, and what falls due for the garbage is proposed as a leader would.
pub(super) fn pass(cluster: &mut Cluster, ms: u64) {
    let end = cluster.now + ms;
    while cluster.now < end {
        cluster.now = end.min(cluster.now + 1_000);
        let due = cluster.state.due(Timestamp(cluster.now), 99).into_iter();
        let due = Vec::from_iter(due.filter(|it| it.to_string().contains("garbage")));
        due.into_iter().for_each(|command| cluster.accept(command));
    }
}

fn listed(cluster: &Cluster) -> Vec<u64> {
    cluster.state.garbage_segments(None).map(|(_, key)| key.segment.0).collect()
}

/// Of the channel `own_1`: the time of its mark, and its position unless it may go whole.
fn trimmed(cluster: &Cluster) -> Option<(Timestamp, Option<Vec<u8>>)> {
    let mut all = cluster.state.garbage_channels(None);
    let mark = all.find(|(name, ..)| name.as_str() == "own_1")?.2?;
    Some((mark.unneeded_at, mark.position.clone().map(|it| it.0)))
}

pub(super) fn confirm(segments: &[u64]) -> QueryCommand {
    let segments = segments.iter().copied().map(key).collect();
    QueryCommand::ConfirmGarbage { segments, channels: Vec::new() }
}

fn drop_it() -> QueryCommand {
    let drop = CollectionEdit::Drop { collection: ONE, with_channels: true };
    QueryCommand::EditCollection(drop.into())
}

#[test]
fn the_retention_begins_when_the_last_copy_is_released() {
    let (mut cluster, _) = compacting();
    pass(&mut cluster, 2 * RETENTION_MS);
    assert_eq!(listed(&cluster), [0; 0], "the current target has it");
    let (moves, node) = (cluster.lacking_moves(), cluster.state.nodes().next().unwrap().node);
    cluster.place(moves);
    cluster.done(node);
    let views = super::worker::views_of(&cluster.state, node);
    let node = cluster.node_ref(node);
    cluster.accept_query(QueryCommand::Report { node, acks: Vec::new(), views });
    assert!(cluster.state.segment(ONE, SegmentId(1)).is_none());
    pass(&mut cluster, 2 * RETENTION_MS);
    assert_eq!(listed(&cluster), [0; 0], "a node has a copy");
    refuses(&mut cluster, confirm(&[1]), "NotGarbage");

    cluster.ack_all();
    pass(&mut cluster, RETENTION_MS - 1);
    assert_eq!(listed(&cluster), [0; 0]);
    refuses(&mut cluster, confirm(&[1]), "NotGarbage");
    pass(&mut cluster, 2_000);
    assert_eq!(listed(&cluster), [1]);
    assert_eq!(cluster.state.removed_segment(key(1)).unwrap().metadata.0, [1]);
    refuses(&mut cluster, confirm(&[1, 2]), "segment 2 of collection 1 is not listed");
    cluster.accept_query(confirm(&[1, 77]));
    cluster.unchanged(confirm(&[1]));
    pass(&mut cluster, RETENTION_MS);
    let mut due = cluster.state.due(Timestamp(u64::MAX), 99).into_iter();
    assert!(!due.any(|it| it.to_string().contains("garbage")), "an idle group writes nothing");
}

#[test]
fn a_channel_is_trimmed_only_up_to_what_its_leaders_searched_a_retention_ago() {
    let (mut cluster, claim) = compacting();
    pass(&mut cluster, 2 * RETENTION_MS);
    assert_eq!(trimmed(&cluster).unwrap().1.unwrap(), [1], "position 2 is not served yet");
    cluster.serve_all();
    let mut served = Vec::from([(cluster.now, 2)]);
    for segment in 3..60 {
        cluster.accept_query(publish(claim, segment.into(), segment, &[]));
        cluster.serve_all();
        served.push((cluster.now, segment));
        pass(&mut cluster, RETENTION_MS / 20);
        let then = served.iter().rfind(|(at, _)| at + RETENTION_MS <= cluster.now);
        assert!(trimmed(&cluster).unwrap().1.unwrap()[0] <= then.map_or(1, |it| it.1));
    }
    let trims = state::internals::query_records(&cluster.state).trims;
    assert!(trims.iter().all(|(_, trim)| trim.marks.len() <= 11), "{trims:?}");
    pass(&mut cluster, RETENTION_MS * 5 / 4);
    let (at, position) = trimmed(&cluster).unwrap();
    assert_eq!(position.unwrap(), [59]);
    let confirm = |at| {
        let channels = Vec::from([(channel("own_1"), at)]);
        QueryCommand::ConfirmGarbage { segments: Vec::new(), channels }
    };
    let now = Timestamp(cluster.now);
    refuses(&mut cluster, confirm(now), "NotGarbage");
    cluster.accept_query(confirm(at));
    assert_eq!(trimmed(&cluster), None);
}

#[test]
fn a_drop_lists_everything_once_the_nodes_have_let_go() {
    let (mut cluster, claim) = compacting();
    cluster.accept_query(drop_it());
    pass(&mut cluster, 2 * RETENTION_MS);
    assert_eq!((listed(&cluster), trimmed(&cluster)), (Vec::from([2]), None));
    cluster.revoke(claim.node.node);
    pass(&mut cluster, 2 * RETENTION_MS);
    assert_eq!(trimmed(&cluster), None, "its leader has released nothing");
    cluster.ack_all();
    pass(&mut cluster, 2 * RETENTION_MS);
    assert_eq!((listed(&cluster), trimmed(&cluster).unwrap().1), (Vec::from([2, 1, 100]), None));

    // A cleaner may be deleting these right now.
    let put = |changes: &[CatalogChange]| QueryCommand::PutCatalog { changes: changes.into() };
    let create = |name| CatalogChange::Collection(collection_spec(1, &[name]));
    refuses(&mut cluster, put(&[create("own_1")]), "channel own_1 is garbage");
    let watched = cluster.run(Command::WatchChannels([spec("own_1")].into()));
    assert!(watched.to_string().contains("channel own_1 is garbage"), "{watched}");
    let again = segments_of(1, [sealed(100, "new")].into());
    refuses(&mut cluster, put(&[create("new"), again.clone()]), "its id is not used again");
    cluster.accept_query(confirm(&[100]));
    cluster.accept_query(put(&[create("new"), again]));
}

#[test]
fn what_is_put_again_in_time_is_never_listed() {
    let (mut cluster, claim) = compacting();
    cluster.accept_query(drop_it());
    cluster.revoke(claim.node.node);
    cluster.ack_all();
    pass(&mut cluster, RETENTION_MS / 2);
    let with_old_rows = [CatalogChange::Collection(collection_spec(2, &["own_1"]))].into();
    refuses(&mut cluster, QueryCommand::PutCatalog { changes: with_old_rows }, "is garbage");
    cluster.collection(1, &["new"], &[100]);
    let another_file = segments_of(1, [sealed(1, "new")].into());
    refuses(&mut cluster, QueryCommand::PutCatalog { changes: [another_file].into() }, "not used");
    pass(&mut cluster, 2 * RETENTION_MS);
    assert_eq!(listed(&cluster), [1, 2]);
}

/// Into collection 2, which is not loaded.
fn import(segment: u64, metadata: u8) -> QueryCommand {
    let put = segments_of(2, [sealed(segment, "two")].into());
    let metadata = [(SegmentId(segment), Opaque([metadata].into()))].into();
    let changes = [put, CatalogChange::Metadata { collection: CollectionId(2), metadata }].into();
    QueryCommand::PutCatalog { changes }
}

#[test]
fn a_file_that_two_segments_share_is_listed_with_the_last() {
    for imported_first in [true, false] {
        let (mut cluster, _) = compacting();
        cluster.collection(2, &["two"], &[]);
        for is_due in [imported_first, !imported_first] {
            if is_due {
                cluster.accept_query(import(51, 1));
            }
            cluster.serve_all();
            cluster.ack_all();
        }
        let found = [(key(52), Opaque([1].into()))].into();
        cluster.unchanged(QueryCommand::ReportStored { segments: found });
        pass(&mut cluster, 2 * RETENTION_MS);
        assert_eq!(listed(&cluster), [0; 0]);

        let changes = [CatalogChange::DropCollection { collection: CollectionId(2) }].into();
        cluster.accept_query(QueryCommand::PutCatalog { changes });
        pass(&mut cluster, 2 * RETENTION_MS);
        assert_eq!(listed(&cluster), [51]);
        let changes = [CatalogChange::Collection(collection_spec(2, &["other"]))].into();
        cluster.accept_query(QueryCommand::PutCatalog { changes });
        let QueryCommand::PutCatalog { mut changes } = import(53, 1) else { unreachable!() };
        changes[0] = segments_of(2, [sealed(53, "other")].into());
        refuses(&mut cluster, QueryCommand::PutCatalog { changes }, "may have been deleted");
    }
}

#[test]
fn an_orphan_may_turn_out_to_be_growing_until_it_is_listed() {
    let (mut cluster, _) = compacting();
    let grow = |segment| {
        let (segment, partition) = (SegmentId(segment), PartitionId(1));
        let grow = [GrowingSpec { segment, partition, channel: channel("own_1"), rows: 0 }].into();
        let (put, remove) = (Vec::new(), Vec::new());
        let changes = [CatalogChange::Segments { collection: ONE, put, grow, remove }].into();
        QueryCommand::PutCatalog { changes }
    };
    let segments = [3, 4].map(|id| (key(id), Opaque::default())).into();
    cluster.accept_query(QueryCommand::ReportStored { segments });
    cluster.accept_query(grow(3));
    pass(&mut cluster, 2 * RETENTION_MS);
    assert_eq!(listed(&cluster), [4]);
    refuses(&mut cluster, grow(4), "its id is not used again");
}

#[test]
fn an_orphan_is_listed_unless_it_is_published_in_time() {
    let (mut cluster, claim) = compacting();
    let segments = [1, 2, 3, 4].map(|id: u8| (key(id.into()), Opaque([id].into()))).into();
    let report = QueryCommand::ReportStored { segments };
    cluster.accept_query(report.clone());
    pass(&mut cluster, RETENTION_MS / 2);
    cluster.unchanged(report);
    cluster.accept_query(publish(claim, 3, 3, &[]));
    pass(&mut cluster, RETENTION_MS);
    assert_eq!(listed(&cluster), [4]);
    refuses(&mut cluster, publish(claim, 4, 4, &[]), "may have been deleted");
}

#[test]
fn a_restore_begins_the_retention_anew() {
    let (mut cluster, _) = compacting();
    cluster.serve_all();
    cluster.ack_all();
    cluster.now += 10 * RETENTION_MS;
    cluster.state = cluster.state.in_generation(1, Timestamp(cluster.now)).unwrap();
    pass(&mut cluster, RETENTION_MS - 1);
    assert_eq!(listed(&cluster), [0; 0]);
    cluster.collection(2, &["two"], &[]);
    refuses(&mut cluster, import(51, 1), "may have been deleted");
    cluster.set("garbage_generation", "1");
    pass(&mut cluster, 3_000);
    assert_eq!(listed(&cluster), [1]);
}

#[test]
fn a_restored_group_lists_nothing_without_a_consent_of_its_own() {
    let (mut cluster, _) = compacting();
    cluster.serve_all();
    for (generation, orphan) in [(1, 70), (2, 71)] {
        cluster.state = cluster.state.in_generation(generation, Timestamp(cluster.now)).unwrap();
        let segments = [(key(orphan), Opaque(orphan.to_le_bytes().into()))].into();
        cluster.accept_query(QueryCommand::ReportStored { segments });
        pass(&mut cluster, 3 * RETENTION_MS);
        assert_eq!((listed(&cluster), trimmed(&cluster)), (vec![], None));
        cluster.set("garbage_generation", &generation.to_string());
        pass(&mut cluster, 3_000);
        assert!(listed(&cluster).contains(&orphan));
    }
}

#[test]
fn a_full_list_refuses_removals_and_nothing_else() {
    let (mut cluster, claim) = compacting();
    cluster.set("garbage_max", "1");
    refuses(&mut cluster, publish(claim, 3, 3, &[2]), "GarbageFull");
    refuses(&mut cluster, drop_it(), "GarbageFull");
    cluster.accept_query(publish(claim, 3, 3, &[]));
    cluster.serve_all();
    pass(&mut cluster, 2 * RETENTION_MS);
    cluster.accept_query(confirm(&[1]));
    cluster.accept_query(publish(claim, 4, 4, &[2]));
}

#[test]
fn without_the_setting_nothing_stays_on_record() {
    let (mut cluster, claim) = compacting();
    cluster.serve_all();
    cluster.set("collect_garbage", "false");
    pass(&mut cluster, 10_000);
    cluster.accept_query(publish(claim, 3, 3, &[2]));
    cluster.serve_all();
    cluster.ack_all();
    let empty = state::internals::query_records(&cluster.state).empty();
    assert!(empty.contains(&"removed") && empty.contains(&"trims"), "{empty:?}");
}
