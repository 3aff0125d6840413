//! What an explanation advises ends the wait when it is done.

use planner::{View, explain_item, explain_load};
use state::catalog::{CatalogChange, SegmentLevel};
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, SegmentId};
use state::items::{FailureKind, ItemKey};
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, sealed, text};

const ONE: CollectionId = CollectionId(1);

/// What the explanations of the load and of its segment 99 advise.
fn advice(cluster: &Cluster) -> [String; 2] {
    let load = cluster.state.load(ONE).unwrap();
    let key = ItemKey::segment(load.replicas[0], SegmentId(99));
    let view = View { state: &cluster.state, term: cluster.term(), now: cluster.now };
    let item = explain_item(&view, key).unwrap();
    [explain_load(&cluster.state, load, cluster.now).unwrap().unblock.to_string(), item.unblock]
}

#[test]
fn a_segment_that_is_not_in_the_storage_asks_for_no_further_node() {
    let mut cluster = Cluster::new();
    for node in cluster.nodes(&["q1", "q2"]) {
        cluster.failing.insert((node, SegmentId(99)), FailureKind::Missing);
    }
    cluster.collection(1, &["c"], 2);
    cluster.put(1, [sealed(99, "c", 1 << 20, SegmentLevel::L1)].into());
    cluster.load(1, 1, &[]);
    // Before and after the pause of all nodes that follows three failures.
    for _ in 0..5 {
        cluster.pass_ms(5_000);
        for told in advice(&cluster) {
            assert!(
                told.contains("remove-segment id:1 99`") && !told.contains("resource group"),
                "{told}"
            );
        }
    }
    let (put, grow, remove) = (Vec::new(), Vec::new(), [SegmentId(99)].into());
    let prune = CatalogChange::Segments { collection: ONE, put, grow, remove };
    cluster.query(QueryCommand::PutCatalog { changes: [prune].into() });
    cluster.pass_ms(60_000);
    assert!(cluster.readable(1));
}

#[test]
fn advice_to_add_a_node_names_what_keeps_it_out_of_the_group() {
    for (limits, obstacle) in [(1, "its limit is 1"), (5, "it requests no more")] {
        let mut cluster = Cluster::new();
        let name = GroupName::new("gold").unwrap();
        let node_labels = [(text("tier"), text("a"))].into();
        let config = GroupConfig { requests: 1, limits, node_labels, ..GroupConfig::default() };
        cluster.query(QueryCommand::CreateGroup { name: name.clone(), config: config.clone() });
        cluster.labelled("small", 8, &[("tier", "a")]);
        cluster.rest();
        cluster.collection(1, &["c"], 2);
        cluster.load(1, 1, &["gold"]);
        cluster.rest();
        cluster.put(1, [sealed(99, "c", 20 << 30, SegmentLevel::L1)].into());
        let large = cluster.labelled("large", 64, &[("tier", "a")]);
        cluster.rest();
        assert_eq!(cluster.segments_on(large), 0, "one more node alone does not help");
        for told in advice(&cluster) {
            let parts = [obstacle, "`quorate rg update gold --requests 2`", "label tier=a"];
            assert!(parts.iter().all(|part| told.contains(part)), "{told}");
        }
        let config = GroupConfig { requests: 2, limits: limits.max(2), ..config };
        cluster.query(QueryCommand::UpdateGroups { configs: [(name, config)].into() });
        cluster.rest();
        assert!(cluster.segments_on(large) > 0 && cluster.state.lacking().next().is_none());
    }
}
