//! Reports by name, as JSON text.

use coordinator::view::View;
use proto::v1;
use serde_json::{Value, json};
use state::State;
use state::catalog::Segment;
use state::epoch::Timestamp;
use state::ids::{CollectionId, NodeId};
use state::items::counts::Needed;
use state::items::{Item, ItemKey, ShardKey};
use state::loads::{Load, Target};
use state::node::{Node, NodeStatus, Role};
use tonic::Status;

use crate::placement::distribution;
use crate::status::query::{self, METRIC_NOT_FOUND};
use crate::{ApiContext, status};

/// Rows of a report; further ones are only counted.
const ROWS_MAX: usize = 10_000;

/// A report that can be asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Report {
    /// The group, its query nodes, totals.
    SystemInfo,
    /// What is on its way.
    Tasks,
    /// What each node has.
    Distribution,
    /// What is to be served.
    Targets,
    /// Copies of loaded collections.
    Replicas,
    /// Groups with their nodes.
    ResourceGroups,
    /// Segments with where each is served.
    Segments,
    /// Channels with who leads them.
    Channels,
}

/// Names, and others that are taken for them.
const NAMES: [(&str, Report, &[&str]); 8] = [
    ("system_info", Report::SystemInfo, &[]),
    ("tasks", Report::Tasks, &["tasks_all"]),
    ("distribution", Report::Distribution, &["dist"]),
    ("targets", Report::Targets, &["qc_target"]),
    ("replicas", Report::Replicas, &["replica"]),
    ("resource_groups", Report::ResourceGroups, &["resource_group"]),
    ("segments", Report::Segments, &[]),
    ("channels", Report::Channels, &[]),
];

/// The report of this name.
///
/// # Errors
/// METRIC_NOT_FOUND with the names there are.
pub fn named(name: &str) -> Result<Report, Status> {
    let is =
        |(known, _, others): &&(&str, Report, &[&str])| *known == name || others.contains(&name);
    if let Some((_, report, _)) = NAMES.iter().find(is) {
        return Ok(*report);
    }
    let names: Vec<&str> = NAMES.iter().map(|(name, _, _)| *name).collect();
    let message = format!("there is no report {name:?}; there are {}", names.join(", "));
    Err(query::refuse(METRIC_NOT_FOUND, message))
}

/// Writes a report; `collection` 0: of all.
///
/// # Errors
/// COLLECTION_NOT_FOUND, INTERNAL.
pub fn write(
    api: &ApiContext,
    view: &View,
    report: Report,
    collection: u64,
) -> Result<String, Status> {
    let state = &view.state;
    let only = match collection {
        0 => None,
        id => Some(crate::collections::known(state, CollectionId(id))?),
    };
    let text = match report {
        Report::SystemInfo => system_info(api, view),
        Report::Tasks => tasks(state, api.core.time(view), only),
        Report::Distribution => {
            each(query_nodes(state), |node| Some(node_items(state, node, only)))
        }
        Report::Targets => each(loaded(state, only), |load| Some(targets(state, load))),
        Report::Replicas => {
            let replicas = state.replicas();
            let wanted = replicas.filter(|replica| only.is_none_or(|id| replica.collection == id));
            each(wanted, |replica| Some(replica_of(state, replica)))
        }
        Report::ResourceGroups => each(state.groups().into_iter(), |(name, config)| {
            let nodes: Vec<u64> = state.nodes_in(&name).into_iter().map(|node| node.0).collect();
            let wire = crate::convert::groups::group(state, &name, &config);
            Some(json!({
                "name": name.as_str(), "requests": config.requests, "limits": config.limits,
                "nodes": nodes, "missing": wire.missing, "redundant": wire.redundant,
                "replicas": wire.replicas,
            }))
        }),
        Report::Segments => each(loaded(state, only).flat_map(|load| segments(state, load)), Some),
        Report::Channels => each(loaded(state, only).flat_map(|load| channels(state, load)), Some),
    };
    serde_json::to_string(&text).map_err(|error| status::internal(error.to_string()))
}

/// The first rows, and how many there are.
fn each<T>(found: impl Iterator<Item = T>, row: impl Fn(T) -> Option<Value>) -> Value {
    let mut rows = Vec::new();
    let mut total = 0_u64;
    for one in found {
        total += 1;
        if rows.len() < ROWS_MAX {
            rows.extend(row(one));
        }
    }
    json!({ "total": total, "rows": rows })
}

fn query_nodes(state: &State) -> impl Iterator<Item = &Node> {
    let nodes = state.nodes().map(AsRef::as_ref);
    nodes.filter(|node: &&Node| {
        node.registration.role == Role::Query && node.status != NodeStatus::Down
    })
}

fn loaded(state: &State, only: Option<CollectionId>) -> impl Iterator<Item = &Load> {
    let loads = state.loads().map(AsRef::as_ref);
    loads.filter(move |load: &&Load| only.is_none_or(|id| load.collection == id))
}

fn node_summary(state: &State, node: &Node) -> Value {
    let wire = crate::convert::node(state, node);
    json!({
        "node_id": wire.node_id, "name": wire.name, "address": wire.address,
        "version": wire.version, "status": wire.status().as_str_name(),
        "resource_group": wire.resource_group, "segments": wire.segments,
        "channels": wire.query_channels, "loading": wire.loading,
        "used_bytes": wire.used_bytes, "overhead_bytes": wire.overhead_bytes,
        "memory_bytes": wire.memory_bytes, "cpus": wire.cpus,
    })
}

fn system_info(api: &ApiContext, view: &View) -> Value {
    let state = &view.state;
    let raft = api.core.raft.status();
    let nodes = each(query_nodes(state), |node| Some(node_summary(state, node)));
    json!({
        "member": raft.member, "leader": raft.leader.map(|leader| leader.member),
        "revision": state.revision().0, "level": state.level(),
        "collections": state.collection_count(), "loads": state.load_count(),
        "segments": state.segment_count(), "items": state.item_count(),
        "leaving": state.leaving_count(), "groups": state.group_count(),
        "query_nodes": nodes,
    })
}

fn item(wire: &v1::ItemState) -> Value {
    json!({
        "collection_id": wire.collection_id, "replica_id": wire.replica_id,
        "channel": wire.channel, "segment_id": wire.segment_id, "state": wire.state,
        "epoch": wire.epoch, "node_id": wire.node_id, "to_node_id": wire.to_node_id,
        "cause": wire.cause, "since_ms": wire.since_ms, "attempts": wire.attempts,
        "last_failure": wire.last_failure,
    })
}

fn tasks(state: &State, now: Timestamp, only: Option<CollectionId>) -> Value {
    let wanted = |collection| only.is_none_or(|id| collection == id);
    let (tasks, total) = distribution::tasks(state, now, ROWS_MAX, wanted);
    json!({ "total": total, "rows": tasks.iter().map(item).collect::<Vec<_>>() })
}

fn node_items(state: &State, node: &Node, only: Option<CollectionId>) -> Value {
    let of = |key: &&ItemKey| {
        let collection = state.told_shard(node.node, **key).map(|(collection, _)| collection);
        only.is_none_or(|id| collection == Some(id))
    };
    let items = state.node_items(node.node).into_iter().flat_map(|items| items.items.keys());
    let mut items = each(items.filter(of), |key: &ItemKey| {
        Some(item(&crate::convert::replicas::item(state, Some(node.node), *key)))
    });
    if let Value::Object(fields) = &mut items {
        fields.insert(String::from("node"), node_summary(state, node));
    }
    items
}

fn target(state: &State, load: &Load, target: &Target) -> Value {
    let segments = state.segments_of(load.collection);
    let mut all = segments.filter(|(_, segment)| target.has(segment)).map(|(id, _)| id.0);
    let segments: Vec<u64> = all.by_ref().take(ROWS_MAX).collect();
    let total = segments.len() + all.count();
    let collection = state.collection(load.collection);
    let channels = collection.into_iter().flat_map(|found| &found.channels);
    let channels: Vec<String> = channels
        .filter(|channel| target.has_channel(channel))
        .map(|channel| channel.name.to_string())
        .collect();
    let partitions: Vec<u64> = target.partitions.iter().map(|partition| partition.0).collect();
    json!({
        "version": target.version.0, "made_ms": state.time_of_day(target.made_at),
        "partitions": partitions, "channels": channels, "segments": segments,
        "segments_total": total,
    })
}

fn targets(state: &State, load: &Load) -> Value {
    json!({
        "collection_id": load.collection.0,
        "current": load.current.as_ref().map(|current| target(state, load, current)),
        "next": load.next.as_ref().map(|next| target(state, load, next)),
        "readable": state.is_readable(load),
    })
}

fn replica_of(state: &State, replica: &state::loads::replica::Replica) -> Value {
    let wire = crate::convert::replicas::replica(state, replica);
    let shards: Vec<Value> = wire
        .shards
        .iter()
        .map(|shard| {
            json!({
                "channel": shard.channel, "leader": shard.leader,
                "serviceable": shard.serviceable, "served": shard.served,
                "wanted": shard.wanted, "served_next": shard.served_next,
                "wanted_next": shard.wanted_next,
            })
        })
        .collect();
    json!({
        "replica_id": wire.replica_id, "collection_id": wire.collection_id,
        "resource_group": wire.resource_group, "phase": wire.phase, "rw_nodes": wire.rw_nodes,
        "ro_nodes": wire.ro_nodes, "streaming_nodes": wire.streaming_nodes, "shards": shards,
    })
}

/// Who serves an item, by replica.
fn serving(state: &State, load: &Load, item: Item) -> Vec<Value> {
    let one = |replica: &state::ids::ReplicaId| {
        let key = ItemKey { replica: *replica, item };
        let node: NodeId = state.item(key)?.place.serving()?;
        Some(json!({ "replica_id": replica.0, "node_id": node.0 }))
    };
    load.replicas.iter().filter_map(one).collect()
}

fn segments<'a>(state: &'a State, load: &'a Load) -> impl Iterator<Item = Value> + 'a {
    let needed = move |segment: &Segment| Needed::segment(load, segment);
    let segments = state.segments_of(load.collection);
    segments.filter(move |(_, segment)| needed(segment).any()).map(move |(id, segment)| {
        let needed = needed(segment);
        json!({
            "collection_id": load.collection.0, "segment_id": id.0,
            "partition_id": segment.partition.0, "rows": segment.rows, "bytes": segment.bytes,
            "current": needed.current, "next": needed.next,
            "serving": serving(state, load, Item::Segment(id)),
        })
    })
}

fn channels<'a>(state: &'a State, load: &'a Load) -> impl Iterator<Item = Value> + 'a {
    let channels = state.collection(load.collection).into_iter().flat_map(|c| &c.channels);
    (0_u16..).map(state::ids::Shard).zip(channels).map(move |(shard, channel)| {
        let leads = |replica: &state::ids::ReplicaId| {
            let shard = ShardKey { replica: *replica, shard };
            let node = state.shard_leader(shard)?;
            let view = state.shard_view(shard);
            Some(json!({
                "replica_id": replica.0, "node_id": node.0,
                "serviceable": state.is_serviceable(load.collection, shard),
                "view_changed": view.changed.0, "view_acked": view.acked.0,
            }))
        };
        let leaders: Vec<Value> = load.replicas.iter().filter_map(leads).collect();
        json!({
            "collection_id": load.collection.0, "channel": channel.name.as_str(),
            "leaders": leaders,
        })
    })
}
