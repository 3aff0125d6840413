//! Scenarios of nodes, groups and replicas on the planner and the state together.

use std::collections::BTreeMap;

use state::command::Command;
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, NodeId};
use state::loads::LoadUpdate;
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, setting, text};

const ONE: CollectionId = CollectionId(1);

fn group(name: &str) -> GroupName {
    GroupName::new(name).unwrap()
}

fn config(requests: u32, limits: u32) -> GroupConfig {
    GroupConfig { requests, limits, ..GroupConfig::default() }
}

fn zone(of: &str, requests: u32, limits: u32) -> GroupConfig {
    let node_labels = BTreeMap::from([(text("zone"), text(of))]);
    GroupConfig { node_labels, ..config(requests, limits) }
}

fn create(cluster: &mut Cluster, name: &str, config: GroupConfig) {
    cluster.query(QueryCommand::CreateGroup { name: group(name), config });
}

fn update(cluster: &mut Cluster, name: &str, config: GroupConfig) {
    let configs = BTreeMap::from([(group(name), config)]);
    cluster.query(QueryCommand::UpdateGroups { configs });
}

fn members(cluster: &Cluster, name: &str) -> Vec<NodeId> {
    cluster.state.nodes_in(&group(name)).into_iter().collect()
}

/// The leader finds it stopping: it never was in a group of this reign, and is emptied.
#[test]
fn a_node_that_a_new_leader_finds_stopping_joins_no_group_and_is_emptied() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2"]);
    cluster.collection(1, &["c"], 4);
    cluster.load(1, 1, &[]);
    cluster.rest();
    let stopping = cluster.state.node_ref(nodes[0]).unwrap();
    cluster.accept(Command::SetStopping { node: stopping });
    cluster.new_leader();
    assert!(cluster.segments_on(nodes[0]) > 0);
    cluster.rest();
    assert_eq!(cluster.state.group_of(nodes[0]), None);
    assert!(cluster.state.node_items(nodes[0]).is_none());
    assert!(cluster.readable(1));
}

#[test]
fn a_streaming_node_is_in_no_group_and_gets_no_segment() {
    let mut cluster = Cluster::new();
    let streaming = cluster.labelled("s1", 64, &[("streaming", "true")]);
    let plain = cluster.nodes(&["q1"]);
    cluster.accept(setting("streaming", "true"));
    cluster.collection(1, &["c"], 4);
    cluster.load(1, 1, &[]);
    cluster.rest();
    assert_eq!(cluster.state.group_of(streaming), None);
    assert_eq!((cluster.segments_on(streaming), cluster.segments_on(plain[0])), (0, 4));
    assert_eq!(cluster.leader(1, 0, 0), Some(streaming));
}

/// A snapshot has who is in which group, whatever filters say.
#[test]
fn a_node_of_a_group_with_a_filter_comes_back_to_that_group_only() {
    let mut cluster = Cluster::new();
    create(&mut cluster, "rg1", zone("a", 1, 5));
    let node = cluster.labelled("q1", 64, &[("zone", "a")]);
    cluster.rest();
    assert_eq!(members(&cluster, "rg1"), [node]);
    cluster.new_leader();
    cluster.rest();
    assert_eq!(members(&cluster, "rg1"), [node]);
    cluster.lose(node);
    let again = cluster.labelled("q1", 64, &[("zone", "a")]);
    cluster.rest();
    assert_eq!(members(&cluster, "rg1"), [again]);
    let groups = cluster.state.groups();
    let places: usize = groups.iter().map(|(name, _)| cluster.state.nodes_in(name).len()).sum();
    assert_eq!(places, 1, "it is nowhere else");
}

/// Who does not pass the filter any more leaves, even a group that is short.
#[test]
fn a_node_that_the_filter_does_not_pass_any_more_leaves() {
    for requests in [1, 2] {
        let mut cluster = Cluster::new();
        create(&mut cluster, "rg1", config(2, 2));
        let first = cluster.labelled("q1", 64, &[("zone", "a")]);
        let other = cluster.labelled("q2", 64, &[("zone", "b")]);
        cluster.rest();
        assert_eq!(members(&cluster, "rg1"), [first, other]);
        update(&mut cluster, "rg1", zone("a", requests, 2));
        cluster.rest();
        assert_eq!(members(&cluster, "rg1"), [first], "requests {requests}");
        assert_eq!(cluster.state.group_of(other), Some(&GroupName::default_group()));
    }
    let mut cluster = Cluster::new();
    create(&mut cluster, "rg1", config(2, 2));
    create(&mut cluster, "rg2", zone("b", 0, 1));
    let nodes = [cluster.labelled("q1", 64, &[("zone", "a")])];
    let other = cluster.labelled("q2", 64, &[("zone", "b")]);
    cluster.rest();
    assert_eq!(members(&cluster, "rg1"), [nodes[0], other]);
    update(&mut cluster, "rg1", zone("a", 1, 2));
    cluster.rest();
    assert_eq!(members(&cluster, "rg2"), [other], "a group that accepts it comes first");
}

#[test]
fn a_transfer_moves_a_node_at_the_next_recovery() {
    let mut cluster = Cluster::new();
    create(&mut cluster, "rg1", config(2, 2));
    let nodes = cluster.nodes(&["q1", "q2"]);
    let (from, to, count) = (group("rg1"), GroupName::default_group(), 1);
    cluster.query(QueryCommand::TransferNodes { from, to, count });
    assert_eq!(members(&cluster, "rg1"), nodes, "only what is asked for changed");
    cluster.rest();
    // The default group asks for one and takes the first it may have.
    assert_eq!(members(&cluster, "rg1"), [nodes[1]]);
    assert_eq!(cluster.state.group_of(nodes[0]), Some(&GroupName::default_group()));
}

/// A node changes its replica in two steps: it is emptied of the one before the other gets it.
#[test]
fn a_new_replica_gets_a_node_once_the_old_one_has_nothing_there() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2"]);
    cluster.collection(1, &["c"], 6);
    cluster.load(1, 1, &[]);
    cluster.rest();
    let (collections, replica_number) = ([ONE].into(), 2);
    let groups = Vec::new();
    cluster.query(QueryCommand::UpdateLoad(LoadUpdate { collections, replica_number, groups }));
    let replicas = cluster.state.load(ONE).unwrap().replicas.clone();
    let usable = |cluster: &Cluster, at: usize| {
        cluster.state.usable_nodes(cluster.state.replica(replicas[at]).unwrap())
    };
    let mut waited = 0;
    loop {
        let before = cluster.state.revision();
        cluster.step();
        if cluster.state.copies(replicas[0], nodes[1]) > 0 {
            assert!(usable(&cluster, 1).is_empty());
            waited += 1;
        }
        cluster.answer();
        assert!(cluster.readable(1));
        if cluster.state.revision() == before {
            break;
        }
    }
    assert!(waited > 0);
    assert_eq!((usable(&cluster, 0), usable(&cluster, 1)), ([nodes[0]].into(), [nodes[1]].into()));
    assert_eq!(cluster.state.progress(ONE), Some(100));
}

/// What is chosen depends on the state only.
#[test]
fn equal_states_have_equal_plans() {
    let run = || {
        let mut cluster = Cluster::new();
        create(&mut cluster, "rg1", config(2, 3));
        for name in ["q1", "q2", "q3", "q4", "q5"] {
            cluster.node(name, 64);
        }
        let mut plans = [cluster.plan()].to_vec();
        cluster.rest();
        cluster.collection(1, &["a", "b"], 9);
        cluster.load(1, 2, &[]);
        for _ in 0..30 {
            plans.push(cluster.plan());
            cluster.step();
            cluster.answer();
        }
        plans
    };
    assert_eq!(run(), run());
}

/// The nodes that each replica of collection 1 may use.
fn usable(cluster: &Cluster) -> Vec<Vec<NodeId>> {
    let replicas = &cluster.state.load(ONE).unwrap().replicas;
    let found = replicas.iter().map(|replica| cluster.state.replica(*replica).unwrap());
    found.map(|replica| cluster.state.usable_nodes(replica)).collect()
}

#[test]
fn replicas_share_their_group_as_the_numbers_say() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2", "q3"]);
    cluster.collection(1, &["c"], 6);
    cluster.load(1, 2, &[]);
    cluster.rest();
    // Both were empty: the larger id gets one more.
    assert_eq!(usable(&cluster), [[nodes[0]].to_vec(), [nodes[1], nodes[2]].to_vec()]);
    let more = ["q4", "q5"].map(|name| cluster.node(name, 64));
    cluster.rest();
    // The fuller one is to have three of five.
    let counts: Vec<usize> = usable(&cluster).iter().map(Vec::len).collect();
    assert_eq!(counts, [2, 3]);
    let (first, second) = (&usable(&cluster)[0], &usable(&cluster)[1]);
    assert!(
        first.contains(&nodes[0]) && second.starts_with(&nodes[1..]),
        "who has a node keeps it"
    );
    assert!(more.iter().all(|node| first.contains(node) != second.contains(node)));
}

#[test]
fn a_node_that_still_has_copies_comes_back_to_its_replica() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2", "q3", "q4"]);
    cluster.collection(1, &["c"], 6);
    cluster.load(1, 2, &[]);
    cluster.rest();
    let before = usable(&cluster);
    let (at, other) = if before[0].contains(&nodes[3]) { (0, 1) } else { (1, 0) };
    let left = *before[at].iter().find(|node| **node != nodes[3]).unwrap();
    (1..=6).for_each(|segment| cluster.hang(left, segment));
    let name = state::ids::NodeName::new("q4").unwrap();
    cluster.accept(Command::Freeze { name: name.clone() });
    cluster.rest();
    assert_eq!(usable(&cluster)[at], [left]);
    let replica = cluster.state.load(ONE).unwrap().replicas[at];
    assert!(cluster.state.copies(replica, nodes[3]) > 0, "read-only");
    cluster.accept(Command::Thaw { name });
    cluster.rest();
    assert_eq!((&usable(&cluster)[at], &usable(&cluster)[other]), (&before[at], &before[other]));
}

/// A node that a replica of another group still empties is no capacity for this one.
#[test]
fn a_node_that_a_replica_of_another_group_still_uses_is_left_alone() {
    let mut cluster = Cluster::new();
    create(&mut cluster, "rg_b", config(1, 1));
    let nodes = cluster.nodes(&["q1", "q2", "q3"]);
    let moved = members(&cluster, "rg_b")[0];
    cluster.collection(1, &["c"], 4);
    cluster.load(1, 2, &["__default_resource_group", "rg_b"]);
    cluster.rest();
    let replicas = cluster.state.load(ONE).unwrap().replicas.clone();
    assert!(cluster.state.copies(replicas[1], moved) > 0);
    // Its group gives it up; nobody is there that could take what it has.
    update(&mut cluster, "rg_b", config(0, 0));
    cluster.rest();
    assert_eq!(cluster.state.group_of(moved), Some(&GroupName::default_group()));
    assert!(cluster.state.copies(replicas[1], moved) > 0);
    assert_eq!(cluster.state.copies(replicas[0], moved), 0, "no copy of the other replica");
    assert!(cluster.readable(1) && nodes.len() == 3);
}
