//! What the tests of rules write short: names, ids, lists.

use std::collections::BTreeMap;

use state::epoch::{NodeEpoch, Timestamp};
use state::ids::{Address, GroupName, Incarnation, NodeId, NodeName, Text};
use state::node::{Node, NodeStatus, Registration, Role};

/// A group; `default` is the one that always exists.
pub(super) fn group(name: &str) -> GroupName {
    if name == "default" { GroupName::default_group() } else { GroupName::new(name).unwrap() }
}

/// A query node without labels.
pub(super) fn session(node: u64) -> Node {
    let name = format!("q{node}");
    let registration = Registration {
        name: NodeName::new(&name).unwrap(),
        address: Address::new(&name).unwrap(),
        role: Role::Query,
        version: Text::default(),
        labels: BTreeMap::new(),
        incarnation: Incarnation::new(&name).unwrap(),
    };
    Node {
        node: NodeId(node),
        epoch: NodeEpoch(node),
        registration,
        status: NodeStatus::Up,
        registered_at: Timestamp(0),
        ttl_ms: 0,
        silent_ms: 0,
    }
}

pub(super) fn nodes(ids: impl IntoIterator<Item = u64>) -> Vec<NodeId> {
    ids.into_iter().map(NodeId).collect()
}

pub(super) fn ids(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

/// Short for a group in expectations.
pub(super) fn short(name: &GroupName) -> String {
    if name.is_default() { "default".into() } else { format!("{name}") }
}
