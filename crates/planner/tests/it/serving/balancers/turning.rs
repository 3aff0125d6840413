//! Where a move turns the difference of two nodes round, and where a difference is tolerated: both
//! sides of each boundary, with the parameters as they are by default.

use planner::serving::balancers::Known;

use super::made::{Made, channel_moves, moves};

/// Node 1 has `all` rows and node 2 none; only a segment of `rows` may move.
fn one_may_move(all: u64, rows: u64) -> Made {
    let mut made = Made::new(Known::Score, &[1, 2], &[]).holds(1, &[rows, all - rows]);
    made.input.segments[1].movable = false;
    made.params.global_rows = 0;
    made
}

#[test]
fn a_difference_that_turns_round_has_to_shrink_by_the_factor() {
    // 1300 and 0 become 150 and 1150: 1000 times 1.3 is not less than 1300. Any lower factor takes
    // the move.
    assert_eq!(moves(&one_may_move(1_300_000, 1_150_000).plans()), []);
    // Two rows less are left apart: 1.3 is just enough, and 1.300003 is not.
    assert_eq!(moves(&one_may_move(1_300_000, 1_149_999).plans()), [(1, 1, 2)]);
    // The same move without a turn is taken, however little it brings.
    assert_eq!(moves(&one_may_move(1_300_000, 40_000).plans()), [(1, 1, 2)]);
    // From 1.0 to 1.3 nothing may turn: 26 and 0 into 3 and 23, 2 and 24, 1 and 25, 0 and 26.
    for rows in 23..=26 {
        assert_eq!(moves(&one_may_move(26, rows).plans()), [], "{rows}");
    }
}

#[test]
fn by_hand_and_from_a_node_that_only_gives_it_may_turn() {
    let mut made = one_may_move(1_300_000, 1_300_000);
    assert_eq!(moves(&made.plans()), []);
    made.replica.rw.remove(0);
    made.replica.ro.push(state::ids::NodeId(1));
    assert_eq!(moves(&made.plans()), [(1, 1, 2)]);
}

#[test]
fn a_channel_turns_the_difference_round_by_the_same_factor() {
    // A channel of the collection counts 10, others 1. Node 1 has one of each kind more: 11 become
    // 1 and 10; 9 times 1.3 is not less than 11. With two more: 12 and 0 become 2 and 10.
    for (others, expected) in [(1, [].as_slice()), (2, [(0, 1, 2)].as_slice())] {
        let mut made = Made::new(Known::Score, &[1, 2], &[]).watches(1, &[0, 1, 2]);
        made.input.channels.truncate(1 + others);
        for other in made.input.channels.iter_mut().skip(1) {
            other.channel.collection = state::ids::CollectionId(2);
        }
        assert_eq!(channel_moves(&made.plans()), expected, "{others}");
    }
}

/// How many segments of 10,000 rows move in 1,000 rounds.
fn moved(rows: [u64; 2]) -> usize {
    let segments = |rows: u64| -> Vec<u64> { (0..rows / 10_000).map(|_| 10_000).collect() };
    let made = Made::new(Known::Score, &[1, 2], &[]).holds(1, &segments(rows[0]));
    let mut made = made.holds(2, &segments(rows[1]));
    let mut moved = 0;
    for _ in 0..1_000 {
        let plans = made.plans();
        moved += plans.segments.len();
        made.follow(&plans);
    }
    moved
}

#[test]
fn a_target_below_its_share_is_tolerated_too() {
    assert_eq!(moved([1_000_000, 970_000]), 0, "3 in a hundred");
    assert_eq!(moved([1_000_000, 900_000]), 3, "until it is less than 5 in a hundred");
}
