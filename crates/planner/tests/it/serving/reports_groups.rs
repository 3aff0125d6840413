//! Field reports about resource groups and replicas.

use std::collections::BTreeMap;

use state::State;
use state::command::Command;
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, NodeId, NodeName};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, setting};

const ONE: CollectionId = CollectionId(1);

fn group(name: &str) -> GroupName {
    GroupName::new(name).unwrap()
}

fn exactly(number: u32) -> GroupConfig {
    GroupConfig { requests: number, limits: number, ..GroupConfig::default() }
}

fn members(state: &State, name: &str) -> Vec<NodeId> {
    state.nodes_in(&group(name)).into_iter().collect()
}

fn create(cluster: &mut Cluster, name: &str, config: GroupConfig) {
    cluster.query(QueryCommand::CreateGroup { name: group(name), config });
}

/// Membership is a table of the state: nobody reads what is not committed, and what was
/// refused is chosen again.
#[test]
fn a_member_leaves_with_its_session_or_not_at_all() {
    let mut cluster = Cluster::new();
    create(&mut cluster, "rg1", exactly(2));
    let nodes = cluster.nodes(&["q1", "q2"]);
    assert_eq!(members(&cluster.state, "rg1"), nodes);
    let before = cluster.state.revision();
    let stranger = Command::Revoke {
        node: state::node::NodeRef { node: nodes[0], epoch: state::epoch::NodeEpoch(999) },
    };
    for _ in 0..3 {
        assert!(matches!(cluster.apply(stranger.clone()), Outcome::Rejected(_)));
        assert_eq!(cluster.state.revision(), before);
    }
    cluster.lose(nodes[0]);
    assert_eq!(members(&cluster.state, "rg1"), [nodes[1]]);
}

/// Groups are the same after every leader and every snapshot.
#[test]
fn groups_are_what_they_were_after_a_restart() {
    let mut cluster = Cluster::new();
    create(&mut cluster, "rg0", exactly(1));
    create(&mut cluster, "rg1", exactly(1));
    cluster.nodes(&["q1", "q2", "q3", "q4"]);
    let describe = |state: &State| {
        let groups = state.groups();
        let of = groups.into_iter().map(|(name, config)| {
            let nodes = state.nodes_in(&name);
            (name, config, nodes)
        });
        of.collect::<Vec<_>>()
    };
    let before = describe(&cluster.state);
    assert_eq!(before.len(), 3);
    let mut restore = state::snapshot::Restore::new();
    let written: Result<(), state::snapshot::DigestMismatch> =
        state::snapshot::write(&cluster.state, &mut |kind, bytes| {
            restore.section(kind, bytes).unwrap();
            Ok(())
        });
    written.unwrap();
    cluster.state = restore.finish().unwrap();
    cluster.new_leader();
    cluster.rest();
    assert_eq!(describe(&cluster.state), before);
}

/// In whatever order nodes come and go, no replica keeps what another lacks.
#[test]
fn restarts_in_any_order_leave_each_replica_one_node() {
    let orders = [
        ["+q4", "-q1", "+q3", "-q2"],
        ["+q4", "+q3", "-q1", "-q2"],
        ["+q4", "-q1", "-q2", "+q3"],
        ["-q1", "+q4", "+q3", "-q2"],
        ["-q1", "+q4", "-q2", "+q3"],
        ["-q1", "-q2", "+q4", "+q3"],
    ];
    for order in orders {
        let mut cluster = Cluster::new();
        let mut named: BTreeMap<&str, NodeId> = BTreeMap::new();
        let nodes = cluster.nodes(&["q1", "q2"]);
        named.extend([("q1", nodes[0]), ("q2", nodes[1])]);
        cluster.collection(1, &["c"], 4);
        cluster.load(1, 2, &[]);
        cluster.rest();
        for event in order {
            let name = &event[1..];
            if event.starts_with('+') {
                named.insert(name, cluster.node(name, 64));
            } else {
                cluster.lose(named[name]);
            }
            cluster.rest();
        }
        let load = cluster.state.load(ONE).unwrap().clone();
        for replica in &load.replicas {
            let found = cluster.state.replica(*replica).unwrap();
            assert_eq!(cluster.state.usable_nodes(found).len(), 1, "{order:?}");
            assert!(cluster.state.serves_current(found), "{order:?}");
        }
    }
}

/// What contradicts itself is left as near as it can be, and rests.
#[test]
fn groups_that_ask_for_too_much_come_to_rest() {
    let mut cluster = Cluster::new();
    create(&mut cluster, "rg0", exactly(2));
    create(&mut cluster, "rg1", exactly(2));
    let none = [(GroupName::default_group(), exactly(0))].into();
    cluster.query(QueryCommand::UpdateGroups { configs: none });
    cluster.nodes(&["q1", "q2", "q3"]);
    let sizes = |cluster: &Cluster| {
        ["rg0", "rg1", state::ids::DEFAULT_GROUP].map(|name| members(&cluster.state, name).len())
    };
    assert_eq!(sizes(&cluster), [2, 1, 0]);
    let waiting = cluster.plan().report.waiting;
    assert!(waiting.iter().any(|line| std::format!("{line}").contains("rg1 is 1 nodes short")));
    assert!(cluster.plan().arrangement.is_none());
    cluster.nodes(&["q4", "q5"]);
    assert_eq!(sizes(&cluster), [2, 2, 1]);
    assert!(cluster.plan().arrangement.is_none());
}

/// A node in no group is emptied as well when it is frozen.
#[test]
fn a_frozen_node_in_no_group_is_emptied() {
    let mut cluster = Cluster::new();
    cluster.accept(setting("streaming", "true"));
    cluster.labelled("q9", 64, &[("streaming", "true")]);
    cluster.nodes(&["q1", "q2"]);
    cluster.collection(1, &["ch1"], 4);
    cluster.load(1, 1, &[]);
    cluster.rest();
    let first = cluster.leader(1, 0, 0).unwrap();
    assert_eq!(cluster.state.group_of(first), None);
    let other = cluster.labelled("q10", 64, &[("streaming", "true")]);
    cluster.rest();
    cluster.accept(Command::Freeze { name: NodeName::new("q9").unwrap() });
    cluster.rest();
    assert_eq!(cluster.leader(1, 0, 0), Some(other));
    assert!(cluster.state.node_items(first).is_none());
    let unknown = Command::Freeze { name: NodeName::new("q77").unwrap() };
    assert!(matches!(cluster.apply(unknown), Outcome::Rejected(_)));
}

/// Groups under other names keep their nodes, and nothing is loaded again.
#[test]
fn renamed_groups_keep_their_nodes() {
    let mut cluster = Cluster::new();
    for name in ["rgA", "rgB"] {
        create(&mut cluster, name, exactly(2));
    }
    for name in ["rgC", "rgD"] {
        create(&mut cluster, name, exactly(0));
    }
    cluster.nodes(&["q1", "q2", "q3", "q4"]);
    let (a, b) = (members(&cluster.state, "rgA"), members(&cluster.state, "rgB"));
    assert_eq!((a.len(), b.len()), (2, 2));
    cluster.collection(1, &["c"], 4);
    cluster.load(1, 2, &["rgA", "rgB"]);
    cluster.rest();
    let served = [cluster.served(1, 0), cluster.served(1, 1)];
    let configs = [("rgA", 0), ("rgB", 0), ("rgC", 2), ("rgD", 2)];
    let configs = configs.into_iter().map(|(name, number)| (group(name), exactly(number)));
    cluster.query(QueryCommand::UpdateGroups { configs: configs.collect() });
    for (from, to) in [("rgA", "rgC"), ("rgB", "rgD")] {
        cluster.query(QueryCommand::TransferReplicas {
            collection: ONE,
            from: group(from),
            to: group(to),
            count: 1,
        });
    }
    cluster.rest();
    assert_eq!((members(&cluster.state, "rgC"), members(&cluster.state, "rgD")), (a, b));
    assert_eq!([cluster.served(1, 0), cluster.served(1, 1)], served);
}

/// Whoever asks for more nodes than there are does not take the last one from what is served.
#[test]
fn a_new_group_leaves_a_node_to_what_is_loaded() {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2", "q3"]);
    cluster.collection(1, &["c"], 6);
    cluster.load(1, 1, &[]);
    cluster.rest();
    let wanted = GroupConfig { requests: 9, limits: 9, ..GroupConfig::default() };
    create(&mut cluster, "cold", wanted);
    cluster.rest();
    assert_eq!(members(&cluster.state, "cold").len(), 2);
    let kept = members(&cluster.state, GroupName::default_group().as_str());
    assert!(kept.len() == 1 && nodes.contains(&kept[0]), "{kept:?}");
    assert!(cluster.readable(1));
}

/// A group that serves and loses its last node gets one that serves nothing, whatever the others
/// request; and nodes can be taken back from a group that never got all it requested.
#[test]
fn a_group_that_serves_is_not_left_without_a_node_beside_idle_ones() {
    let mut cluster = Cluster::new();
    cluster.nodes(&["q1", "q2", "q3", "q4"]);
    cluster.collection(1, &["c"], 6);
    cluster.load(1, 1, &[]);
    cluster.rest();
    let wanted = GroupConfig { requests: 9, limits: 9, ..GroupConfig::default() };
    create(&mut cluster, "cold", wanted);
    cluster.rest();
    let default = GroupName::default_group();
    let last = members(&cluster.state, default.as_str());
    cluster.lose(last[0]);
    cluster.rest();
    assert!(cluster.readable(1));
    assert_eq!(members(&cluster.state, "cold").len(), 2);
    let (from, to) = (group("cold"), default.clone());
    cluster.query(QueryCommand::TransferNodes { from, to, count: 2 });
    cluster.rest();
    assert_eq!(members(&cluster.state, "cold"), []);
    assert_eq!(members(&cluster.state, default.as_str()).len(), 3);
}
