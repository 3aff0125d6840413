//! Items of query nodes on the wire: what they are told, and what they say of it. Names are found
//! in the state; what names nothing there is of the past.

use std::collections::BTreeMap;

use proto::v1;
use proto::v1::item_key::Item as Wire;
use state::State;
use state::catalog::SegmentKey;
use state::epoch::{AssignmentEpoch, Revision};
use state::ids::{ChannelName, NodeId, ReplicaId, SegmentId, Shard, Text};
use state::items::activity::ITEM_LOAD_MAX;
use state::items::counts::Told;
use state::items::reservation::KEPT_MAX;
use state::items::{FailureKind, Item, ItemAck, ItemKey, ItemResult, ShardKey, ViewAck};
use state::limits::ITEM_ACKS_MAX;
use state::loads::replica::Priority;
use tonic::Status;

use crate::status;

/// A key for the wire; none: nobody could name it.
pub fn key(state: &State, node: NodeId, key: ItemKey) -> Option<v1::ItemKey> {
    let item = match key.item {
        Item::Segment(segment) => Wire::SegmentId(segment.0),
        Item::Channel(_) => Wire::Channel(state.told_channel(node, key)?.to_string()),
    };
    Some(v1::ItemKey { replica_id: key.replica.0, item: Some(item) })
}

/// What a key on the wire names here; none: nothing. `told` finds what this node was told of by a
/// name that the catalogue has no more.
fn item_key(
    state: &State,
    field: &str,
    key: &v1::ItemKey,
    told: impl Fn(ReplicaId, &str) -> Option<ItemKey>,
) -> Result<Option<ItemKey>, Status> {
    let replica = ReplicaId(key.replica_id);
    match &key.item {
        Some(Wire::SegmentId(segment)) => Ok(Some(ItemKey::segment(replica, SegmentId(*segment)))),
        Some(Wire::Channel(name)) => {
            let found = shard(state, &format!("{field}.channel"), replica, name)?;
            let found = found.map(|found| ItemKey::channel(replica, found));
            Ok(found.or_else(|| told(replica, name)))
        }
        None => {
            let field = format!("{field}.item");
            Err(status::bad_field(&field, "none", "a channel or a segment is required"))
        }
    }
}

fn shard(
    state: &State,
    field: &str,
    replica: ReplicaId,
    name: &str,
) -> Result<Option<Shard>, Status> {
    let name = ChannelName::new(name).map_err(|error| status::bad_text(field, &error))?;
    let Some((collection, shard)) = state.shard_named(&name) else { return Ok(None) };
    let other =
        |found: &std::sync::Arc<state::loads::replica::Replica>| found.collection != collection;
    Ok(if state.replica(replica).is_some_and(other) { None } else { Some(shard) })
}

/// What a node is told of an item; none: it could not be named.
pub fn directive(
    state: &State,
    node: NodeId,
    key: ItemKey,
    told: Told,
) -> Option<v1::ItemDirective> {
    let wire = self::key(state, node, key)?;
    let collection = state.told_shard(node, key).map(|(collection, _)| collection);
    let load = collection.and_then(|collection| state.load(collection));
    let priority = state.replica(key.replica).map(|replica| replica.priority);
    let mut directive = v1::ItemDirective {
        key: Some(wire),
        epoch: told.epoch.0,
        release: told.release,
        collection_id: collection.map_or(0, |collection| collection.0),
        low_priority: priority == Some(Priority::Low),
        ..v1::ItemDirective::default()
    };
    if !told.release {
        directive.field_ids = load.map(|load| load.fields.clone()).unwrap_or_default();
    }
    let Item::Segment(segment) = key.item else { return Some(directive) };
    directive.channel = state.told_channel(node, key).map(ToString::to_string).unwrap_or_default();
    let key = collection.map(|collection| SegmentKey { collection, segment });
    if let Some(found) = key.and_then(|key| state.told_segment(key, told.epoch)) {
        directive.partition_id = found.partition.0;
        directive.rows = found.rows;
        directive.bytes = found.bytes;
        directive.level_zero = found.holds_deletions;
        directive.indexed = found.is_indexed;
        if !told.release {
            directive.metadata = found.metadata.to_vec().into();
        }
    }
    Some(directive)
}

/// The kept segments that are still needed. After a restore, the id of a replica can be that of
/// another collection's. Those beyond the limit are loaded again: a refusal would cost them all.
pub fn kept(state: &State, kept: &[v1::KeptSegments]) -> Vec<ItemKey> {
    let is_known = |kept: &&v1::KeptSegments| {
        state
            .replica(ReplicaId(kept.replica_id))
            .is_some_and(|it| it.collection.0 == kept.collection_id)
    };
    let keys = kept.iter().filter(is_known).flat_map(|kept| {
        kept.segment_ids
            .iter()
            .map(|id| ItemKey::segment(ReplicaId(kept.replica_id), SegmentId(*id)))
    });
    keys.take(KEPT_MAX).filter(|key| state.needed(*key).any()).collect()
}

/// The loads of a report, or why they cannot be.
pub fn loads(state: &State, given: &v1::ItemLoads) -> Result<BTreeMap<ItemKey, u64>, String> {
    if given.items.len() > ITEM_ACKS_MAX {
        return Err(format!("loads of {} items; {ITEM_ACKS_MAX} are allowed", given.items.len()));
    }
    if let Some(item) = given.items.iter().find(|item| item.load > ITEM_LOAD_MAX) {
        return Err(format!("a load of {}; at most {ITEM_LOAD_MAX} is allowed", item.load));
    }
    let known = |item: &v1::ItemLoad| {
        Some((item_key(state, "item_loads", item.key.as_ref()?, |_, _| None).ok()??, item.load))
    };
    Ok(given.items.iter().filter_map(known).collect())
}

/// An acknowledgement of an item; none: it names nothing here. `told` finds what this node was told
/// of by a name that the catalogue has no more.
pub fn ack(
    state: &State,
    at: usize,
    ack: &v1::ItemAck,
    told: impl Fn(ReplicaId, &str) -> Option<ItemKey>,
) -> Result<Option<ItemAck>, Status> {
    let field = format!("item_acks[{at}]");
    let failed = |kind| ItemResult::Failed { kind, reason: Text::cut(&ack.reason) };
    let result = match ack.result() {
        v1::ItemResult::Loaded => ItemResult::Loaded { view: Revision(ack.view_revision) },
        v1::ItemResult::Released => ItemResult::Released,
        v1::ItemResult::Failed => failed(FailureKind::Other),
        v1::ItemResult::Exhausted => failed(FailureKind::Exhausted),
        v1::ItemResult::Missing => failed(FailureKind::Missing),
        v1::ItemResult::Unspecified => {
            let allowed = "loaded, released, failed, exhausted and missing are allowed";
            return Err(status::bad_field(&format!("{field}.result"), ack.result, allowed));
        }
    };
    let Some(named) = &ack.key else {
        return Err(status::bad_field(&format!("{field}.key"), "none", "a key is required"));
    };
    let key = item_key(state, &format!("{field}.key"), named, told)?;
    let epoch = AssignmentEpoch(ack.epoch);
    Ok(key.map(|key| ItemAck { key, epoch, result }))
}

/// What a leader says it knows; none: it names no shard here.
pub fn view_ack(state: &State, at: usize, ack: &v1::ViewAck) -> Result<Option<ViewAck>, Status> {
    let replica = ReplicaId(ack.replica_id);
    let found = shard(state, &format!("view_acks[{at}].channel"), replica, &ack.channel)?;
    let revision = Revision(ack.revision);
    Ok(found.map(|shard| ViewAck { shard: ShardKey { replica, shard }, revision }))
}
