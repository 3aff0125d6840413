//! The life of a collection: put, loaded, changed, moved, lost, released.

use super::fixture::{Cluster, sealed, segments_of};
use state::catalog::CatalogChange;
use state::command::Command;
use state::ids::{CollectionId, SegmentId, Shard};
use state::items::{Item, ShardKey};
use state::loads::LoadStatus;
use state::serving::command::QueryCommand;

const ONE: CollectionId = CollectionId(1);

#[test]
fn a_collection_is_loaded_once_everything_is_served_and_known() {
    let mut cluster = Cluster::new();
    cluster.node("q1");
    cluster.collection(1, &["a", "b"], &[1, 2, 3]);
    cluster.load(1, 1);
    assert_eq!(cluster.state.progress(ONE), Some(0));
    cluster.serve_all();
    let load = cluster.state.load(ONE).unwrap();
    assert_eq!(load.status, LoadStatus::Loaded);
    assert_eq!(load.next, None);
    assert_eq!(cluster.state.progress(ONE), Some(100));
    let replica = cluster.first_replica(1);
    for shard in [Shard(0), Shard(1)] {
        assert!(cluster.state.is_serviceable(ONE, ShardKey { replica, shard }));
    }
}

#[test]
fn a_compaction_is_seen_as_a_whole() {
    let mut cluster = Cluster::new();
    cluster.node("q1");
    cluster.collection(1, &["a"], &[1, 2]);
    cluster.load(1, 1);
    cluster.serve_all();
    let collection = ONE;
    let swap = CatalogChange::Segments {
        collection,
        put: Vec::from([sealed(3, "a")]),
        grow: Vec::new(),
        remove: Vec::from([SegmentId(1), SegmentId(2)]),
    };
    cluster.accept_query(QueryCommand::PutCatalog { changes: Vec::from([swap]) });
    let replica = cluster.first_replica(1);
    let served = |cluster: &Cluster| -> Vec<Item> {
        cluster.state.items_of(replica).map(|(key, _)| key.item).collect()
    };
    assert_eq!(served(&cluster).len(), 3, "the old ones go on being served");
    cluster.serve_all();
    assert_eq!(
        served(&cluster),
        [Item::Channel(Shard(0)), Item::Segment(SegmentId(3))],
        "the new one is served, the old ones are not"
    );
    cluster.ack_all();
    assert_eq!(cluster.state.leaving_count(), 0);
    assert_eq!(cluster.state.segment_count(), 1);
}

#[test]
fn a_node_that_is_lost_takes_what_it_had_and_nothing_else() {
    let mut cluster = Cluster::new();
    let first = cluster.node("q1");
    cluster.collection(1, &["a"], &[1, 2]);
    cluster.load(1, 1);
    cluster.serve_all();
    let second = cluster.node("q2");
    let node = cluster.node_ref(first);
    cluster.accept(Command::Revoke { node });
    let replica = cluster.first_replica(1);
    assert_eq!(cluster.state.items_of(replica).count(), 0);
    assert_eq!(cluster.state.load(ONE).unwrap().status, LoadStatus::Loaded);
    cluster.serve_all();
    assert_eq!(cluster.state.node_items(second).unwrap().segments, 2);
    assert!(cluster.state.serves_current(cluster.state.replica(replica).unwrap()));
}

#[test]
fn a_release_leaves_nothing_behind() {
    let mut cluster = Cluster::new();
    cluster.node("q1");
    cluster.collection(1, &["a"], &[1, 2]);
    cluster.load(1, 1);
    cluster.serve_all();
    let release = QueryCommand::Release { collection: ONE, partitions: Vec::new() };
    cluster.accept_query(release);
    assert_eq!(cluster.state.leaving_count(), 3);
    cluster.ack_all();
    assert_eq!(cluster.state.leaving_count(), 0);
    assert_eq!(cluster.state.item_count(), 0);
    let changes = Vec::from([CatalogChange::DropCollection { collection: ONE }]);
    cluster.accept_query(QueryCommand::PutCatalog { changes });
    assert_eq!(cluster.state.segment_count(), 0);
}

#[test]
fn a_snapshot_brings_back_the_same_state() {
    let mut cluster = Cluster::new();
    cluster.node("q1");
    cluster.node("q2");
    cluster.collection(1, &["a"], &[1, 2]);
    cluster.load(1, 2);
    cluster.serve_all();
    let more = segments_of(1, Vec::from([sealed(4, "a")]));
    cluster.accept_query(QueryCommand::PutCatalog { changes: Vec::from([more]) });
    let sections = crate::properties::sections(&cluster.state);
    let restored = crate::properties::restore(&sections).unwrap();
    assert_eq!(restored.digest(), cluster.state.digest());
    assert!(state::internals::derive_the_same(&restored, &cluster.state));
}
