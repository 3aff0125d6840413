//! `ChannelLevelScore`: two channels with two nodes each, unless a test takes them away.

use planner::serving::balancers::Known;
use state::ids::{NodeId, Shard};

use super::super::worked::nodes;
use super::made::{Made, channel, channel_moves, moves};

/// Nodes 1 and 2 serve channel 0, nodes 3 and 4 serve channel 1.
fn made(ro: &[u64]) -> Made {
    let mut made = Made::new(Known::ChannelLevelScore, &[1, 2, 3, 4], ro);
    made.replica.channels.insert(Shard(0), nodes([1, 2]));
    made.replica.channels.insert(Shard(1), nodes([4, 3]));
    made
}

/// Segments of channel 1 on a node.
fn of_channel_1(made: Made, node: u64, rows: &[u64]) -> Made {
    let before = made.input.segments.len();
    let mut made = made.holds(node, rows);
    made.input.segments[before..].iter_mut().for_each(|held| held.channel = channel(1));
    made
}

#[test]
fn segments_even_out_among_the_nodes_of_their_channel() {
    let made = of_channel_1(made(&[]).holds(1, &[100; 2]), 3, &[100; 4]);
    assert_eq!(moves(&made.plans()), [(1, 1, 2), (3, 3, 4), (4, 3, 4)]);
    let mut plain = made.clone();
    plain.replica.channels.insert(Shard(0), Vec::new());
    let to: Vec<u64> = moves(&plain.plans()).iter().map(|(_, _, to)| *to).collect();
    assert_eq!(to, [2, 4], "one channel has no nodes: all nodes share everything");
}

#[test]
fn what_is_elsewhere_comes_to_the_nodes_of_its_channel() {
    let strays = of_channel_1(made(&[]).holds(3, &[100]).holds(1, &[50]), 1, &[100]);
    let mut strays = strays.watches(4, &[0]).watches(3, &[1]);
    // The channel first, then both segments, though every node has as much as its share.
    assert_eq!(channel_moves(&strays.plans()), [(0, 4, 1)]);
    assert_eq!(strays.plans().segments, []);
    let mut off = strays.clone();
    off.params.drain = false;
    assert!(off.plans().is_empty(), "nothing at all while something is elsewhere");
    off = strays.clone();
    off.params.even_out_channels = false;
    assert_eq!(channel_moves(&off.plans()), [(0, 4, 1)]);
    strays.settle(5);
    for held in &strays.input.segments {
        let own = &strays.replica.channels[&held.channel.shard];
        assert!(own.contains(&held.node), "{held:?}");
    }
}

#[test]
fn a_node_that_only_gives_gives_to_the_nodes_of_each_channel() {
    let leaving = of_channel_1(made(&[5]).holds(5, &[100; 3]), 5, &[100; 3]).watches(5, &[0, 1]);
    let mut leaving = leaving;
    assert_eq!(channel_moves(&leaving.plans()), [(0, 5, 1), (1, 5, 3)], "one for each channel");
    leaving.follow(&leaving.plans());
    let sent = [(1, 5, 1), (2, 5, 2), (3, 5, 1), (4, 5, 3), (5, 5, 4), (6, 5, 3)];
    assert_eq!(moves(&leaving.plans()), sent);
    assert!(leaving.with_scales(|scales| scales.even_out(&leaving.replica)).is_empty());
    // Another balancer may choose where that goes.
    leaving.params.drain_by = Some(Known::RoundRobin);
    let to: Vec<u64> = moves(&leaving.plans()).iter().map(|(_, _, to)| *to).collect();
    assert_eq!(to, [1, 2, 3, 4, 1]);
}

#[test]
fn a_list_that_is_older_than_the_nodes_does_no_harm() {
    let mut made = made(&[]).holds(1, &[100; 4]);
    made.replica.rw.remove(0);
    made.replica.ro.push(NodeId(1));
    made.node(1).normal = false;
    assert!(moves(&made.plans()).iter().all(|(_, from, to)| (*from, *to) == (1, 2)));
    made.settle(3);
    assert!(made.input.segments.iter().all(|held| held.node == NodeId(2)));
}

#[test]
fn streaming_nodes_serve_channels_for_all_nodes_alike() {
    let mut made = made(&[]).holds(1, &[100; 2]).watches(7, &[0, 1]);
    made.input.streaming = true;
    for node in [7, 8] {
        let streaming = planner::serving::balancers::Node::new(NodeId(node));
        made.input.nodes.push(planner::serving::balancers::Node { streaming: true, ..streaming });
        made.replica.streaming_rw.push(NodeId(node));
    }
    assert_eq!(channel_moves(&made.plans()), [(0, 7, 8)]);
    made.follow(&made.plans());
    assert_eq!(moves(&made.plans()), [(1, 1, 2)]);
}
