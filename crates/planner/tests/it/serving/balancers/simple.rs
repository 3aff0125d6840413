//! RowCount and RoundRobin, and the order in which nodes get.

use planner::serving::balancers::Known;
use planner::serving::balancers::{Ask, ChannelAt, SegmentAt, Version};
use state::ids::{NodeId, SegmentId};

use super::super::worked::nodes;
use super::made::{C, Made, channel, channel_moves, moves};

const ALL: [Known; 5] = [
    Known::Score,
    Known::RoundRobin,
    Known::RowCount,
    Known::MultiTarget,
    Known::ChannelLevelScore,
];

fn fresh(ids: impl IntoIterator<Item = u64>, rows: u64) -> Vec<SegmentAt> {
    let one = |id| SegmentAt { segment: SegmentId(id), rows, node: None };
    ids.into_iter().map(one).collect()
}

#[test]
fn what_is_above_the_mean_goes_to_nodes_below_it() {
    let made = Made::new(Known::RowCount, &[1, 2, 3], &[]).holds(1, &[100; 9]);
    let mut made = made.holds(2, &[300]).holds(3, &[300]);
    // 900, 300, 300: the mean is 500.
    assert_eq!(moves(&made.plans()), [(1, 1, 2), (2, 1, 3), (3, 1, 2), (4, 1, 3)]);
    assert_eq!(made.settle(2), 1);
    let mut twice = made.input.segments[8];
    twice.node = NodeId(2);
    made.input.segments.push(twice);
    assert!(made.settle(5) < 5);
    let level = Made::new(Known::RowCount, &[1, 2], &[]).holds(1, &[40]).holds(2, &[10, 40]);
    assert!(level.plans().is_empty(), "40 would be left, less than the mean of 45");
}

#[test]
fn every_balancer_empties_nodes_that_stop() {
    for balancer in ALL {
        let made = Made::new(balancer, &[2, 3], &[1]).holds(1, &[100; 7]).watches(1, &[0, 1]);
        let mut made = made;
        let first = made.plans();
        assert!(!first.channels.is_empty() && first.segments.is_empty(), "{balancer:?}");
        made.settle(10);
        assert!(made.input.segments.iter().all(|held| held.node != NodeId(1)), "{balancer:?}");
        assert!(made.input.channels.iter().all(|one| one.node != NodeId(1)), "{balancer:?}");
    }
}

#[test]
fn an_exhausted_node_gets_nothing() {
    for (balancer, force) in ALL.into_iter().flat_map(|one| [(one, false), (one, true)]) {
        let mut made = Made::new(balancer, &[1, 2], &[]);
        made.node(2).exhausted = true;
        let ask = Ask { collection: C, nodes: &made.replica.rw, force };
        let plans = made.with_scales(|scales| scales.assign_segments(&ask, &fresh(1..4, 10)));
        assert!(plans.len() == 3 && plans.iter().all(|plan| plan.to == NodeId(1)), "{plans:?}");
        let wanted = [ChannelAt { channel: channel(0), wal: Some(NodeId(2)), node: None }];
        let plans = made.with_scales(|scales| scales.assign_channels(&ask, &wanted));
        assert!(plans.len() == 1 && plans[0].to == NodeId(1), "{plans:?}");
        // The mark is gone: it gets its part.
        let mut made = made.clone();
        made.node(2).exhausted = false;
        let ask = Ask { collection: C, nodes: &made.replica.rw, force };
        let plans = made.with_scales(|scales| scales.assign_segments(&ask, &fresh(1..4, 10)));
        assert!(plans.iter().any(|plan| plan.to == NodeId(2)), "{plans:?}");
    }
}

#[test]
fn nodes_that_stop_or_are_unknown_get_only_by_hand() {
    for balancer in ALL {
        let made = Made::new(balancer, &[1], &[2]);
        for (force, expected) in [(false, [1, 1, 1]), (true, [1, 2, 3])] {
            let ask = Ask { collection: C, nodes: &nodes([3, 2, 1]), force };
            let plans = made.with_scales(|scales| scales.assign_segments(&ask, &fresh(1..4, 10)));
            let to: Vec<u64> = plans.iter().map(|plan| plan.to.0).collect();
            assert_eq!(to, expected, "{balancer:?}");
        }
        let ask = Ask { collection: C, nodes: &[], force: true };
        assert_eq!(made.with_scales(|scales| scales.assign_segments(&ask, &fresh(1..4, 1))), []);
    }
}

#[test]
fn row_count_evens_out_channels_by_the_rounded_up_mean() {
    let mut made = Made::new(Known::RowCount, &[1, 2], &[]).watches(1, &[0, 1, 2]);
    assert_eq!(channel_moves(&made.plans()), [(2, 1, 2)], "what is beyond two");
    made.input.channels[2].wal = Some(NodeId(1));
    assert_eq!(channel_moves(&made.plans()), [(1, 1, 2)], "what has its log here stays first");
    made.params.even_out_channels = false;
    assert!(made.plans().is_empty());
    made.params.even_out_channels = true;
    made.node(2).version = Version(2, 3, 9);
    assert!(made.plans().is_empty(), "too old for channels");
    made.replica.rw.pop();
    assert!(made.plans().is_empty(), "one node alone");
}

#[test]
fn round_robin_deals_in_turn_and_evens_nothing_out() {
    let mut made = Made::new(Known::RoundRobin, &[1, 2, 3], &[]).holds(1, &[100; 9]);
    assert!(made.plans().is_empty());
    made.node(1).segments = 9;
    made.node(3).segments = 4;
    made.input.segment_deltas.add(NodeId(3), C, -3);
    let ask = Ask { collection: C, nodes: &made.replica.rw, force: true };
    let plans = made.with_scales(|scales| scales.assign_segments(&ask, &fresh(1..9, 10)));
    let to: Vec<(u64, i128)> = plans.iter().map(|plan| (plan.to.0, plan.scores.to)).collect();
    assert_eq!(to, [(2, 0), (3, 1), (1, 9), (2, 0), (3, 1)], "five in one call, also by hand");
    let at = |shard| ChannelAt { channel: channel(shard), wal: None, node: None };
    let mut channels: Vec<ChannelAt> = (0..4).map(at).collect();
    channels[2].wal = Some(NodeId(1));
    let plans = made.with_scales(|scales| scales.assign_channels(&ask, &channels));
    let to: Vec<(u16, u64)> = plans.iter().map(|plan| (plan.what.shard.0, plan.to.0)).collect();
    assert_eq!(to, [(2, 1), (0, 2), (1, 3), (3, 1)]);
}

#[test]
fn balancers_have_two_names() {
    for name in ["score", "ScoreBasedBalancer"] {
        assert_eq!(Known::from_name(name), Some(Known::Score));
    }
    assert_eq!(Known::from_name("magic"), None);
    assert!(Known::ChannelLevelScore.is_exclusive() && !Known::default().is_exclusive());
}
