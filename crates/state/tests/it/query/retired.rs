//! A put brings back neither what a writer has removed, nor the channel of a dropped collection.

use super::edits::edit;
use super::fixture::{Cluster, collection_spec, sealed, segments_of};
use super::publishing::{loaded, publish, refuses};
use crate::build::channel;
use crate::properties::{restore, sections};
use state::catalog::CatalogChange;
use state::catalog::edit::CollectionEdit;
use state::command::Command;
use state::epoch::Timestamp;
use state::ids::CollectionId;
use state::serving::command::QueryCommand;

/// Those that came with level 10.
pub(crate) const TABLES: [&str; 2] = ["retired_ids", "retired_channels"];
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
