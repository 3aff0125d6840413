//! Scenarios that take the planner and the state together; those of one rule are with that rule.

use state::command::Command;
use state::ids::{CollectionId, GroupName, PartitionId};
use state::loads::{LoadRequest, LoadStatus};
use state::node::NodeStatus;
use state::overrides::switch::Checker;
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, setting, text};

const ONE: CollectionId = CollectionId(1);

/// A node that joins is in the default group after one plan, and is planned for at once.
#[test]
fn a_node_that_joins_is_in_the_default_group() {
    let mut cluster = Cluster::new();
    let node = cluster.node("q1", 64);
    assert_eq!(cluster.state.group_of(node), None);
    assert!(planner::has_query_work(&cluster.state));
    cluster.rest();
    assert_eq!(cluster.state.group_of(node), Some(&GroupName::default_group()));
}

/// A node that stops is in no group, is emptied, and stays known until its session ends.
#[test]
fn a_stopping_node_leaves_its_group_is_emptied_and_stays_known() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2"]);
    cluster.collection(1, &["c"], 4);
    cluster.load(1, 1, &[]);
    cluster.rest();
    let stopping = cluster.state.node_ref(nodes[0]).unwrap();
    cluster.accept(Command::SetStopping { node: stopping });
    assert_eq!(cluster.state.group_of(nodes[0]), None);
    let replica = cluster.state.load(ONE).unwrap().replicas[0];
    assert!(cluster.state.copies(replica, nodes[0]) > 0, "read-only: it serves until it is empty");
    cluster.rest();
    assert_eq!(cluster.state.copies(replica, nodes[0]), 0);
    assert_eq!(cluster.state.node(nodes[0]).unwrap().status, NodeStatus::Stopping);
}

/// What is loaded, half loaded and not loadable all comes back from a snapshot; one does
/// not cost the others.
#[test]
fn every_load_is_recovered_whatever_the_others_are() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1"]);
    for id in 1..=3 {
        cluster.collection(id, &[&std::format!("c{id}")], 2);
    }
    cluster.load(2, 1, &[]);
    cluster.rest();
    cluster.hang(nodes[0], 1);
    cluster.load(1, 1, &[]);
    cluster.rest();
    cluster.hanging.clear();
    cluster.load(3, 1, &[]);
    let mut restore = state::snapshot::Restore::new();
    let written: Result<(), state::snapshot::DigestMismatch> =
        state::snapshot::write(&cluster.state, &mut |kind, bytes| {
            restore.section(kind, bytes).unwrap();
            Ok(())
        });
    written.unwrap();
    cluster.state = restore.finish().unwrap();
    for _ in 0..3 {
        cluster.new_leader();
    }
    assert_eq!(cluster.state.load_count(), 3);
    cluster.rest();
    for id in 1..=3 {
        let load = cluster.state.load(CollectionId(id)).unwrap();
        assert_eq!(load.status, LoadStatus::Loaded, "{id}");
    }
}

/// Emptying goes on while evening out is turned off.
#[test]
fn a_drain_goes_on_while_balance_is_off() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2", "q3"]);
    cluster.collection(1, &["c"], 12);
    cluster.load(1, 1, &[]);
    cluster.rest();
    cluster.accept(setting("auto_balance", "false"));
    let reason = text("night shift");
    let off = QueryCommand::SetSwitch { checker: Checker::Balance, active: false, reason };
    cluster.query(off);
    let stopping = cluster.state.node_ref(nodes[0]).unwrap();
    cluster.accept(Command::SetStopping { node: stopping });
    cluster.rest();
    assert!(cluster.state.node_items(nodes[0]).is_none());
    cluster.new_leader();
    assert!(!cluster.state.is_active(Checker::Balance), "the pause outlives the leader");
}

/// Whichever balancer is chosen, a stopping node is emptied, and nothing of it comes back.
#[test]
fn a_stopping_node_is_emptied_whatever_the_balancer() {
    let settings = Cluster::new().state.settings();
    let balancer = settings.into_iter().find(|setting| setting.name == "balancer").unwrap();
    let names: Vec<&str> = balancer.allowed.trim_start_matches("one of ").split(", ").collect();
    assert!(names.len() >= 7, "{names:?}");
    for name in names {
        let mut cluster = Cluster::new();
        cluster.apply(setting("balancer", name));
        assert_eq!(cluster.state.balancer(), name);
        let nodes = cluster.nodes(&["q1", "q2", "q3"]);
        cluster.collection(1, &["c", "d"], 12);
        cluster.load(1, 1, &[]);
        cluster.rest();
        cluster.pass_ms(400_000);
        let stopping = cluster.state.node_ref(nodes[0]).unwrap();
        cluster.accept(Command::SetStopping { node: stopping });
        for _ in 0..10 {
            cluster.pass_ms(400_000);
            assert!(cluster.state.node_items(nodes[0]).is_none(), "{name}");
            assert!(cluster.readable(1), "{name}");
        }
    }
}

/// Two requests for partitions of one collection are both carried out.
#[test]
fn two_requests_for_partitions_are_both_carried_out() {
    let mut cluster = Cluster::new();
    cluster.nodes(&["q1"]);
    cluster.collection(1, &["c"], 1);
    cluster.partition(1, 2, &[(50, "c")]);
    cluster.partition(1, 3, &[(60, "c")]);
    for partition in [2, 3] {
        let partitions = Vec::from([PartitionId(partition)]);
        let request = LoadRequest { partitions, ..cluster.request(1, 1) };
        cluster.query(QueryCommand::Load(request));
    }
    cluster.rest();
    let load = cluster.state.load(ONE).unwrap();
    assert!(load.partitions.values().all(|status| *status == LoadStatus::Loaded));
    assert_eq!(load.partitions.len(), 2);
    assert_eq!(cluster.served(1, 0).len(), 3, "the channel and a segment of each");
}

/// A node that is gone has nothing the moment its session ends: nothing has to be cleaned up
/// before its work is placed again, and any number of nodes goes at once.
#[test]
fn nodes_that_go_together_are_replaced_together() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2", "q3"]);
    cluster.collection(1, &["c", "d"], 9);
    cluster.load(1, 1, &[]);
    cluster.rest();
    for node in &nodes[..2] {
        cluster.lose(*node);
        assert!(cluster.state.node_items(*node).is_none());
    }
    let plan = cluster.plan();
    assert!(!plan.decision.unwrap().moves.is_empty());
    cluster.rest();
    assert!(cluster.readable(1));
    assert_eq!(cluster.segments_on(nodes[2]), 9);
}

/// A decision that was applied and never told is told by the next leader, under the same epoch.
#[test]
fn what_was_decided_and_not_told_is_told_by_the_next_leader() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1"]);
    cluster.collection(1, &["c"], 2);
    cluster.load(1, 1, &[]);
    cluster.step();
    let told = cluster.state.node_items(nodes[0]).unwrap().items.clone();
    assert!(!told.is_empty());
    cluster.new_leader();
    assert_eq!(cluster.state.node_items(nodes[0]).unwrap().items, told);
    assert!(cluster.plan().decision.is_none(), "it is on its way");
    cluster.rest();
    assert!(cluster.readable(1));
}
