//! Holds back a change of a resource group that would leave one of its replicas without a node.
//! The API takes such a change: programs empty a group first and move its replicas afterwards.

use client::Operator;
use client::proto::{
    DescribeResourceGroupResponse as Described, NodeStatus, ResourceGroupConfig, Role,
};
use console::{Code, Failure};
use server::DEFAULT_GROUP;

/// Judges new settings. Only what they make worse counts, so that a group can be mended in steps.
pub(super) async fn by_update(
    operator: &Operator,
    described: &Described,
    config: &ResourceGroupConfig,
) -> Result<(), Failure> {
    let group = described.group.clone().unwrap_or_default();
    let present = group.config.unwrap_or_default();
    // Settings that contradict each other are for the coordinator to refuse.
    if (config.requests..present.limits).contains(&config.limits) {
        enough(described, config.limits, "this limit")?;
    }
    // The default group takes nodes whatever their labels.
    if config.node_labels == present.node_labels || group.name == DEFAULT_GROUP {
        return Ok(());
    }
    let nodes = operator.all_nodes(None).await?;
    let fitting = nodes.iter().filter(|node| {
        (node.role(), node.status(), node.frozen) == (Role::Query, NodeStatus::Up, false)
            && config.node_labels.iter().all(|(key, value)| node.labels.get(key) == Some(value))
    });
    match u32::try_from(fitting.count()) {
        Ok(left) if left < group.available_nodes => enough(described, left, "these labels"),
        _ => Ok(()),
    }
}

/// Judges giving away `count` nodes.
pub(super) fn by_transfer(described: &Described, count: u32) -> Result<(), Failure> {
    let Some(group) = described.group.as_ref().filter(|_| count > 0) else { return Ok(()) };
    // More than there are is for the coordinator to refuse.
    let Some(left) = group.available_nodes.checked_sub(count) else { return Ok(()) };
    // A transfer does not lower the limit of the default group, so that keeps its last node.
    let kept = u32::from(group.name == DEFAULT_GROUP);
    enough(described, left.max(kept), "this transfer")
}

/// Replicas of one collection never share a node.
fn enough(described: &Described, left: u32, change: &str) -> Result<(), Failure> {
    let most = described.loads.iter().max_by_key(|load| load.replicas);
    let Some(load) = most.filter(|load| load.replicas > left) else { return Ok(()) };
    let name = described.group.as_ref().map_or("", |group| &group.name);
    let (collection, needed) = (load.collection_id, load.replicas);
    let reason = format!(
        "{change} would leave resource group {name} with {left} of the {needed} nodes that the \
         replicas of collection {collection} need: move them with `quorate rg transfer-replica`, \
         release the collection, or add --force"
    );
    Err(Failure::new(Code::Conflict, reason))
}
