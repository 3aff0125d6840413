//! Evening out load: the reports of users who met balancers that never settle, and what must hold
//! whatever nodes report.

use std::collections::{BTreeMap, BTreeSet};

use planner::{QueryStage, QueryWhy};
use state::catalog::{SegmentLevel, SegmentSpec};
use state::command::Command;
use state::decision::Cause;
use state::ids::{CollectionId, NodeId, SegmentId};
use state::items::decision::{ItemAction, ItemMove};
use state::items::{FailureKind, Item, ItemKey};
use state::overrides::command::BalanceCommand;

use super::cluster::{Cluster, sealed, setting};
use crate::scale::{cases, is_at_scale};
use state::epoch::Timestamp;

const ROW_BYTES: u64 = 2_048;
const GIB: u64 = 1 << 30;

/// A collection of segments of these numbers of rows, all on the first node; the others come later.
fn skewed(rows: &[u64], others: &[(&str, u64)]) -> (Cluster, Vec<NodeId>) {
    let mut cluster = Cluster::new();
    let mut nodes = cluster.nodes(&["q1"]);
    cluster.collection(1, &["c"], 0);
    let segments = (1..).zip(rows).map(|(id, rows)| SegmentSpec {
        rows: *rows,
        ..sealed(id, "c", rows * ROW_BYTES, SegmentLevel::L1)
    });
    cluster.put(1, segments.collect());
    cluster.load(1, 1, &[]);
    cluster.rest();
    nodes.extend(others.iter().map(|(name, gib)| cluster.node(name, *gib)));
    (cluster, nodes)
}

/// Lets time pass in ticks of a second; nodes answer every `lag` ticks. Returns what balance moved.
fn ticks(cluster: &mut Cluster, ticks: usize, lag: usize) -> Vec<ItemMove> {
    let (mut moved, mut asleep_until) = (Vec::new(), None);
    for tick in 1..=ticks {
        cluster.now = cluster.now.plus_ms(1_000);
        // A leader does not plan either until the time that its last plan has named.
        if asleep_until.is_some_and(|until| cluster.now < until) && !is_at_scale() {
            continue;
        }
        let (plan, before) = (cluster.plan(), cluster.state.revision());
        let chosen = plan.decision.into_iter().flat_map(|decision| decision.moves);
        moved.extend(chosen.filter(|one| one.cause == Cause::Balance));
        cluster.step();
        if tick % lag == 0 {
            cluster.answer();
        }
        let is_at_rest = tick % lag == 0 && cluster.state.revision() == before;
        asleep_until = is_at_rest.then(|| plan.wake_at.unwrap_or(Timestamp(u64::MAX)));
    }
    moved
}

fn rows(cluster: &Cluster, nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| cluster.state.node_items(*node).map_or(0, |items| items.rows)).collect()
}

fn segments(moved: &[ItemMove]) -> Vec<ItemKey> {
    moved.iter().map(|one| one.key).filter(|key| matches!(key.item, Item::Segment(_))).collect()
}

#[test]
fn segments_of_very_different_size_settle_after_one_move_each() {
    let all = [194_603, 194_603, 120_000, 80_000, 39_850, 39_850, 20_000, 20_000];
    let (mut cluster, nodes) = skewed(&all, &[("q2", 64), ("q3", 64)]);
    let moved = segments(&ticks(&mut cluster, 1_000, 5));
    let once: BTreeSet<ItemKey> = moved.iter().copied().collect();
    assert!(!moved.is_empty() && moved.len() <= 8 && once.len() == moved.len(), "{moved:?}");
    let rows = rows(&cluster, &nodes);
    let spread = rows.iter().max().unwrap() - rows.iter().min().unwrap();
    assert!(spread <= 40_000, "{rows:?}");
    assert_eq!(segments(&ticks(&mut cluster, 900, 5)), []);
}

#[test]
fn what_differs_less_than_is_tolerated_is_left() {
    let parts = |count: usize| core::iter::repeat_n(10_000_u64, count);
    for (other, allowed) in [(97, 0..=0), (90, 3..=5)] {
        let (mut cluster, nodes) = skewed(&parts(100 + other).collect::<Vec<_>>(), &[]);
        cluster.accept(setting("auto_balance", "false"));
        let second = cluster.node("q2", 64);
        cluster.rest();
        let keys: Vec<ItemKey> = cluster.served(1, 0).into_keys().collect();
        let keys = keys.into_iter().filter(|key| matches!(key.item, Item::Segment(_)));
        for key in keys.take(other).collect::<Vec<_>>() {
            super::scenarios_items::shift(&mut cluster, key, nodes[0], second);
            cluster.answer();
        }
        cluster.rest();
        cluster.accept(setting("auto_balance", "true"));
        cluster.now = cluster.now.plus_ms(400_000);
        let moved = segments(&ticks(&mut cluster, 1_000, 1)).len();
        assert!(allowed.contains(&moved), "{other}: {moved}");
    }
}

/// Balance says what really keeps it from a move, and goes on by itself when that ends.
#[test]
fn what_keeps_balance_from_a_move_is_told_with_its_end() {
    let (mut cluster, _) = skewed(&[10_000; 20], &[("q2", 64)]);
    let second = cluster.state.nodes().map(|node| node.node).max().unwrap();
    for segment in 1..=20 {
        cluster.failing.insert((second, SegmentId(segment)), FailureKind::Exhausted);
    }
    cluster.accept(setting("balance_node_loads_max", "1"));
    ticks(&mut cluster, 305, 1);
    let until = cluster.state.exhausted_until(second).unwrap();
    let plan = cluster.plan();
    assert_eq!(plan.decision, None);
    let told = plan.report.waiting.iter().filter(|line| line.stage == QueryStage::Balance);
    let told: Vec<&QueryWhy> = told.map(|line| &line.why).collect();
    assert!(told.contains(&&QueryWhy::Exhausted { until }), "{told:?}");
    assert!(plan.wake_at.is_some_and(|at| at <= until), "{:?}", plan.wake_at);
    cluster.failing.clear();
    cluster.now = until;
    assert!(cluster.plan().decision.is_some());
}

/// What is served by the old node until the new one has it counts once, where it goes.
#[test]
fn a_move_under_way_counts_once() {
    let (mut cluster, _) = skewed(&[10_000; 100], &[("q2", 64)]);
    cluster.accept(setting("balance_node_loads_max", "100"));
    while cluster.plan().arrangement.is_some() {
        cluster.step();
    }
    cluster.now = cluster.now.plus_ms(400_000);
    let first = cluster.plan().decision.unwrap().moves.len();
    cluster.step();
    assert!(cluster.plan().decision.is_none(), "{first} moves are enough");
    cluster.answer();
    assert!(cluster.plan().decision.is_none());
}

#[test]
fn nodes_are_filled_to_the_same_share() {
    let mut cluster = Cluster::new();
    // How much a node loads at a time is not what is shown here.
    cluster.accept(setting("item_loads_per_cpu", "1000"));
    cluster.accept(setting("item_loads_per_node_max", "1000"));
    let sizes = [("q1", 16), ("q2", 32), ("q3", 64)];
    let nodes: Vec<NodeId> = sizes.iter().map(|(name, gib)| cluster.node(name, *gib)).collect();
    cluster.rest();
    cluster.collection(1, &["c"], 0);
    let put = (1..=700).map(|id| sealed(id, "c", 100 << 20, SegmentLevel::L1));
    cluster.put(1, put.collect());
    cluster.load(1, 1, &[]);
    cluster.rest();
    let counts: Vec<u32> = nodes.iter().map(|node| cluster.segments_on(*node)).collect();
    for (count, wanted) in counts.iter().zip([100_u32, 200, 400]) {
        assert!(count.abs_diff(wanted) <= wanted / 20, "{counts:?}");
    }
}

/// Collections are spread by what nodes can hold: the largest nodes having most of each is no
/// reason to move anything between nodes that were there before.
#[test]
fn a_new_node_among_mixed_ones_is_the_only_one_that_gets_segments() {
    let mut cluster = Cluster::new();
    let sizes = [64, 256, 128, 64, 256, 128, 64, 256, 128];
    let names = ["q1", "q2", "q3", "q4", "q5", "q6", "q7", "q8", "q9"];
    for (name, gib) in names.iter().zip(sizes) {
        cluster.node(name, gib);
    }
    cluster.rest();
    for collection in 1..=40 {
        let channel = format!("c{collection}");
        cluster.collection(collection, &[&channel], 0);
        let segment = |at: u64| {
            let mib = [1_024, 1_000, 900, 512, 200, 100][usize::try_from(at % 6).unwrap()];
            sealed(collection * 1_000 + at, &channel, mib << 20, SegmentLevel::L1)
        };
        cluster.put(collection, (1..=18).map(segment).collect());
        cluster.load(collection, 1, &[]);
    }
    cluster.rest();
    let new = cluster.node("q10", 256);
    cluster.now = cluster.now.plus_ms(400_000);
    let moved = ticks(&mut cluster, 500, 1);
    let of_segments = moved.iter().filter(|one| matches!(one.key.item, Item::Segment(_)));
    let elsewhere = of_segments
        .filter(|one| !matches!(one.action, ItemAction::Move { to, .. } if to == new))
        .count();
    assert!(moved.len() > 50, "{}", moved.len());
    assert_eq!(elsewhere, 0, "of {}", moved.len());
}

/// The new node never has more than it can hold while it loads, and loads two at a time.
#[test]
fn a_new_node_is_not_drowned() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2", "q3", "q4"]);
    cluster.collection(1, &["c"], 104);
    cluster.load(1, 1, &[]);
    cluster.rest();
    let fifth = cluster.node_of_bytes("q5", 32 * GIB);
    cluster.now = cluster.now.plus_ms(400_000);
    let usable = cluster.state.usable_bytes(fifth).unwrap();
    for _ in 0..2_000 {
        cluster.now = cluster.now.plus_ms(1_000);
        cluster.step();
        let items = cluster.state.node_items(fifth);
        let (held, loading) = items.map_or((0, 0), |items| (items.bytes, items.loading));
        assert!(loading <= 2 && held + u64::from(loading) * GIB <= usable, "{held} {loading}");
        cluster.answer();
    }
    let share = |node: NodeId| {
        cluster.state.held_bytes(node) * 100 / cluster.state.usable_bytes(node).unwrap()
    };
    let shares: Vec<u64> = nodes.iter().chain([&fifth]).map(|node| share(*node)).collect();
    assert!(shares.iter().max().unwrap() - shares.iter().min().unwrap() <= 4, "{shares:?}");
}

#[test]
fn a_node_without_figures_is_not_an_empty_one() {
    let (mut cluster, nodes) = skewed(&[10_000; 40], &[("q2", 0)]);
    let moved = ticks(&mut cluster, 1_000, 1);
    assert!(!moved.is_empty());
    let rows = rows(&cluster, &nodes);
    assert!(rows[0].abs_diff(rows[1]) <= 20_000, "by counts where memory is unknown: {rows:?}");
}

#[test]
fn moves_in_flight_add_up_whatever_the_limit() {
    for limit in ["1", "3", "10000"] {
        let (mut cluster, nodes) = skewed(&[10_000; 220], &[("q2", 64), ("q3", 64)]);
        cluster.accept(setting("item_moves_max", limit));
        let moved = segments(&ticks(&mut cluster, 1_000, 1));
        let counts: Vec<u32> = nodes.iter().map(|node| cluster.segments_on(*node)).collect();
        assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 4, "{counts:?}");
        assert!(moved.len() <= 147, "{limit}: {}", moved.len());
    }
}

#[test]
fn a_hundred_leaders_move_nothing() {
    let (mut cluster, _) = skewed(&[30_000, 20_000, 10_000, 10_000], &[("q2", 64)]);
    cluster.pass_ms(400_000);
    cluster.pass_ms(400_000);
    let before = cluster.served(1, 0);
    for _ in 0..100 {
        cluster.new_leader();
        cluster.pass_ms(10_000);
    }
    assert_eq!(cluster.served(1, 0), before);
}

/// Whatever nodes say they use, in and out of the noise band: no item comes back to a node that it
/// left, and a jump from nothing to everything and back moves nothing.
#[test]
fn no_report_of_memory_in_use_chases_items_to_and_fro() {
    let mut dice = 7_u64;
    let mut below = |limit: u64| {
        dice = dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (dice >> 33) % limit
    };
    for _ in 0..cases(8) {
        let sizes: Vec<u64> = (0..30).map(|_| 10_000 + below(90_000)).collect();
        let (mut cluster, nodes) = skewed(&sizes, &[("q2", 64), ("q3", 64)]);
        let mut left: BTreeMap<ItemKey, BTreeSet<NodeId>> = BTreeMap::new();
        for _ in 0..200 {
            let node = cluster.state.node_ref(nodes[usize::try_from(below(3)).unwrap()]).unwrap();
            let used = match below(3) {
                0 => 1,
                1 => 64 * GIB,
                _ => cluster.state.held_bytes(node.node) + below(4 * GIB),
            };
            let loads = [(node, used)].into();
            cluster.apply(Command::Balance(BalanceCommand::LoadsObserved { loads }));
            for one in ticks(&mut cluster, 20, 3) {
                let ItemAction::Move { from, to } = one.action else { continue };
                let places = left.entry(one.key).or_default();
                assert!(!places.contains(&to), "{} came back to {to}", one.key);
                places.insert(from);
            }
        }
    }
}

/// A pinned item goes where it is to be, and balance leaves it there.
#[test]
fn a_pinned_segment_goes_and_stays() {
    let (mut cluster, nodes) = skewed(&[50_000; 12], &[("q2", 64)]);
    cluster.pass_ms(400_000);
    cluster.pass_ms(400_000);
    let on = |cluster: &Cluster, key| cluster.state.item(key).unwrap().place.serving().unwrap();
    let keys: Vec<ItemKey> = cluster.served(1, 0).into_keys().collect();
    let key = *keys.iter().find(|key| on(&cluster, **key) == nodes[1]).unwrap();
    let worker = cluster.state.node(nodes[0]).unwrap().registration.name.clone();
    let pin = state::overrides::pin::PinRequest {
        items: [key].into(),
        worker,
        owner: super::cluster::text("ann"),
        reason: super::cluster::text("hot"),
        until: cluster.now.plus_ms(3_600_000),
        stays: true,
    };
    cluster.accept(Command::Balance(BalanceCommand::Pin(pin)));
    cluster.rest();
    assert_eq!(on(&cluster, key), nodes[0]);
    cluster.pass_ms(1_000_000);
    assert_eq!(on(&cluster, key), nodes[0]);
    let lost = cluster.state.replica(key.replica).unwrap().collection;
    assert_eq!(lost, CollectionId(1));
    cluster.lose(nodes[0]);
    cluster.rest();
    assert_eq!(on(&cluster, key), nodes[1], "a pin keeps nobody waiting");
}

/// What people wait for is placed at once and as a whole, and evening out waits until it is there.
#[test]
fn a_load_goes_before_what_is_only_uneven() {
    let (mut cluster, _) = skewed(&[10_000; 200], &[("q2", 64)]);
    while cluster.plan().arrangement.is_some() {
        cluster.step();
    }
    cluster.now = cluster.now.plus_ms(400_000);
    cluster.collection(2, &["d"], 10);
    cluster.load(2, 1, &[]);
    let causes = |cluster: &Cluster| -> BTreeSet<Cause> {
        let moves = cluster.plan().decision.into_iter().flat_map(|decision| decision.moves);
        moves.map(|one| one.cause).collect()
    };
    for _ in 0..2 {
        assert_eq!(causes(&cluster), [Cause::Unassigned].into());
        cluster.step();
        assert_eq!(causes(&cluster), BTreeSet::new(), "nothing is evened out while it loads");
        cluster.answer();
    }
    // The leader learns what it leads; no plan is made meanwhile.
    (0..4).for_each(|_| cluster.answer());
    assert!(cluster.readable(2));
    assert_eq!(causes(&cluster), [Cause::Balance].into());
    assert!(!ticks(&mut cluster, 100, 1).is_empty(), "it goes on afterwards");
}
