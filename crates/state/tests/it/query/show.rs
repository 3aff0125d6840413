//! What `show` prints in a script of the query side, if there is any.

use state::State;
use state::ids::Shard;
use state::items::ShardKey;
use state::loads::replica::Replica;

pub(crate) fn lines(state: &State) -> Vec<String> {
    let query = state::internals::query_records(state);
    let mut lines = Vec::new();
    for (name, config) in &query.groups {
        lines.push(format!("group {name} {config}"));
    }
    for (node, group) in &query.memberships {
        lines.push(format!("{node} in {group}"));
    }
    for load in state.loads() {
        let percent = state.progress(load.collection).unwrap_or_default();
        lines.push(format!("load {load} {percent} %"));
    }
    for (collection, failed) in &query.failed {
        lines.push(format!("failed {collection} at {}: {}", failed.at, failed.reason));
    }
    for replica in state.replicas() {
        lines.push(format!("replica {replica}"));
        lines.extend(shards(state, replica));
    }
    for (key, item) in &query.items {
        lines.push(format!("{key} {item}"));
    }
    for (copy, leaving) in &query.leaving {
        let told = if leaving.told { "told" } else { "not told" };
        lines.push(format!("{} leaves {} {} {told}", copy.key, copy.node, leaving.epoch));
    }
    for (key, trouble) in &query.troubles {
        lines.push(format!("{key} failed {} times: {}", trouble.attempts, trouble.reason));
    }
    for (node, capacity) in &query.capacities {
        lines.push(format!("{node} has {} bytes {} cpus", capacity.bytes, capacity.cpus));
    }
    for (node, until) in &query.exhausted {
        lines.push(format!("{node} gets nothing until {until}"));
    }
    for (checker, off) in &query.switches {
        lines.push(format!("{checker} off since {}: {}", off.since, off.reason));
    }
    lines
}

fn shards(state: &State, replica: &Replica) -> Vec<String> {
    let collection = replica.collection;
    let shards = (0_u16..).map(Shard).zip(state.wanted(collection));
    let shards = shards.filter(|(_, wanted)| wanted.current > 0).map(|(shard, _)| shard);
    let line = |shard: Shard| {
        let key = ShardKey { replica: replica.replica, shard };
        let is = if state.is_serviceable(collection, key) { "serves" } else { "does not serve" };
        format!("{shard} of {} {is}", replica.replica)
    };
    shards.map(line).collect()
}

/// Every command of the query side accepted, every event, every reason to reject a command or to
/// refuse a step or a move. A group too many is in `limits`.
pub(crate) const MUST_SHOW: [&str; 68] = [
    "RequestRefresh accepted",
    "ExcludePartitions accepted",
    "PutCatalog accepted",
    "CreateGroup accepted",
    "UpdateGroups accepted",
    "DropGroup accepted",
    "TransferNodes accepted",
    "TransferReplicas accepted",
    "Load accepted",
    "UpdateLoad accepted",
    "RefreshTarget accepted",
    "SyncPartition no change",
    "Arrange accepted",
    "PlaceItems accepted",
    "Report accepted",
    "Capacity accepted",
    "Timeout accepted",
    "SetSwitch accepted",
    "CatalogChanged",
    "GroupPut",
    "GroupDropped",
    "NodeJoinedGroup",
    "NodeLeftGroup",
    "LoadChanged",
    "ReplicaPut",
    "ReplicaRemoved",
    "ReplicaServes",
    "NextTargetSet",
    "TargetPromoted",
    "CollectionLoaded",
    "LoadFailed",
    "CollectionReleased",
    "ItemsPlaced",
    "ItemsServed",
    "ItemsReleased",
    "ItemFailed",
    "ItemsLost",
    "ViewAcked",
    "NodeExhausted",
    "CapacityChanged",
    "SwitchSet",
    "MembersSet",
    "StreamingSet",
    "COLLECTION_NOT_FOUND",
    "COLLECTION_NOT_LOADED",
    "PARTITION_NOT_FOUND",
    "RESOURCE_GROUP_NOT_FOUND",
    "RESOURCE_GROUP_EXISTS",
    "RESOURCE_GROUP_CONFIG",
    "RESOURCE_GROUP_NODES_NOT_ENOUGH",
    "STREAMING_NODES_NOT_ENOUGH",
    "RESOURCE_GROUP_IN_USE",
    "PARAMETER",
    "CATALOG",
    "CHANNEL_TAKEN",
    "COLLECTION_STILL_LOADED",
    "SEGMENT_TOO_LARGE",
    "MEMORY_NOT_ENOUGH",
    "item AssignmentChanged",
    "item Capacity",
    "item CoolingDown",
    "item Gone",
    "item NodeChanged",
    "item SpreadBroken",
    "step AssignmentChanged",
    "step Gone",
    "step NodeChanged",
    "step SpreadBroken",
];
