//! A segment that kills its loaders costs few nodes, and a sound one is not held back for long.

use std::collections::BTreeSet;

use planner::{WaitCause, explain_load};
use state::catalog::{CatalogChange, IndexState, SegmentLevel, SegmentSpec};
use state::command::Command;
use state::ids::{CollectionId, NodeId, SegmentId};
use state::items::suspects::CollectionItem;
use state::items::{FailureKind, Item, ItemKey, ItemResult};
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, sealed, text};

const BAD: CollectionItem =
    CollectionItem { collection: CollectionId(1), item: Item::Segment(SegmentId(99)) };
const STEP_MS: u64 = 250;

fn start(cluster: &mut Cluster, name: &str) -> NodeId {
    cluster.labelled(name, 64, &[("zone", &name[..1])])
}

/// Four nodes in two zones, and four tenants with two replicas each.
fn tenants() -> Cluster {
    let mut cluster = Cluster::with(&[("zone_label", "zone")]);
    for name in ["a1", "a2", "b1", "b2"] {
        start(&mut cluster, name);
    }
    cluster.rest();
    for id in 1..=4 {
        cluster.collection(id, &[&format!("c{id}")], 3);
        cluster.load(id, 2, &[]);
    }
    cluster.rest();
    cluster
}

fn exit(cluster: &mut Cluster, node: NodeId) -> String {
    let name = cluster.state.node(node).unwrap().registration.name.to_string();
    cluster.accept(Command::NodeExited { node: cluster.state.node_ref(node).unwrap() });
    name
}

/// The nodes that have been told to load this item.
fn loaders(cluster: &Cluster, item: CollectionItem) -> Vec<NodeId> {
    let items = cluster.state.copies_of(item).filter_map(|key| cluster.state.item(key));
    items.filter_map(|it| it.place.loading()).collect()
}

/// Whoever is told to load a bad segment exits, and is back after 3 s. Returns when nodes died,
/// and for how long some other tenant could not be read.
fn poisoned(cluster: &mut Cluster, ms: u64) -> (Vec<u64>, u64) {
    let (mut deaths, mut away, mut unreadable_ms) = (Vec::new(), Vec::<(u64, String)>::new(), 0);
    let others =
        Vec::from_iter((2..=4).filter(|id| cluster.state.load(CollectionId(*id)).is_some()));
    for at in (0..ms / STEP_MS).map(|step| step * STEP_MS) {
        for (_, name) in away.extract_if(.., |(back, _)| *back <= at) {
            start(cluster, &name);
        }
        while cluster.step() {}
        let bad = (99..120).map(|id| CollectionItem { item: Item::Segment(SegmentId(id)), ..BAD });
        for node in BTreeSet::from_iter(bad.flat_map(|it| loaders(cluster, it))) {
            away.push((at + 3_000, exit(cluster, node)));
            deaths.push(at);
        }
        cluster.answer();
        unreadable_ms += STEP_MS * u64::from(!others.iter().all(|id| cluster.readable(*id)));
        cluster.now = cluster.now.plus_ms(STEP_MS);
    }
    (deaths, unreadable_ms)
}

fn with_bad_segment() -> Cluster {
    let mut cluster = tenants();
    cluster.put(1, [sealed(99, "c1", 1, SegmentLevel::L1)].into());
    cluster
}

#[test]
fn a_segment_that_kills_its_loaders_is_tried_alone_after_growing_pauses() {
    let mut cluster = with_bad_segment();
    let (deaths, unreadable_ms) = poisoned(&mut cluster, 150_000);
    let [0, 0, third, fourth, fifth] = deaths[..] else { panic!("{deaths:?}") };
    assert!(third >= 1_000 && fourth - third >= 15_000 && fifth - fourth >= 120_000, "{deaths:?}");
    assert!(unreadable_ms <= 2_000, "{unreadable_ms}");
    let wait =
        explain_load(&cluster.state, cluster.state.load(BAD.collection).unwrap(), cluster.now);
    let wait = wait.unwrap();
    assert_eq!(wait.cause, WaitCause::Quarantine);
    assert!(wait.what.contains("segment 99") && wait.what.contains("loading it alone"), "{wait:?}");
}

#[test]
fn a_collection_whose_every_new_file_is_broken_kills_four_nodes_before_a_long_pause() {
    let mut cluster = tenants();
    cluster.put(1, (99..109).map(|id| sealed(id, "c1", 1, SegmentLevel::L1)).collect());
    let (deaths, _) = poisoned(&mut cluster, 100_000);
    assert!(deaths.len() <= 4 && (1..=4).all(|id| cluster.readable(id)), "{deaths:?}");
    let blamed = cluster.state.suspects().filter(|(_, it)| it.failed_trials > 0);
    assert_eq!(blamed.filter(|(it, _)| it.item >= BAD.item).count(), 2);
    assert_eq!(poisoned(&mut cluster, 100_000).0.len(), 1);
}

#[test]
fn a_broken_machine_gets_no_sound_item_blamed() {
    let mut cluster = tenants();
    cluster.put(1, (80..100).map(|id| sealed(id, "c1", 1 << 30, SegmentLevel::L1)).collect());
    for _ in 0..240 {
        while cluster.step() {}
        let broken = cluster.state.nodes().find(|it| it.registration.name.as_str() == "a1");
        let broken = broken.unwrap().node;
        if cluster.state.loads_under_way(broken) > 0 {
            exit(&mut cluster, broken);
            start(&mut cluster, "a1");
        }
        cluster.answer();
        cluster.now = cluster.now.plus_ms(STEP_MS);
        assert!(cluster.state.suspects().all(|(_, it)| it.failed_trials == 0));
    }
}

#[test]
fn a_quarantine_ends_at_a_word_or_when_the_segment_changes() {
    let built = SegmentSpec { index: IndexState::Built, ..sealed(99, "c1", 1, SegmentLevel::L1) };
    let change = |put: Vec<SegmentSpec>, remove: Vec<SegmentId>| {
        let (collection, grow) = (BAD.collection, Vec::new());
        let changes = [CatalogChange::Segments { collection, put, grow, remove }].into();
        QueryCommand::PutCatalog { changes }
    };
    let ends = [
        QueryCommand::RetryQuarantined { collection: BAD.collection },
        change([built].into(), Vec::new()),
        change([sealed(100, "c1", 1, SegmentLevel::L1)].into(), [SegmentId(99)].into()),
    ];
    let mut quarantined = with_bad_segment();
    poisoned(&mut quarantined, 40_000);
    quarantined.rest();
    assert!(quarantined.state.load(BAD.collection).unwrap().next.is_some());
    for end in ends {
        let mut cluster = quarantined.clone();
        cluster.query(end);
        cluster.rest();
        assert!(cluster.state.load(BAD.collection).unwrap().next.is_none());
        assert_eq!(cluster.state.suspects().count(), 0);
    }
}

/// Tenant 1 gets twenty sound segments, and every node has been told to load some of them.
fn loading() -> Cluster {
    let mut cluster = tenants();
    cluster.put(1, (80..100).map(|id| sealed(id, "c1", 1 << 30, SegmentLevel::L1)).collect());
    while cluster.step() {}
    cluster
}

fn named(cluster: &Cluster, name: &str) -> NodeId {
    cluster.state.node_by_name(&state::ids::NodeName::new(name).unwrap()).unwrap().node
}

#[test]
fn sound_segments_of_a_node_that_died_are_served_within_seconds() {
    let mut cluster = Cluster::new();
    let [dying, _] = cluster.nodes(&["a", "b"])[..] else { unreachable!() };
    cluster.collection(1, &["c1"], 0);
    cluster.load(1, 1, &[]);
    cluster.rest();
    cluster.put(1, (1..=20).map(|id| sealed(id, "c1", 1 << 30, SegmentLevel::L1)).collect());
    while cluster.step() {}
    exit(&mut cluster, dying);
    cluster.rest();
    assert_eq!(cluster.state.suspects().count(), 10);
    assert_eq!(cluster.plan().wake_at.map(|at| at.since(cluster.now) <= 1_000), Some(true));
    cluster.pass_ms(1_000);
    assert_eq!((cluster.state.suspects().count(), cluster.served(1, 0).len()), (0, 21));
}

#[test]
fn announced_stops_and_a_lost_zone_count_nothing() {
    let mut cluster = loading();
    let [stopping, leaving] = ["a1", "b1"].map(|name| named(&cluster, name));
    cluster.accept(Command::SetStopping { node: cluster.state.node_ref(stopping).unwrap() });
    exit(&mut cluster, stopping);
    cluster.lose(leaving);
    assert_eq!(cluster.state.suspects().count(), 0);

    // The other zone has loaded nothing either, so nothing speaks for the segments yet.
    let mut cluster = tenants();
    cluster.collection(5, &["c5"], 0);
    cluster.load(5, 1, &[]);
    cluster.rest();
    cluster.put(5, (1..=20).map(|id| sealed(id, "c5", 1 << 30, SegmentLevel::L1)).collect());
    while cluster.step() {}
    for name in ["a1", "a2"] {
        let node = named(&cluster, name);
        exit(&mut cluster, node);
        assert!(cluster.state.suspects().count() > 0);
    }
    while cluster.step() {}
    assert_eq!(cluster.state.suspects().count(), 0);
}

#[test]
fn segments_that_kill_a_whole_zone_are_excused_only_once() {
    let mut cluster = Cluster::with(&[("zone_label", "zone")]);
    start(&mut cluster, "a1");
    cluster.rest();
    cluster.collection(1, &["c1"], 0);
    cluster.load(1, 1, &[]);
    cluster.rest();
    cluster.put(1, [sealed(99, "c1", 1, SegmentLevel::L1)].into());
    let (deaths, _) = poisoned(&mut cluster, 120_000);
    assert_eq!(deaths.len(), 4, "{deaths:?}");
}

#[test]
fn a_suspect_gets_its_turn_during_a_large_load() {
    let mut cluster = Cluster::with(&[("item_loads_per_node_max", "3")]);
    let dying = cluster.nodes(&["a"])[0];
    cluster.collection(1, &["c1"], 0);
    cluster.load(1, 1, &[]);
    cluster.rest();
    cluster.put(1, [sealed(99, "c1", 1, SegmentLevel::L1)].into());
    while cluster.step() {}
    exit(&mut cluster, dying);
    assert_eq!(cluster.state.suspects().count(), 1);
    let node = cluster.nodes(&["b"])[0];
    cluster.collection(2, &["c2"], 0);
    cluster.put(2, (1..=200).map(|id| sealed(id, "c2", 1, SegmentLevel::L1)).collect());
    cluster.load(2, 1, &[]);
    // One load ends at a time, so the node is never idle by itself.
    for _ in 0..40 {
        while cluster.step() {}
        let acks = cluster.acks_of(node).into_iter().take(1).collect();
        let node = cluster.state.node_ref(node).unwrap();
        cluster.apply(Command::Query(QueryCommand::Report { node, acks, views: Vec::new() }));
        cluster.now = cluster.now.plus_ms(STEP_MS);
    }
    assert!(cluster.state.load(CollectionId(2)).unwrap().is_loading());
    assert_eq!(cluster.state.suspects().count(), 0);
}

/// Node `b` has exited while it took over from `a`, which still serves all of it.
fn after_a_failed_drain() -> (Cluster, NodeId) {
    let mut cluster = Cluster::new();
    let serving = cluster.nodes(&["a"])[0];
    for id in 1..=4 {
        cluster.collection(id, &[&format!("c{id}")], 3);
        cluster.load(id, 1, &[]);
    }
    cluster.rest();
    let dying = cluster.labelled("b", 64, &[]);
    cluster.accept(Command::SetStopping { node: cluster.state.node_ref(serving).unwrap() });
    while cluster.step() {}
    exit(&mut cluster, dying);
    assert_eq!(cluster.state.suspects().count(), 4);
    (cluster, serving)
}

#[test]
fn suspects_leave_a_drained_node_although_the_other_is_never_idle() {
    let (mut cluster, drained) = after_a_failed_drain();
    cluster.nodes(&["c"]);
    cluster.collection(5, &["c5"], 0);
    cluster.load(5, 1, &[]);
    // Less than a pause, after which they would be excused.
    for segment in 1..=40 {
        cluster.put(5, [sealed(segment, "c5", 1, SegmentLevel::L1)].into());
        while cluster.step() {}
        cluster.answer();
        cluster.now = cluster.now.plus_ms(STEP_MS);
    }
    assert!(cluster.state.node_items(drained).is_none_or(|it| it.items.is_empty()));
}

#[test]
fn suspects_that_are_still_served_are_excused_after_a_pause() {
    let (mut cluster, drained) = after_a_failed_drain();
    cluster.accept(Command::UnsetStopping { node: cluster.state.node_ref(drained).unwrap() });
    cluster.rest();
    let died_at = cluster.state.suspects().next().unwrap().1.deaths[0].at;
    assert_eq!(cluster.plan().wake_at, Some(died_at.plus_ms(15_000)));
    cluster.pass_ms(15_000);
    assert_eq!(cluster.state.suspects().count(), 0);
}

#[test]
fn a_served_segment_that_breaks_moves_alone() {
    let mut cluster = tenants();
    let before = cluster.served(1, 0);
    let (&key, &epoch) = before.iter().next_back().unwrap();
    let holder = |cluster: &Cluster, key: ItemKey| cluster.state.item(key).unwrap().place.serving();
    let node = cluster.state.node_ref(holder(&cluster, key).unwrap()).unwrap();
    let result = ItemResult::Failed { kind: FailureKind::Other, reason: text("broke") };
    let acks = [state::items::ItemAck { key, epoch, result }].into();
    cluster.apply(Command::Query(QueryCommand::Report { node, acks, views: Vec::new() }));
    cluster.rest();
    let after = cluster.served(1, 0);
    assert_eq!(after.iter().filter(|(key, epoch)| before[key] != **epoch).count(), 1);
    assert_eq!((after.len(), holder(&cluster, key) != Some(node.node)), (4, true));
}

#[test]
fn the_nodes_of_milvus_count_only_if_that_is_set() {
    for (setting, suspects) in [("workers", 0), ("all", 1), ("off", 0)] {
        let mut cluster = Cluster::with(&[("quarantine", setting)]);
        let node = cluster.labelled("querynode", 64, &[("milvus", "by-dev")]);
        cluster.rest();
        cluster.collection(1, &["c1"], 0);
        cluster.load(1, 1, &[]);
        while cluster.step() {}
        exit(&mut cluster, node);
        assert_eq!(cluster.state.suspects().count(), suspects, "{setting}");
    }
}
