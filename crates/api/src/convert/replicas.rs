//! Replicas, targets and items on the wire.

use proto::v1;
use state::State;
use state::ids::{CollectionId, NodeId, Shard};
use state::items::counts::ShardCounts;
use state::items::{Item, ItemKey, Place, ShardKey};
use state::loads::replica::{Priority, Replica};
use state::loads::{Load, Target};

fn priority(priority: Priority) -> v1::LoadPriority {
    match priority {
        Priority::High => v1::LoadPriority::High,
        Priority::Low => v1::LoadPriority::Low,
    }
}

/// A replica with the nodes it may use, those it has left, and its shards.
pub fn replica(state: &State, replica: &Replica) -> v1::Replica {
    let usable = state.usable_nodes(replica);
    let left = |node: &NodeId| {
        usable.binary_search(node).is_err() && replica.streaming.binary_search(node).is_err()
    };
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
    v1::Replica {
        replica_id: replica.replica.0,
        collection_id: replica.collection.0,
        resource_group: replica.group.to_string(),
        phase: replica.phase.to_string(),
        priority: priority(replica.priority).into(),
        ro_nodes: state.holders(replica.replica).filter(left).map(|node| node.0).collect(),
        streaming_nodes: ids(&replica.streaming),
        shards: shards(state, replica),
        rw_nodes: ids(&usable),
    }
}

fn shards(state: &State, replica: &Replica) -> Vec<v1::ReplicaShard> {
    let Some(collection) = state.collection(replica.collection) else { return Vec::new() };
    let counts = state.replica_counts(replica.replica);
    let wanted = state.wanted(replica.collection);
    let shard = |(shard, channel): (Shard, &state::catalog::Channel)| {
        let key = ShardKey { replica: replica.replica, shard };
        let wanted = wanted.get(shard.index()).copied().unwrap_or_default();
        let served = counts.and_then(|counts| counts.served.get(shard.index()).copied());
        let served: ShardCounts = served.unwrap_or_default();
        v1::ReplicaShard {
            channel: channel.name.to_string(),
            leader: state.shard_leader(key).map_or(0, |node| node.0),
            serviceable: state.is_serviceable(replica.collection, key),
            served: served.current,
            wanted: wanted.current,
            served_next: served.next,
            wanted_next: wanted.next,
        }
    };
    (0_u16..).map(Shard).zip(&collection.channels).map(shard).collect()
}

/// A target with how much it has.
pub fn target(
    state: &State,
    load: &Load,
    target: &Target,
    counted: impl Fn(&ShardCounts) -> u32,
) -> v1::Target {
    let items: u64 =
        state.wanted(load.collection).iter().map(|shard| u64::from(counted(shard))).sum();
    let channels = state.collection(load.collection).map_or(0, |collection| {
        collection.channels.iter().filter(|channel| target.has_channel(channel)).count()
    });
    let channels = u64::try_from(channels).unwrap_or(u64::MAX);
    v1::Target {
        version: target.version.0,
        made_revision: target.made.0,
        made_ms: state.time_of_day(target.made_at),
        partition_ids: target.partitions.iter().map(|partition| partition.0).collect(),
        segments: items.saturating_sub(channels),
        channels,
    }
}

/// An item as it is: placed, lacking, or on its way off a node (`on`; none: wherever it is).
pub fn item(state: &State, on: Option<NodeId>, key: ItemKey) -> v1::ItemState {
    let mut wire = v1::ItemState { replica_id: key.replica.0, ..v1::ItemState::default() };
    let node = on.unwrap_or(NodeId(0));
    let collection = state.told_shard(node, key).map(|(collection, _)| collection);
    wire.collection_id = collection.map_or(0, |collection| collection.0);
    match key.item {
        Item::Channel(shard) => wire.channel = channel(state, collection, shard),
        Item::Segment(segment) => wire.segment_id = segment.0,
    }
    if let Some(leaving) = on.and_then(|node| state.leaving(node, key)) {
        wire.epoch = leaving.epoch.0;
        wire.state = String::from("leaving");
        wire.node_id = node.0;
        return wire;
    }
    if let Some(item) = state.item(key) {
        wire.epoch = item.epoch.0;
        wire.cause = item.cause.to_string();
        wire.since_ms = state.time_of_day(item.since);
        let (state, node, to) = match item.place {
            Place::Loading { on } => ("loading", on, NodeId(0)),
            Place::Serving { on } => ("serving", on, NodeId(0)),
            Place::Moving { from, to, .. } => ("moving", from, to),
        };
        (wire.state, wire.node_id, wire.to_node_id) = (state.to_owned(), node.0, to.0);
    }
    if let Some(trouble) = state.trouble(key) {
        wire.attempts = trouble.attempts;
        wire.last_failure = format!("{}: {}", trouble.node, trouble.reason);
        // Cool-downs that had ended by the last failure are only remembered.
        let open = trouble.cooldowns.values().filter(|until| **until >= trouble.at);
        wire.retry_ms = open.min().map_or(0, |until| state.time_of_day(*until));
        if wire.state.is_empty() {
            wire.state = String::from("lacking");
        }
    }
    wire
}

fn channel(state: &State, collection: Option<CollectionId>, shard: Shard) -> String {
    let collection = collection.and_then(|collection| state.collection(collection));
    let name = collection.and_then(|collection| collection.channel_of(shard));
    name.map(ToString::to_string).unwrap_or_default()
}
