//! What readers of Milvus are told: read from the applied state, the same at every member.

pub(crate) mod groups;
pub(crate) mod progress;
mod segments;

use proto::milvus::common::Status;
use proto::milvus::milvus::CheckHealthResponse;
use proto::milvus::query::{GetShardLeadersResponse, ShardLeadersList};
use state::State;
use state::ids::{CollectionId, NodeId, ReplicaId, SegmentId, Shard};
use state::items::ItemKey;
use state::loads::Load;

use crate::found::id;
use crate::readers::offered;
use crate::session::{nodes, server};
use crate::status::{CHANNEL_NOT_AVAILABLE, NOT_LOADED, refuse, success};

pub(crate) fn loaded(state: &State, collection: CollectionId) -> Result<&Load, Status> {
    state.load(collection).map(AsRef::as_ref).ok_or_else(|| {
        let why = why_not(state, collection);
        refuse(NOT_LOADED, format!("collection not loaded[collection={}]{why}", collection.0))
    })
}

/// Why the last load was given up, as the end of a message.
fn why_not(state: &State, collection: CollectionId) -> String {
    let failed = state.failed_load(collection);
    failed.map_or_else(String::new, |failed| format!(": {}", failed.reason))
}

/// The leaders of each shard; all shards or none, since a reader asks them all.
pub(crate) fn leaders(state: &State, collection: i64) -> GetShardLeadersResponse {
    let refused = |status| GetShardLeadersResponse { status: Some(status), shards: Vec::new() };
    let collection = CollectionId(id(collection));
    let load = match loaded(state, collection) {
        Ok(load) => load,
        Err(status) => return refused(status),
    };
    let not_ready = |channel: &str| {
        let text = format!("channel not available[channel={channel}]");
        refused(refuse(CHANNEL_NOT_AVAILABLE, text))
    };
    let Some((current, found)) = load.current.as_ref().zip(state.collection(collection)) else {
        return not_ready("all");
    };
    let mut shards = Vec::with_capacity(found.channels.len());
    let channels = (0_u16..).map(Shard).zip(&found.channels);
    for (shard, channel) in channels.filter(|(_, channel)| current.has_channel(channel)) {
        let leaders = offered(state, load, shard).into_iter().filter_map(|it| reached(state, it));
        let (node_ids, node_addrs): (Vec<i64>, Vec<String>) = leaders.unzip();
        if node_ids.is_empty() {
            return not_ready(channel.name.as_str());
        }
        let channel_name = channel.name.to_string();
        shards.push(ShardLeadersList { channel_name, node_ids, node_addrs });
    }
    GetShardLeadersResponse { status: success(), shards }
}

fn reached(state: &State, node: NodeId) -> Option<(i64, String)> {
    let address = state.live_id(node)?.registration.address.to_string();
    Some((server(state, node)?.0, address))
}

/// Milvus' number of the node that serves a segment.
fn holder(state: &State, replica: ReplicaId, segment: SegmentId) -> Option<i64> {
    let item = state.item(ItemKey::segment(replica, segment))?;
    Some(server(state, item.place.serving()?)?.0)
}

/// As for Milvus' own coordinator, health is that every query node answers.
pub(crate) fn health(state: &State) -> CheckHealthResponse {
    let silent = nodes(state).filter(|(node, _)| node.silent_ms > node.ttl_ms / 3);
    let reasons: Vec<String> = silent
        .map(|(node, id)| format!("querynode {id} has been silent for {} ms", node.silent_ms))
        .collect();
    CheckHealthResponse { status: success(), is_healthy: reasons.is_empty(), reasons }
}
