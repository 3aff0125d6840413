//! `MultiTarget`: the cost with worked numbers, and that a search only ever makes it fall.

use std::collections::BTreeMap;

use planner::serving::balancers::Known;
use planner::serving::balancers::multi_target::{Holder, Measure, ONE, Search, cost};
use planner::serving::balancers::plan::{Shift, join};
use planner::serving::balancers::{Params, balance};
use proptest::prelude::*;
use state::ids::{CollectionId, NodeId, SegmentId};

use super::made::{C, Made, moves};

#[test]
fn a_cost_is_0_at_best_and_one_at_worst() {
    assert_eq!([cost(&[]), cost(&[0, 0]), cost(&[30])], [0; 3]);
    assert_eq!([cost(&[3, 2, 2]), cost(&[2, 2, 3])], [0; 2], "as even as whole numbers allow");
    assert_eq!([cost(&[7, 0, 0]), cost(&[0, 1_000])], [ONE; 2]);
    assert_eq!(cost(&[30, 20, 10]), ONE / 4);
    // Mean 7/3: 5/3 + 1/3 + 4/3 are 10/3 apart; 4/3 at best, 28/3 at worst.
    assert_eq!(cost(&[4, 2, 1]), ONE / 4);
}

#[test]
fn shifts_of_one_segment_become_one() {
    let shift = |segment, from, to| Shift {
        segment: SegmentId(segment),
        from: NodeId(from),
        to: NodeId(to),
    };
    let mut shifts = Vec::new();
    for (next, expected) in [
        (shift(1, 1, 2), [shift(1, 1, 2)].as_slice()),
        (shift(2, 2, 3), &[shift(1, 1, 2), shift(2, 2, 3)]),
        (shift(1, 2, 3), &[shift(1, 1, 3), shift(2, 2, 3)]),
        (shift(1, 3, 1), &[shift(2, 2, 3)]),
        (shift(1, 1, 3), &[shift(2, 2, 3), shift(1, 1, 3)]),
    ] {
        join(&mut shifts, next);
        assert_eq!(shifts, expected);
    }
}

#[test]
fn a_search_evens_out_what_it_is_told_to() {
    let holder = |node, rows: &[u64]| {
        let ids = (node * 10..).map(SegmentId);
        Holder::new(NodeId(node), ids.zip(rows.iter().copied()).collect())
    };
    let params = Params::default();
    let loads = |search: &Search<'_>| -> Vec<(i128, i128)> {
        search.holders().iter().map(|one| (one.own.rows, one.own.segments)).collect()
    };
    let nodes = [holder(1, &[10; 6]), holder(2, &[]), holder(3, &[30])].to_vec();
    let mut search = Search::new(&params, nodes, 1);
    search.even_out(Measure::Rows, 0);
    assert_eq!(loads(&search), [(60, 6), (0, 0), (30, 1)]);
    search.even_out(Measure::Rows, 3);
    assert_eq!(loads(&search), [(30, 3), (30, 3), (30, 1)]);
    assert_eq!(search.shifts().len(), 3);
    // A segment more for node 3 would cost more by rows than it gains by count.
    let before = search.weighed();
    search.even_out(Measure::Segments, 50);
    assert_eq!((loads(&search), search.weighed()), ([(30, 3), (30, 3), (30, 1)].to_vec(), before));
    search.follow(Shift { segment: SegmentId(30), from: NodeId(3), to: NodeId(9) });
    assert_eq!(loads(&search), [(30, 3), (30, 3), (30, 1)], "there is no node 9");
}

#[test]
fn what_others_have_on_a_node_counts() {
    let mut made = Made::new(Known::MultiTarget, &[1, 2, 3], &[]).holds(1, &[100, 100]);
    assert_eq!(made.plans().segments.len(), 1);
    // Node 2 is full of another collection.
    let mut other = made.input.segments[0];
    other.segment = SegmentId(9);
    other.channel.collection = CollectionId(2);
    other.node = NodeId(2);
    other.rows = 1_000;
    made.input.segments.push(other);
    for seed in 0..20 {
        made.seed = seed;
        let to: Vec<u64> = moves(&made.plans()).iter().map(|(_, _, to)| *to).collect();
        assert_eq!(to, [3], "{seed}");
    }
    made.node(3).exhausted = true;
    assert!(made.plans().segments.iter().all(|plan| plan.to == NodeId(2)));
    made.node(2).normal = false;
    assert!(made.plans().is_empty());
}

#[test]
fn the_seed_decides_and_nothing_else() {
    let mut made = Made::new(Known::MultiTarget, &[1, 2, 3], &[]).holds(1, &[100; 12]);
    let world = planner::serving::balancers::World::new(made.input.clone());
    let ask = |seed| balance(made.balancer, &world, &made.params, seed, &made.replica);
    assert_eq!(ask(5), ask(5));
    assert!((0..9).any(|seed| ask(seed) != ask(9)), "which segments go is up to chance");
    let mut twice = made.input.segments[0];
    twice.node = NodeId(2);
    made.input.segments.push(twice);
    for seed in 0..50 {
        made.seed = seed;
        assert!(made.plans().segments.iter().all(|plan| plan.what != twice.segment));
    }
}

/// The cost as a whole, from what is where.
fn weighed(made: &Made) -> i128 {
    let mut held: BTreeMap<NodeId, BTreeMap<SegmentId, u64>> =
        made.replica.rw.iter().map(|node| (*node, BTreeMap::new())).collect();
    for one in &made.input.segments {
        held.entry(one.node).or_default().insert(one.segment, one.rows);
    }
    let holders = held.into_iter().map(|(node, segments)| Holder::new(node, segments)).collect();
    Search::new(&made.params, holders, 0).weighed()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::scale::cases(256)))]

    #[test]
    fn the_cost_falls_with_every_plan_until_there_is_none(
        held in prop::collection::vec(prop::collection::vec(0_u64..300, 0..12), 2..6),
        seed in any::<u64>(),
    ) {
        let ids: Vec<u64> = (1..=u64::try_from(held.len()).unwrap()).collect();
        let mut made = Made::new(Known::MultiTarget, &ids, &[]);
        for (node, rows) in ids.iter().zip(&held) {
            made = made.holds(*node, rows);
        }
        let mut before = weighed(&made);
        let mut idle = 0;
        // A cost of at most one falls by at least a thousandth.
        for round in 0..2_000 {
            made.seed = seed.wrapping_add(round);
            let plans = made.plans();
            if plans.is_empty() {
                idle += 1;
                if idle == 20 {
                    break;
                }
                continue;
            }
            idle = 0;
            let mut what: Vec<SegmentId> = plans.segments.iter().map(|plan| plan.what).collect();
            what.sort_unstable();
            what.dedup();
            prop_assert_eq!(what.len(), plans.segments.len(), "each segment once");
            made.follow(&plans);
            let after = weighed(&made);
            let enough = i128::from(made.params.cost_threshold) * ONE;
            prop_assert!(before - after >= enough, "{} to {}", before, after);
            before = after;
        }
        prop_assert_eq!(idle, 20);
        prop_assert!(made.input.segments.iter().all(|one| one.channel.collection == C));
    }
}
