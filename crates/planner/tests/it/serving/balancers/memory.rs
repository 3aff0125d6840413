//! The balancer by used memory, with worked numbers.

use std::collections::BTreeMap;

use planner::serving::balancers::Params;
use planner::serving::balancers::memory as by_memory;
use planner::serving::balancers::memory::{Load, Memory, NoMemory};
use planner::serving::balancers::plan::Shift;
use state::ids::{NodeId, SegmentId};

fn choose(from: &Load, to: &Memory) -> Result<Option<SegmentId>, NoMemory> {
    by_memory::choose(&Params::default(), from, to)
}

fn even_out(nodes: Vec<Load>, moves_max: usize) -> Vec<Shift> {
    by_memory::even_out(&Params::default(), nodes, moves_max)
}

fn memory(node: u64, total: u64, used: u64) -> Memory {
    Memory { node: NodeId(node), total, used }
}

fn load(node: u64, used: u64, segments: &[(u64, u64)]) -> Load {
    let segments = segments.iter().map(|(id, bytes)| (SegmentId(*id), *bytes));
    Load { memory: memory(node, 1_000, used), segments: segments.collect() }
}

#[test]
fn the_segment_that_evens_out_best_is_chosen() {
    // Shares 0.8 and 0.2; what is left apart: 450 bytes 0.3, 325 bytes 0.05, 500 bytes 0.4.
    let from = load(1, 800, &[(1, 450), (2, 325), (3, 500)]);
    let to = memory(2, 1_000, 200);
    assert_eq!(choose(&from, &to), Ok(Some(SegmentId(2))));
    let equal = load(1, 800, &[(9, 325), (4, 275)]);
    assert_eq!(choose(&equal, &to), Ok(Some(SegmentId(4))), "ties go to the smaller id");
    let nothing = load(1, 800, &[(1, 701)]);
    assert_eq!(choose(&nothing, &to), Err(NoMemory { bytes: 701 }));
    assert_eq!(choose(&load(1, 800, &[]), &to), Err(NoMemory { bytes: 0 }));
    // More bytes than the node says it uses: no number falls below zero.
    let odd = load(1, 300, &[(1, 600)]);
    assert_eq!(choose(&odd, &memory(2, 1_000, 0)), Ok(None));
}

#[test]
fn an_overloaded_node_gives_though_the_difference_is_small() {
    let nodes = [load(1, 950, &[(1, 50)]), load(2, 800, &[])];
    let shift = Shift { segment: SegmentId(1), from: NodeId(1), to: NodeId(2) };
    assert_eq!(even_out(nodes.to_vec(), 10), [shift]);
    let calm = [load(1, 900, &[(1, 50)]), load(2, 600, &[])];
    assert_eq!(even_out(calm.to_vec(), 10), []);
    let apart = [load(1, 890, &[(1, 50)]), load(2, 580, &[])];
    assert_eq!(even_out(apart.to_vec(), 10).len(), 1);
    assert_eq!(even_out(apart.to_vec(), 0), []);
}

#[test]
fn equal_shares_go_by_the_smaller_id_and_a_segment_moves_once() {
    let shift = |segment, from, to| Shift {
        segment: SegmentId(segment),
        from: NodeId(from),
        to: NodeId(to),
    };
    let twins = [load(1, 800, &[(1, 300)]), load(2, 800, &[(2, 300)])];
    let nodes = [twins.as_slice(), &[load(3, 100, &[]), load(4, 100, &[])]].concat();
    assert_eq!(even_out(nodes, 10), [shift(1, 1, 3), shift(2, 2, 4)]);
    // Node 1 gives to 2, which is the fullest then and gives the same on to 3.
    let large = Load { memory: memory(3, 10_000, 4_500), segments: BTreeMap::new() };
    let nodes = [load(1, 910, &[(1, 400)]), load(2, 400, &[]), large];
    assert_eq!(even_out(nodes.to_vec(), 1), [shift(1, 1, 2)]);
    assert_eq!(even_out(nodes.to_vec(), 10), [shift(1, 1, 3)]);
}

#[test]
fn the_bounds_of_memory_are_parameters() {
    let nodes = [load(1, 500, &[(1, 50)]), load(2, 300, &[])];
    assert_eq!(even_out(nodes.to_vec(), 10), []);
    let overloaded = Params { memory_overloaded: 499_999, ..Params::default() };
    let apart = Params { memory_difference: 199_999, ..Params::default() };
    for params in [&overloaded, &apart] {
        assert_eq!(by_memory::even_out(params, nodes.to_vec(), 10).len(), 1, "{params:?}");
    }
    assert_eq!(
        by_memory::choose(&overloaded, &load(1, 900, &[(1, 200)]), &memory(2, 1_000, 300)),
        { Err(NoMemory { bytes: 200 }) }
    );
}
