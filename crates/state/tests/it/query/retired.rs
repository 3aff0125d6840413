//! A put brings back neither what a writer has removed, nor the channel of a dropped collection.

use super::edits::edit;
use super::fixture::{Cluster, collection_spec, sealed, segments_of};
use super::parse::{each, segment};
use super::publishing::{loaded, publish, refuses};
use crate::build::channel;
use crate::parse::Words;
use crate::properties::{restore, sections};
use state::catalog::edit::CollectionEdit;
use state::catalog::publish::Publication;
use state::catalog::{CatalogChange, CollectionSpec, Opaque};
use state::command::Command;
use state::epoch::Timestamp;
use state::ids::{CollectionId, SegmentId};
use state::serving::command::QueryCommand;

/// Those that came with level 10.
pub(crate) const TABLES: [&str; 3] = ["retired_ids", "retired_channels", "suspect_channels"];
const ONE: CollectionId = CollectionId(1);

fn put(changes: &[CatalogChange]) -> QueryCommand {
    QueryCommand::PutCatalog { changes: changes.into() }
}

fn from_its_snapshot(cluster: &mut Cluster) {
    let restored = restore(&sections(&cluster.state)).unwrap();
    assert!(state::internals::derive_the_same(&cluster.state, &restored));
    cluster.state = restored;
}

#[test]
fn a_segment_that_a_writer_has_replaced_is_not_put_again() {
    for is_loaded in [true, false] {
        let (mut cluster, claim) = loaded();
        let imported = |segment| put(&[segments_of(1, [sealed(segment, "own_1")].into())]);
        if !is_loaded {
            cluster.accept_query(QueryCommand::Release { collection: ONE, partitions: [].into() });
        }
        cluster.accept_query(imported(7));
        cluster.accept_query(publish(claim, 1, 8, &[7]));
        if is_loaded {
            cluster.serve_all();
        }
        cluster.ack_all();
        from_its_snapshot(&mut cluster);
        refuses(&mut cluster, imported(7), "would count twice");
        cluster.accept_query(imported(6));
    }
}

#[test]
fn a_dropped_channel_is_not_used_again_until_its_rows_are_deleted() {
    let dropped = CatalogChange::DropCollection { collection: ONE };
    let with = |name| CatalogChange::Collection(collection_spec(2, &[name]));
    let channels = [(channel("own_1"), Timestamp::default())].into();
    let confirm = QueryCommand::ConfirmGarbage { segments: Vec::new(), channels };
    for drop in [
        put(std::slice::from_ref(&dropped)),
        edit(CollectionEdit::Drop { collection: ONE, with_channels: false }),
    ] {
        let (mut cluster, claim) = loaded();
        cluster.accept_query(publish(claim, 1, 1, &[]));
        cluster.accept_query(QueryCommand::Release { collection: ONE, partitions: [].into() });
        refuses(&mut cluster, put(&[dropped.clone(), with("own_1")]), "garbage confirm");
        cluster.accept_query(drop);
        from_its_snapshot(&mut cluster);
        refuses(&mut cluster, put(&[with("own_1")]), "garbage confirm -- 'own_1'");
        cluster.put(with("other_0"));
        refuses(&mut cluster, confirm.clone(), "a writer or a collection still has");
        cluster.revoke(claim.node.node);
        cluster.accept(Command::RemoveChannel { channel: channel("own_1") });
        cluster.accept_query(confirm.clone());
        cluster.unchanged(confirm.clone());
        cluster.put(with("own_1"));
    }
}

/// In scripts: `a n3 e5 t9 1 p1`, then `remove 10` if it removes one, and those it puts.
pub(super) fn publication(words: &mut Words<'_>) -> Publication {
    let (channel, claim, sequence) = (channel(words.next()), words.claim(), words.number(""));
    let position = Opaque(words.next().into());
    let removes = words.peek() == Some("remove") && words.next() == "remove";
    let remove = Vec::from_iter(removes.then(|| SegmentId(words.number(""))));
    let put = each(words, |words| segment(words.next()));
    Publication {
        channel,
        claim,
        sequence,
        position,
        put,
        grow: Vec::new(),
        remove,
        metadata: Vec::new(),
    }
}

#[test]
fn beyond_its_bound_no_id_is_forgotten_and_the_newest_gaps_stay_open() {
    let (mut cluster, claim) = loaded();
    cluster.accept_query(QueryCommand::Release { collection: ONE, partitions: [].into() });
    let imported =
        |ids: &[u64]| put(&[segments_of(1, ids.iter().map(|id| sealed(*id, "own_1")).collect())]);
    // Numbered by hand, and then drawn, with gaps of 1 to 4.
    let drawn = (0..600).map(|it| (1 << 32) + it * 4 + it % 3);
    let ids = Vec::from_iter([200, 201, 203].into_iter().chain(drawn));
    for (number, batch) in (1..).zip(ids.chunks(150)) {
        cluster.accept_query(imported(batch));
        cluster.accept_query(publish(claim, number.into(), number, batch));
    }
    ids.iter().for_each(|id| refuses(&mut cluster, imported(&[*id]), "would count twice"));
    refuses(&mut cluster, imported(&[202]), "would count twice");
    let unused = ids.iter().rev().take(100).map(|id| id + 1).chain([199, 204, 1 << 31]);
    cluster.accept_query(imported(&Vec::from_iter(unused)));
}

/// Apply hashes a long record in pieces, and a snapshot hashes its whole encoding.
#[test]
fn a_record_of_any_length_has_the_same_hash_in_a_snapshot() {
    let mut cluster = Cluster::new();
    for (id, length) in (1..).zip((400..560).chain([1_023, 1_024, 1_025, 65_536])) {
        let schema = Vec::from_iter((0..=250).cycle().take(length));
        cluster
            .put(CatalogChange::Collection(CollectionSpec { schema, ..collection_spec(id, &[]) }));
    }
    from_its_snapshot(&mut cluster);
}
