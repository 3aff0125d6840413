//! ScoreBased: worked numbers, and what is worth a move.

use planner::serving::balancers::Known;
use planner::serving::balancers::{Ask, Moving, Scores, SegmentAt};
use state::ids::{NodeId, SegmentId};

use super::made::{C, Made, channel, channel_moves, moves};

fn ten_segments() -> Made {
    Made::new(Known::Score, &[1, 2], &[]).holds(1, &[100; 10]).delegates(1, 0)
}

#[test]
fn five_of_six_candidates_go() {
    let mut made = ten_segments();
    let table = made.with_scales(|scales| scales.by_rows(C, &made.replica.rw));
    let stands: Vec<_> =
        table.standings().iter().map(|one| (one.current, one.share, one.priority)).collect();
    // Scores 1100 and 0, shares 550, and a tenth of the share for the delegator.
    assert_eq!(stands, [(1_155_000_000, 550_000_000, 605), (0, 550_000_000, -550)]);
    made.params.segment_batch = 100;
    assert_eq!(made.plans().segments.len(), 5, "the sixth candidate stays: node 1 is lowest then");
    made.params.segment_batch = 5;
    let plans = made.plans();
    assert_eq!(moves(&plans), [(1, 1, 2), (2, 1, 2), (3, 1, 2), (4, 1, 2), (5, 1, 2)]);
    let first = Scores { from: Some(605), to: -550, weight: 110_000_000 };
    assert_eq!(plans.segments[0].scores, first);
    made.follow(&plans);
    // Node 2 stands at 0: five times 110 is 550 exactly. Elsewhere it is 1, because there 100 x 1.1
    // is a little more than 110 and is rounded up.
    assert_eq!(made.priorities(), [55, 0]);
    assert_eq!(made.settle(1), 0);
}

#[test]
fn shares_follow_memory() {
    let mut made = ten_segments();
    made.node(1).memory = Some(3 << 30);
    made.node(2).memory = Some(1 << 30);
    let table = made.with_scales(|scales| scales.by_rows(C, &made.replica.rw));
    let stands: Vec<_> = table.standings().iter().map(|one| (one.current, one.share)).collect();
    assert_eq!(stands, [(1_182_500_000, 825_000_000), (0, 275_000_000)]);
    // Four candidates; for the fourth node 1 itself is the lowest.
    let plans = made.plans();
    assert_eq!(moves(&plans), [(1, 1, 2), (2, 1, 2), (3, 1, 2)]);
    made.follow(&plans);
    assert_eq!(made.priorities(), [28, 55]);
    // As soon as one node does not say its memory, all have equal shares.
    made.node(2).memory = Some(0);
    assert_eq!(made.priorities(), [275, -220]);
}

#[test]
fn what_is_on_two_nodes_stays() {
    let mut made = Made::new(Known::Score, &[1, 2], &[]).holds(1, &[100; 4]);
    let mut again = made.input.segments[0];
    again.node = NodeId(2);
    made.input.segments.push(again);
    made.input.segments[1].movable = false;
    let plans = made.plans();
    assert_eq!(moves(&plans), [(3, 1, 2)], "segment 1 is on both, segment 2 may not move");
    made.input.segments.remove(2);
    assert_eq!(moves(&made.plans()), []);
}

#[test]
fn one_large_segment_does_not_turn_the_difference_round() {
    let mut made = Made::new(Known::Score, &[1, 2], &[]).holds(1, &[1_000]);
    assert_eq!(made.priorities(), [550, -550]);
    assert!(made.plans().is_empty());
    // By hand no benefit is asked for, and there is no limit; but never to where it is.
    made.input.segments.clear();
    let at = |id, node| SegmentAt { segment: SegmentId(id), rows: 10, node: Some(NodeId(node)) };
    let segments: Vec<_> = (1..9).map(|id| at(id, 3)).collect();
    let ask = Ask { collection: C, nodes: &made.replica.rw, force: true };
    let plans = made.with_scales(|scales| scales.assign_segments(&ask, &segments));
    assert_eq!(plans.len(), 8);
    let plans = made.with_scales(|scales| scales.assign_segments(&ask, &[at(1, 1)]));
    assert_eq!(plans, []);
}

#[test]
fn a_node_that_only_gives_is_emptied_five_at_a_time() {
    let mut made = Made::new(Known::Score, &[2, 3], &[1]).holds(1, &[100; 12]);
    made.params.even_out_channels = false;
    let plans = made.plans();
    assert_eq!(moves(&plans), [(1, 1, 2), (2, 1, 3), (3, 1, 2), (4, 1, 3), (5, 1, 2)]);
    assert_eq!(made.settle(4), 3);
    assert!(made.input.segments.iter().all(|held| held.node != NodeId(1)));
    made.input.segments[0].node = NodeId(1);
    made.params.drain = false;
    assert!(made.plans().is_empty(), "switched off");
    made.params.drain = true;
    made.replica.rw.clear();
    assert!(made.plans().is_empty(), "no node may get anything");
}

#[test]
fn channels_leave_before_segments() {
    let made = Made::new(Known::Score, &[2], &[1]).holds(1, &[100]).watches(1, &[0, 1]);
    let mut made = made;
    let plans = made.plans();
    assert_eq!((channel_moves(&plans).as_slice(), plans.segments.len()), (&[(0, 1, 2)][..], 0));
    assert_eq!(made.settle(4), 3);
    assert_eq!(made.input.segments[0].node, NodeId(2));
    // While segments move no channel does, and the other way round.
    made.input.channels[0].node = NodeId(1);
    made.input.segments[0].node = NodeId(1);
    made.input.moving.insert(C, Moving { segments: true, channels: false });
    assert_eq!((made.plans().channels.len(), made.plans().segments.len()), (0, 1));
    made.input.moving.insert(C, Moving { segments: true, channels: true });
    assert!(made.plans().is_empty());
}

#[test]
fn emptying_and_evening_out_are_apart() {
    let made = Made::new(Known::Score, &[2, 3], &[1]).holds(2, &[100; 8]).watches(2, &[0, 1]);
    assert!(made.plans().is_empty(), "node 1 is empty already, and nothing else moves");
    assert!(made.with_scales(|scales| scales.even_out(&made.replica)).is_empty());
    let mut made = made;
    made.replica.ro.clear();
    assert!(made.with_scales(|scales| scales.drain(&made.replica)).is_empty());
    assert!(!made.with_scales(|scales| scales.even_out(&made.replica)).is_empty());
}

/// Nodes 1 and 2; rows weigh what they are, so that numbers can be followed.
fn plain(rows: &[u64]) -> Made {
    let mut made = Made::new(Known::Score, &[1, 2], &[]).holds(1, rows);
    made.params.global_rows = 0;
    made
}

#[test]
fn a_move_that_turns_the_difference_round_must_shrink_it_enough() {
    // 26 and 0. With 23 moved it is 3 and 23: 20 x 1.3 = 26 is not less than 26. The segment of 3
    // then goes: it turns nothing round.
    assert_eq!(moves(&plain(&[3, 23]).plans()), [(1, 1, 2)]);
    // With 22 moved it is 4 and 22: 18 x 1.3 = 23.4 is less than 26.
    assert_eq!(moves(&plain(&[4, 22]).plans()), [(2, 1, 2)]);
    // With 13 it is 13 and 13: nothing turns, whatever the factor.
    let mut even = plain(&[13, 13]);
    even.params.reverse_tolerance = u32::MAX;
    assert_eq!(moves(&even.plans()), [(1, 1, 2)]);
    // Below one, it would be enough to grow less: 23 and 3 turn into 3 and 23.
    let mut low = plain(&[3, 23]);
    low.params.reverse_tolerance = 999_999;
    assert_eq!(moves(&low.plans()), [(2, 1, 2)]);
    low.params.reverse_tolerance = 1_299_999;
    assert_eq!(moves(&low.plans()), [(2, 1, 2)], "just below: 25.99998 is less than 26");
    // A whole turn: 26 and 0 into 0 and 26. At a factor of one it is refused, below it is not.
    let mut turn = plain(&[26]);
    turn.params.reverse_tolerance = 1_000_000;
    assert!(turn.plans().is_empty());
    turn.params.reverse_tolerance = 999_999;
    assert_eq!(moves(&turn.plans()), [(1, 1, 2)]);
}

#[test]
fn a_difference_below_the_tolerated_part_of_the_share_moves_nothing() {
    // Shares of 1000. 1024 and 976 differ by 48, less than 50; 1025 and 975 by 50.
    let low = plain(&[1, 1_023]).holds(2, &[976]);
    assert!(low.plans().is_empty(), "the tolerated part is one of the share");
    let high = plain(&[1, 1_024]).holds(2, &[975]);
    assert_eq!(moves(&high.plans()), [(1, 1, 2)]);
}

#[test]
fn a_segment_without_rows_never_goes_to_where_it_is() {
    // Node 1 is full by its delegators only, and is still the lowest of all.
    let made = Made::new(Known::Score, &[1, 2], &[]).holds(1, &[0, 0]).holds(2, &[100]);
    let mut made = made.delegates(1, 0).delegates(2, 0);
    made.params.delegator_overload = 20_000_000;
    assert!(made.plans().segments.iter().all(|plan| plan.from != Some(plan.to)));
    made.settle(5);
}

#[test]
fn growing_rows_and_rows_on_the_way_count() {
    let mut made = Made::new(Known::Score, &[1, 2, 3], &[]).delegates(1, 1_000);
    made.params.delegator_overload = 0;
    made.input.segment_deltas.add(NodeId(2), C, 1_000);
    made.input.segment_deltas.add(NodeId(2), C, -10);
    let table = made.with_scales(|scales| scales.by_rows(C, &made.replica.rw));
    let loads: Vec<_> = table.standings().iter().map(|one| one.current / 1_000_000).collect();
    assert_eq!(loads, [1_100, 1_089, 0], "990 and 99 of node 2");
    made.input.channel_deltas.add(NodeId(2), C, 1);
    made.input.channels.clear();
    let made = made.watches(3, &[0]);
    let table = made.with_scales(|scales| scales.by_channels(C, &made.replica.rw));
    let loads: Vec<_> = table.standings().iter().map(|one| one.current / 1_000_000).collect();
    assert_eq!(loads, [0, 11, 10], "what is on the way counts in both parts");
}

#[test]
fn channels_go_where_their_log_is_written() {
    let mut made = Made::new(Known::Score, &[1, 2, 3], &[]).watches(1, &[0, 1, 2, 3]);
    made.params.channel_batch = 10;
    made.input.channels[0].wal = Some(NodeId(1));
    made.input.channels[3].wal = Some(NodeId(3));
    // Node 1 gives three of four; the one whose log it writes is the last it would give.
    assert_eq!(channel_moves(&made.plans()), [(3, 1, 3), (1, 1, 2)]);
    assert_eq!(made.plans().channels[0].what, channel(3));
}

#[test]
fn numbers_at_the_edge_do_not_overflow() {
    let mut made = Made::new(Known::Score, &[1, 2], &[]).holds(1, &[u64::MAX, u64::MAX, 1]);
    made.node(1).memory = Some(u64::MAX);
    made.node(2).memory = Some(u64::MAX);
    made.params.global_rows = u32::MAX;
    made.input.segment_deltas.add(NodeId(2), C, i64::MIN);
    made.input.channel_deltas.add(NodeId(2), C, i64::MAX);
    let mut made = made.delegates(1, u64::MAX).watches(1, &[0, 1]);
    made.params.delegator_overload = u32::MAX;
    let _ = made.plans();
    made.balancer = Known::RowCount;
    let _ = made.plans();
}
