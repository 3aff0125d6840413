//! Who leads the shards of a collection, for readers, and what a leader has to know. No answer
//! names a node that cannot serve, unless it was asked for and is marked.

use std::collections::BTreeSet;

use proto::v1;
use state::State;
use state::catalog::SegmentLevel;
use state::ids::{ChannelName, CollectionId, NodeId, ReplicaId, Shard};
use state::items::{ItemKey, ShardKey};
use state::loads::replica::{Replica, ReplicaPhase};
use state::loads::{Load, LoadStatus, Target};
use state::settings::Setting;
use tonic::Status;

use crate::status::query::{
    self, CHANNEL_NOT_AVAILABLE, CHANNEL_NOT_FOUND, COLLECTION_NOT_FULLY_LOADED,
    COLLECTION_NOT_LOADED, COLLECTION_ON_RECOVERING, REPLICA_NOT_FOUND,
};

/// Where a segment that nobody serves is routed. A worker that knows nothing of holes can look the
/// node up and parse its address, but a search that goes there fails.
const NOBODY: NodeId = NodeId(0);
const NOWHERE: &str = "0.0.0.0:0";

/// The load of a collection that readers may read.
fn readable(state: &State, collection: CollectionId) -> Result<&Load, Status> {
    let Some(load) = state.load(collection) else {
        let failed = state.failed_load(collection).map_or_else(String::new, |failed| {
            format!("; its load failed at {}: {}", failed.at, failed.reason)
        });
        let message = format!("{collection} is not loaded{failed}");
        return Err(query::refuse(COLLECTION_NOT_LOADED, message));
    };
    if load.status == LoadStatus::Loading {
        let percent = state.progress(collection).unwrap_or_default();
        let message = format!("{collection} is being loaded, {percent} %");
        return Err(query::refuse(COLLECTION_NOT_FULLY_LOADED, message));
    }
    Ok(load)
}

/// The answer to a router, without its header.
///
/// # Errors
/// As [`of_collection`].
pub(super) fn response(
    state: &State,
    collection: CollectionId,
    with_unserviceable: bool,
) -> Result<v1::GetShardLeadersResponse, Status> {
    let (target_version, shards) = of_collection(state, collection, with_unserviceable)?;
    Ok(v1::GetShardLeadersResponse {
        header: None,
        collection_id: collection.0,
        shards,
        target_version,
        stale_read_ms: state.number(Setting::StaleReadMs),
        report_use_ms: super::demand::report_use_ms(state, collection),
    })
}

/// The leaders of each shard of the current target, by channel and replica.
///
/// # Errors
/// COLLECTION_NOT_LOADED, COLLECTION_NOT_FULLY_LOADED, COLLECTION_ON_RECOVERING,
/// CHANNEL_NOT_AVAILABLE.
pub fn of_collection(
    state: &State,
    collection: CollectionId,
    with_unserviceable: bool,
) -> Result<(u64, Vec<v1::ShardLeaders>), Status> {
    let load = readable(state, collection)?;
    let Some((current, found)) = load.current.as_ref().zip(state.collection(collection)) else {
        let message = format!("{collection} has no current target");
        return Err(query::refuse(COLLECTION_ON_RECOVERING, message));
    };
    let mut shards = Vec::with_capacity(found.channels.len());
    let channels = (0_u16..).map(Shard).zip(&found.channels);
    for (shard, channel) in channels.filter(|(_, channel)| current.has_channel(channel)) {
        let leader = |replica: &ReplicaId| {
            let replica = state.replica(*replica)?;
            leader(state, replica, shard, with_unserviceable)
        };
        let leaders: Vec<v1::ShardLeader> = load.replicas.iter().filter_map(leader).collect();
        if leaders.is_empty() && !with_unserviceable {
            let message =
                format!("no replica of {collection} can serve channel {} now", channel.name);
            return Err(query::refuse(CHANNEL_NOT_AVAILABLE, message));
        }
        shards.push(v1::ShardLeaders { channel: channel.name.to_string(), leaders });
    }
    Ok((current.version.0, shards))
}

fn leader(
    state: &State,
    replica: &Replica,
    shard: Shard,
    with_unserviceable: bool,
) -> Option<v1::ShardLeader> {
    let key = ShardKey { replica: replica.replica, shard };
    let joined = replica.phase != ReplicaPhase::Joining;
    let serviceable = joined && state.is_serviceable(replica.collection, key);
    let node = state.live_id(state.shard_leader(key)?)?;
    (serviceable || with_unserviceable).then(|| v1::ShardLeader {
        replica_id: replica.replica.0,
        node_id: node.node.0,
        address: node.registration.address.to_string(),
        serviceable,
    })
}

/// What the leader of a shard has to know: all of it is true at the revision of this state.
///
/// # Errors
/// REPLICA_NOT_FOUND, CHANNEL_NOT_FOUND.
pub fn view(
    state: &State,
    replica: ReplicaId,
    channel: &ChannelName,
) -> Result<v1::GetShardViewResponse, Status> {
    let Some(found) = state.replica(replica) else {
        return Err(query::refuse(REPLICA_NOT_FOUND, format!("replica {replica} is unknown")));
    };
    let collection = found.collection;
    let shard = state.shard_named(channel).filter(|(owner, _)| *owner == collection);
    let Some((_, shard)) = shard else {
        let message = format!("{collection} of replica {replica} has no channel {channel}");
        return Err(query::refuse(CHANNEL_NOT_FOUND, message));
    };
    let target = searched(state, collection, shard);
    let routes = routes(state, replica, (collection, shard), target);
    let growing = state.growing_of(collection).filter(|(_, growing)| {
        growing.shard == shard && target.is_some_and(|target| target.has_growing(growing))
    });
    let position = target.and_then(|target| state.position((collection, shard), target));
    let layout = target.map(|target| state.layout(collection, target)).unwrap_or_default();
    Ok(v1::GetShardViewResponse {
        header: None,
        collection_id: collection.0,
        revision: state.revision().0,
        target_version: target.map_or(0, |target| target.version.0),
        growing: growing.map(|(segment, _)| segment.0).collect(),
        nodes: nodes(state, &routes),
        missing: routes.iter().map(|route| u64::from(route.node_id == NOBODY.0)).sum(),
        position: position.unwrap_or_default().to_vec().into(),
        layout_version: layout.version.0,
        layout_shards: layout.shards.try_into().unwrap_or(u32::MAX),
        routes,
    })
}

/// The target that searches in this shard see.
fn searched(state: &State, collection: CollectionId, shard: Shard) -> Option<&Target> {
    let channel = state.collection(collection)?.channels.get(shard.index())?;
    state.load(collection)?.searched(channel)
}

/// Where the segments of a shard are served, by segment.
fn routes(
    state: &State,
    replica: ReplicaId,
    (collection, shard): (CollectionId, Shard),
    target: Option<&Target>,
) -> Vec<v1::Route> {
    let mut items = state.items_of(replica).peekable();
    let segments = state.segments_of(collection).filter(|(_, found)| found.shard == shard);
    let routes = segments.filter_map(|(segment, found)| {
        let key = ItemKey::segment(replica, segment);
        while items.next_if(|(other, _)| **other < key).is_some() {}
        let on = items.next_if(|(other, _)| **other == key).and_then(|(_, it)| it.place.serving());
        let is_searched = target.is_some_and(|target| target.has(found));
        Some(v1::Route {
            segment_id: segment.0,
            node_id: on.or(is_searched.then_some(NOBODY))?.0,
            next_only: !is_searched,
            level_zero: found.level == SegmentLevel::L0,
        })
    });
    routes.collect()
}

/// The addresses of all nodes that are named there, by node.
fn nodes(state: &State, routes: &[v1::Route]) -> Vec<v1::RouteNode> {
    let ids: BTreeSet<u64> = routes.iter().map(|route| route.node_id).collect();
    let node = |node_id| {
        let node = state.live_id(NodeId(node_id));
        let address = node.map_or(NOWHERE, |node| node.registration.address.as_str()).to_owned();
        v1::RouteNode { node_id, address }
    };
    ids.into_iter().map(node).collect()
}
