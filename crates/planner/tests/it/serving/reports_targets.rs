//! Field reports about targets: what readers see changes as a whole, and only to what is served.

use state::catalog::{CatalogChange, CollectionSpec, SegmentLevel};
use state::command::Command;
use state::decision::{Basis, Cause};
use state::epoch::Term;
use state::ids::{CollectionId, NodeId, SegmentId};
use state::items::decision::{ItemAction, ItemDecision, ItemMove};
use state::items::{Item, ItemKey, Place};
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, sealed};

const ONE: CollectionId = CollectionId(1);

fn swap(put: Vec<u64>, remove: Vec<u64>) -> QueryCommand {
    let put = put.into_iter().map(|id| sealed(id, "c", 1 << 30, SegmentLevel::L1)).collect();
    let remove = remove.into_iter().map(SegmentId).collect();
    let change = CatalogChange::Segments { collection: ONE, put, grow: Vec::new(), remove };
    QueryCommand::PutCatalog { changes: [change].into() }
}

fn loaded(nodes: &[&str], segments: u64) -> (Cluster, Vec<NodeId>) {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(nodes);
    cluster.collection(1, &["c"], segments);
    cluster.load(1, 1, &[]);
    cluster.rest();
    assert!(cluster.readable(1));
    (cluster, nodes)
}

fn current(cluster: &Cluster) -> state::loads::Target {
    cluster.state.load(ONE).unwrap().current.clone().unwrap()
}

/// Whatever dies while a target is prepared, readers see a set that was whole when they got
/// it, and never half of one.
#[test]
fn a_node_loss_never_swaps_in_what_cannot_be_served() {
    for at in 0..12 {
        let (mut cluster, nodes) = loaded(&["q1", "q2"], 2);
        let before = current(&cluster);
        cluster.query(swap([3].into(), [1, 2].into()));
        let mut seen = before.clone();
        let mut look = |cluster: &Cluster, step| {
            if current(cluster) != seen {
                assert!(cluster.readable(1), "at {at}, step {step}");
                seen = current(cluster);
            }
        };
        for step in 0..24 {
            if step == at {
                cluster.lose(nodes[0]);
                look(&cluster, step);
            }
            if step % 2 == 0 {
                cluster.step();
            } else {
                cluster.answer();
            }
            look(&cluster, step);
        }
        cluster.node("q3", 64);
        cluster.rest();
        assert!(cluster.readable(1));
        assert_ne!(current(&cluster), before);
    }
}

/// A target that names nothing is made only of a catalogue that has nothing.
#[test]
fn an_empty_target_releases_nothing_that_is_served() {
    let (mut cluster, _) = loaded(&["q1"], 1);
    let before = cluster.served(1, 0);
    let refresh = QueryCommand::RefreshTarget { collection: ONE };
    for _ in 0..3 {
        cluster.apply(Command::Query(refresh.clone()));
        cluster.rest();
        assert_eq!(cluster.served(1, 0), before);
    }
    // Whoever keeps the catalogue was told that there is nothing, and passes that on: lists without
    // an entry name nothing, and what is not named stays.
    let (name, database) = (super::cluster::text("c1"), super::cluster::text(""));
    let empty = CollectionSpec {
        collection: ONE,
        name,
        aliases: Vec::new(),
        database,
        schema: Vec::new(),
        replica_number: 0,
        groups: Vec::new(),
        partitions: Vec::new(),
        channels: Vec::new(),
    };
    let empty = QueryCommand::PutCatalog { changes: [CatalogChange::Collection(empty)].into() };
    for answer in [empty, swap(Vec::new(), Vec::new())] {
        cluster.apply(Command::Query(answer));
        cluster.apply(Command::Query(refresh.clone()));
        cluster.rest();
        assert_eq!(cluster.served(1, 0), before);
        assert!(cluster.readable(1));
    }
    // Only ids take something away.
    cluster.query(swap(Vec::new(), [1].into()));
    assert_eq!(cluster.served(1, 0).len(), 1, "the channel: the catalogue says there is no more");
    assert!(cluster.readable(1));
}

/// Compaction in the middle of a load does not keep it from ending; at most one target is
/// prepared, and what is in a target stays until it is replaced.
#[test]
fn a_load_ends_although_segments_are_compacted_meanwhile() {
    let mut cluster = Cluster::new();
    for name in ["q1", "q2", "q3"] {
        cluster.node(name, 512);
    }
    cluster.rest();
    cluster.accept(super::cluster::setting("item_loads_per_node_max", "2"));
    cluster.collection(1, &["c"], 300);
    cluster.load(1, 1, &[]);
    let first = cluster.state.load(ONE).unwrap().next.clone().unwrap();
    let (mut next_id, mut oldest) = (1_000_u64, 1_u64);
    let mut rounds = 0;
    while cluster.state.progress(ONE) != Some(100) {
        if rounds % 10 == 0 {
            cluster.query(swap([next_id].into(), (oldest..oldest + 20).collect()));
            (next_id, oldest) = (next_id + 1, oldest + 20);
            let next = cluster.state.load(ONE).unwrap().next.clone();
            assert_eq!(next, Some(first.clone()), "one target is prepared to its end");
        }
        cluster.step();
        cluster.answer();
        rounds += 1;
        assert!(rounds < 90, "{:?}", cluster.state.progress(ONE));
    }
    assert!(cluster.readable(1));
    cluster.rest();
    assert_eq!(cluster.state.load(ONE).unwrap().next, None);
}

/// The target is in the state: a new leader answers from it at once.
#[test]
fn a_new_leader_knows_what_readers_see() {
    let (mut cluster, _) = loaded(&["q1", "q2"], 10);
    for round in 0..10 {
        cluster.query(swap([100 + round].into(), [1 + round].into()));
        cluster.step();
        let before = current(&cluster);
        cluster.new_leader();
        assert_eq!(current(&cluster), before);
        assert!(cluster.readable(1));
        cluster.rest();
        assert!(cluster.readable(1));
    }
}

/// A move has one copy that serves at every moment, whatever ends it.
#[test]
fn a_move_that_is_killed_at_any_point_leaves_one_copy() {
    for at in 0..6 {
        let (mut cluster, nodes) = loaded(&["q1", "q2"], 4);
        let replica = cluster.state.load(ONE).unwrap().replicas[0];
        let key = segment_on(&cluster, nodes[0]);
        let item = *cluster.state.item(key).unwrap();
        let action = ItemAction::Move { from: nodes[0], to: nodes[1] };
        let basis = Basis { term: Term(1), revision: cluster.state.revision() };
        let moves = [ItemMove { key, guard: item.epoch, action, cause: Cause::Manual }].into();
        cluster.query(QueryCommand::Place(ItemDecision { basis, moves }));
        for step in 0..8 {
            assert!(cluster.state.item(key).unwrap().place.serving().is_some(), "{step}");
            if step == at {
                cancel(&mut cluster, key);
            }
            cluster.answer();
            cluster.step();
        }
        cluster.rest();
        let held: u32 = nodes.iter().map(|node| cluster.copies_of(*node, key)).sum();
        assert_eq!(held, 1, "killed at {at}");
        assert!(cluster.state.replica(replica).is_some());
    }
}

fn segment_on(cluster: &Cluster, node: NodeId) -> ItemKey {
    let items = cluster.state.node_items(node).unwrap();
    let found = items.items.keys().find(|key| matches!(key.item, Item::Segment(_)));
    *found.unwrap()
}

fn cancel(cluster: &mut Cluster, key: ItemKey) {
    let item = *cluster.state.item(key).unwrap();
    let Place::Moving { to, .. } = item.place else { return };
    let basis = Basis { term: Term(1), revision: cluster.state.revision() };
    let action = ItemAction::Cancel { from: to };
    let moves = [ItemMove { key, guard: item.epoch, action, cause: Cause::Manual }].into();
    cluster.query(QueryCommand::Place(ItemDecision { basis, moves }));
}

/// A node that stops is emptied of what only the next target has, too, and of what no
/// target has any more.
#[test]
fn a_drain_takes_what_only_the_next_target_has() {
    let (mut cluster, nodes) = loaded(&["q1"], 2);
    cluster.blind.insert(nodes[0]);
    cluster.query(swap(Vec::new(), [2].into()));
    cluster.rest();
    assert_eq!(cluster.untold_on(nodes[0]), 1, "segment 2 is in no target, and still searched");
    cluster.query(swap([4, 3].into(), Vec::new()));
    cluster.hang(nodes[0], 3);
    cluster.rest();
    let stopping = cluster.state.node_ref(nodes[0]).unwrap();
    assert!(cluster.state.load(ONE).unwrap().next.is_some(), "segment 3 keeps it");
    assert_eq!(cluster.segments_on(nodes[0]), 3);
    assert_eq!(cluster.untold_on(nodes[0]), 1);
    cluster.node("q2", 64);
    cluster.rest();
    cluster.accept(Command::SetStopping { node: stopping });
    cluster.rest();
    assert!(cluster.state.node_items(nodes[0]).is_none());
    assert!(cluster.readable(1));
    assert_eq!(cluster.state.load(ONE).unwrap().next, None);
}

/// The old version goes only once the leader of the shard has said that it searches the new
/// one; it says so when no search of the old one is left.
#[test]
fn the_old_version_stays_until_the_leader_searches_the_new_one() {
    let (mut cluster, nodes) = loaded(&["q1", "q2"], 2);
    cluster.query(swap([3].into(), [1, 2].into()));
    let leader = cluster.leader(1, 0, 0).unwrap();
    cluster.blind.insert(leader);
    cluster.rest();
    assert!(cluster.state.load(ONE).unwrap().next.is_some(), "promoted only when known");
    cluster.blind.clear();
    cluster.answer();
    assert_eq!(cluster.state.load(ONE).unwrap().next, None);
    cluster.blind.insert(leader);
    cluster.rest();
    let kept: u32 = nodes.iter().map(|node| cluster.untold_on(*node)).sum();
    assert_eq!(kept, 2, "the old ones are not told to go");
    cluster.blind.clear();
    cluster.rest();
    assert_eq!(cluster.state.leaving_count(), 0);
}

/// A release names the copy it means: one that is wanted again is another one.
#[test]
fn a_release_of_the_past_ends_nothing_of_the_present() {
    let (mut cluster, nodes) = loaded(&["q1"], 2);
    let key = segment_on(&cluster, nodes[0]);
    let old = cluster.state.item(key).unwrap().epoch;
    cluster.query(QueryCommand::Release { collection: ONE, partitions: Vec::new() });
    let late = cluster.acks_of(nodes[0]);
    cluster.load(1, 1, &[]);
    cluster.rest();
    let node = cluster.state.node_ref(nodes[0]).unwrap();
    let before = cluster.state.revision();
    let report = QueryCommand::Report { node, acks: late, views: Vec::new() };
    cluster.apply(Command::Query(report));
    assert_eq!(cluster.state.revision(), before);
    let key = segment_on(&cluster, nodes[0]);
    assert!(cluster.state.item(key).unwrap().epoch > old);
    assert!(cluster.readable(1));
}
