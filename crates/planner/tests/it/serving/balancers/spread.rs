//! Properties of evening out: it ends, and it takes only from nodes above their share.

use planner::serving::balancers::Known;
use proptest::prelude::*;

use super::made::Made;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::scale::cases(256)))]

    #[test]
    fn evening_out_ends(
        held in prop::collection::vec(prop::collection::vec(0_u64..300, 0..12), 2..6),
        delegators in prop::collection::vec(1_u64..6, 0..4),
        memory in prop::option::of(prop::collection::vec(1_u64..9, 6)),
        watched in prop::collection::vec(1_u64..3, 0..6),
    ) {
        for balancer in [Known::Score, Known::RowCount] {
            let ids: Vec<u64> = (1..=u64::try_from(held.len()).unwrap()).collect();
            let mut made = Made::new(balancer, &ids, &[]);
            for (node, rows) in ids.iter().zip(&held) {
                made = made.holds(*node, rows);
            }
            for node in delegators.iter().filter(|node| ids.contains(node)) {
                made = made.delegates(*node, 50);
            }
            for (shard, node) in (0..).zip(watched.iter().filter(|node| ids.contains(node))) {
                made = made.watches(*node, &[shard]);
            }
            for (node, bytes) in ids.iter().zip(memory.iter().flatten()) {
                made.node(*node).memory = Some(*bytes << 30);
            }
            for _ in 0..200 {
                let plans = made.plans();
                prop_assert!(plans.channels.is_empty() || plans.segments.is_empty());
                prop_assert!(plans.segments.len() <= made.params.segment_batch);
                let rw = &made.replica.rw;
                let table = made.with_scales(|scales| scales.by_rows(super::made::C, rw));
                for plan in &plans.segments {
                    prop_assert!(plan.from != Some(plan.to));
                    let stands = table.standings();
                    let from = stands.iter().find(|one| Some(one.node) == plan.from).unwrap();
                    let above = from.current > from.share || balancer == Known::RowCount;
                    prop_assert!(above, "{from:?} gives");
                }
                made.follow(&plans);
            }
            prop_assert!(made.plans().is_empty(), "still planned: {:?}", made.plans());
        }
    }
}
