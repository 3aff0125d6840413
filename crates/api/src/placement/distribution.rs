//! What query nodes have, and what is on its way.

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::v1;
use state::State;
use state::epoch::Timestamp;
use state::ids::{CollectionId, NodeId, SegmentId, Shard};
use state::items::counts::ShardCounts;
use state::items::{Item, ItemKey};
use state::node::{Node, NodeStatus, Role};
use tonic::Status;

use crate::convert::{self, replicas};
use crate::status;
use crate::status::query::{self, CHANNEL_LACK, NODE_NOT_FOUND, SEGMENT_LACK};

/// Tasks in one answer, and when the caller names no number.
const TASKS_MAX: usize = 10_000;
const TASKS_DEFAULT: usize = 1_000;
/// An item that is served although its last load failed is shown for this long after that, so that
/// clients that waited for it learn how it ended.
const FAILURE_SHOWN_MS: u64 = 600_000;

/// The live node of this id.
///
/// # Errors
/// NODE_NOT_FOUND.
pub fn live(state: &State, node: u64) -> Result<&Arc<Node>, Status> {
    let found = state.live_id(NodeId(node)).filter(|node| node.registration.role == Role::Query);
    found.ok_or_else(|| query::refuse(NODE_NOT_FOUND, format!("query node {node} is unknown")))
}

/// The node that is meant, by id or name.
///
/// # Errors
/// NODE_NOT_FOUND, INVALID_ARGUMENT.
pub fn find(state: &State, meant: Option<&v1::NodeRef>) -> Result<NodeId, Status> {
    let meant = meant.cloned().unwrap_or_default();
    if meant.node_id != 0 {
        return live(state, meant.node_id).map(|node| node.node);
    }
    let name = convert::node_name("node.name", &meant.name)?;
    let found = state.node_by_name(&name).filter(|node| node.status != NodeStatus::Down);
    let why = match found {
        Some(node) if node.registration.role == Role::Query => return Ok(node.node),
        Some(_) => format!("{name} is not a query node; `quorate node describe` shows what it has"),
        None => format!("no query node {name} is up{}", crate::nodes::did_you_mean(state, &name)),
    };
    Err(query::refuse(NODE_NOT_FOUND, why))
}

/// What a node serves, loads, or has not released; a `limit` of 0 is none.
pub fn of_node(
    state: &State,
    node: NodeId,
    offset: u32,
    limit: u32,
) -> v1::GetDistributionResponse {
    let items = state.node_items(node);
    let keys = items.into_iter().flat_map(|items| items.items.keys());
    let [offset, limit] = [offset, limit].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
    let keys = keys.skip(offset).take(if limit == 0 { usize::MAX } else { limit });
    v1::GetDistributionResponse {
        header: None,
        node_id: node.0,
        items: keys.map(|key| replicas::item(state, Some(node), *key)).collect(),
        memory_bytes: state.capacity(node).map_or(0, |capacity| capacity.bytes),
        used_bytes: items.map_or(0, |items| items.bytes),
        resource_group: state.group_of(node).map(ToString::to_string).unwrap_or_default(),
        overhead_bytes: state.overhead_bytes(node),
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Served {
    Channel(CollectionId, Shard),
    Segment(CollectionId, SegmentId),
}

/// What a node serves of any target.
fn served(state: &State, node: NodeId) -> BTreeSet<Served> {
    let keys = state.node_items(node).into_iter().flat_map(|items| items.items.keys());
    let serves = |key: &&ItemKey| {
        let item = state.item(**key);
        item.is_some_and(|item| item.place.serving() == Some(node)) && state.needed(**key).any()
    };
    let wire = |key: &ItemKey| {
        let (collection, shard) = state.shard_of(*key)?;
        Some(match key.item {
            Item::Channel(_) => Served::Channel(collection, shard),
            Item::Segment(segment) => Served::Segment(collection, segment),
        })
    };
    keys.filter(serves).filter_map(wire).collect()
}

/// Whether the target serves everything of some target that the source serves.
///
/// # Errors
/// NODE_NOT_FOUND, CHANNEL_LACK, SEGMENT_LACK.
pub fn check(state: &State, source: u64, target: u64) -> Result<(), Status> {
    let (source, target) = (live(state, source)?.node, live(state, target)?.node);
    let has = served(state, target);
    let lacks: Vec<Served> =
        served(state, source).into_iter().filter(|item| !has.contains(item)).collect();
    let count = lacks.len();
    match lacks.first() {
        None => Ok(()),
        Some(Served::Channel(collection, shard)) => {
            let channel = state.collection(*collection).and_then(|c| c.channel_of(*shard));
            let channel = channel.map(ToString::to_string).unwrap_or_default();
            let message =
                format!("{target} lacks {count} items that {source} has, first channel {channel}");
            Err(query::refuse(CHANNEL_LACK, message))
        }
        Some(Served::Segment(collection, segment)) => {
            let message = format!(
                "{target} lacks {count} items that {source} has, first {segment} of {collection}"
            );
            Err(query::refuse(SEGMENT_LACK, message))
        }
    }
}

/// How many tasks a request asks for.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn tasks_limit(limit: u32) -> Result<usize, Status> {
    match usize::try_from(limit) {
        Ok(0) => Ok(TASKS_DEFAULT),
        Ok(limit) if limit <= TASKS_MAX => Ok(limit),
        _ => Err(status::bad_field("limit", limit, &format!("at most {TASKS_MAX} are allowed"))),
    }
}

/// What is being loaded or moved; what could not be, whether it is served elsewhere or not; and
/// what is being released, in this order; how many there are of it.
pub fn tasks(
    state: &State,
    now: Timestamp,
    limit: usize,
    wanted: impl Fn(CollectionId) -> bool,
) -> (Vec<v1::ItemState>, u64) {
    let mut tasks = Vec::new();
    let mut total = 0_u64;
    let mut put = |on: Option<NodeId>, key: ItemKey| {
        let collection = state.told_shard(on.unwrap_or(NodeId(0)), key);
        if collection.is_some_and(|(collection, _)| wanted(collection)) {
            total += 1;
            if tasks.len() < limit {
                tasks.push(replicas::item(state, on, key));
            }
        }
    };
    state.pending_items().for_each(|(_, key)| put(None, key));
    let failed = state.troubles().filter(|(key, trouble)| match state.item(**key) {
        None => true,
        Some(item) if item.place.loading().is_some() => false,
        Some(_) => now < trouble.at.plus_ms(FAILURE_SHOWN_MS),
    });
    failed.for_each(|(key, _)| put(None, *key));
    if state.leaving_count() > 0 {
        for node in state.nodes().filter(|node| node.registration.role == Role::Query) {
            let had = state.node_items(node.node).into_iter().flat_map(|had| had.items.keys());
            let leaves = had.filter(|key| state.leaving(node.node, **key).is_some());
            leaves.for_each(|key| put(Some(node.node), *key));
        }
    }
    (tasks, total)
}

/// How many items wait for a node, without those that are tasks because they have failed.
pub fn unplaced(state: &State) -> u64 {
    let sum = |counts: &[ShardCounts]| counts.iter().map(|it| u64::from(it.any)).sum::<u64>();
    let lacking = state.lacking().filter_map(|id| state.replica(id)).map(|replica| {
        let placed = state.replica_counts(replica.replica).map_or(0, |it| sum(&it.placed));
        sum(state.wanted(replica.collection)).saturating_sub(placed)
    });
    let failed = state.troubles().filter(|(key, _)| state.item(**key).is_none()).count();
    lacking.sum::<u64>().saturating_sub(u64::try_from(failed).unwrap_or(u64::MAX))
}
