//! Defects that are not copied (X…), as the product has them.

use std::collections::BTreeMap;

use planner::{QueryStage, QueryWhy};
use state::command::Command;
use state::decision::{Basis, Cause};
use state::epoch::AssignmentEpoch;
use state::ids::CollectionId;
use state::items::decision::{ItemAction, ItemDecision, ItemMove};
use state::items::{Item, ItemKey};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;

use super::cluster::Cluster;

/// Everything that is served of the first two collections, in both replicas.
fn served(cluster: &Cluster) -> BTreeMap<ItemKey, AssignmentEpoch> {
    let replicas = [(1, 0), (1, 1), (2, 0), (2, 1)];
    replicas.into_iter().flat_map(|(id, replica)| cluster.served(id, replica)).collect()
}

/// What is loaded is named by replica and item, so segments of one id in two collections, and
/// copies of one segment in two replicas, do not stand in each other's way.
#[test]
fn items_of_equal_ids_are_apart() {
    let mut cluster = Cluster::new();
    cluster.nodes(&["q1", "q2", "q3", "q4"]);
    for id in [1, 2] {
        cluster.collection(id, &[&format!("c{id}")], 2);
        cluster.load(id, 2, &[]);
    }
    cluster.rest();
    let before = served(&cluster);
    assert_eq!(
        before.len(),
        2 * 2 * 3,
        "two collections, two replicas, a channel and two segments"
    );
    let replica = cluster.state.load(CollectionId(1)).unwrap().replicas[0];
    let is_segment =
        |key: &&ItemKey| key.replica == replica && matches!(key.item, Item::Segment(_));
    let key = *before.keys().find(is_segment).unwrap();
    let from = cluster.state.item(key).unwrap().place.serving().unwrap();
    let found = cluster.state.replica(replica).unwrap();
    let to = *cluster.state.usable_nodes(found).iter().find(|node| **node != from).unwrap();
    let basis = Basis { term: cluster.term(), revision: cluster.state.revision() };
    let guard = cluster.state.item_epoch(key);
    let action = ItemAction::Move { from, to };
    let moves = [ItemMove { key, guard, action, cause: Cause::Manual }].into();
    let decision = QueryCommand::Place(ItemDecision { basis, moves });
    let outcome = cluster.apply(Command::Query(decision));
    assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome}");
    cluster.rest();
    let after = served(&cluster);
    let changed: Vec<_> =
        before.iter().filter(|(key, epoch)| after.get(key) != Some(epoch)).collect();
    assert_eq!(changed, [(&key, &before[&key])], "nothing but what was moved");
}

/// When a node with segments is gone, what is told is what lacks a place, and why; its shard's
/// leader is not blamed, and goes on leading.
#[test]
fn the_leader_is_not_blamed_for_a_node_that_is_gone() {
    let mut cluster = Cluster::new();
    let nodes = ["q1", "q2"].map(|name| cluster.node(name, 4));
    cluster.rest();
    cluster.collection(1, &["c"], 6);
    cluster.load(1, 1, &[]);
    cluster.rest();
    assert!(cluster.readable(1));
    let leader = cluster.leader(1, 0, 0).unwrap();
    let other = nodes.into_iter().find(|node| *node != leader).unwrap();
    let had = cluster.segments_on(other);
    assert!(had > 0, "both have some");
    cluster.lose(other);
    cluster.rest();
    assert!(!cluster.readable(1));
    assert_eq!(cluster.leader(1, 0, 0), Some(leader));
    let waiting = cluster.plan().report.waiting;
    let lacking = waiting.iter().filter(|line| line.stage == QueryStage::Segments);
    assert!(lacking.clone().count() > 0, "{waiting:?}");
    assert!(lacking.clone().all(|line| matches!(line.why, QueryWhy::NoRoom { .. })), "{waiting:?}");
}
