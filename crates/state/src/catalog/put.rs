//! Handler of PutCatalog: changes are judged one after the other on a copy, and happen all or none.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::catalog::{
    CatalogChange, Collection, CollectionSpec, GrowingSpec, Opaque, SegmentKey, SegmentSpec,
    retired,
};
use crate::digest::Sum;
use crate::event::Event;
use crate::garbage::{self, Removed};
use crate::ids::{ChannelName, CollectionId, PartitionId, SegmentId, Text};
use crate::limits;
use crate::loads::settle;
use crate::outcome::{Rejection, limit_len};
use crate::serving::Writer;
use crate::serving::event::QueryEvent;
use crate::serving::reject::QueryRejection;
use crate::serving::tables::Serving;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

pub(crate) fn put_catalog(tx: &mut Tx<'_>, changes: &[CatalogChange]) -> Handled {
    if !would_change(tx, changes)? {
        return ALREADY;
    }
    retired::check(tx.state(), changes)?;
    for change in changes {
        if let CatalogChange::DropCollection { collection } = change {
            retired::retire_channels(tx, *collection);
        }
    }
    let changes = Arc::new(changes.to_vec());
    let mut touched: Vec<CollectionId> = changes.iter().filter_map(collection_of).collect();
    touched.sort_unstable();
    touched.dedup();
    let before = tx.state().query().collections.clone();
    tx.emit(Event::Query(QueryEvent::CatalogChanged { changes }));
    for collection in touched {
        settle::follow_catalog(tx, collection, before.get(&collection).map(AsRef::as_ref));
        settle::settle(tx, collection);
    }
    Ok(Verdict::Done)
}

pub(super) fn would_change(tx: &Tx<'_>, changes: &[CatalogChange]) -> Result<bool, Rejection> {
    limit_len("changes", changes.len(), limits::CATALOG_CHANGES_MAX)?;
    let segments = changes.iter().map(segments_in).fold(0_usize, usize::saturating_add);
    limit_len("segments in one message", segments, limits::CATALOG_SEGMENTS_MAX)?;
    let mut trial = tx.state().query().clone();
    let unchanged = Sum::at_level(tx.state().level());
    let mut sum = unchanged;
    let (now, revision, level) = (tx.now(), tx.revision(), tx.state().level());
    let (collects_garbage, mut reused) = (tx.state().collects_garbage(), Vec::new());
    for change in changes {
        judge(tx, &trial, change)?;
        garbage::check_files(tx.state(), change)?;
        reused.extend(removed_ids_in(&trial, change));
        Writer { query: &mut trial, sum: &mut sum, now, revision, level, collects_garbage }
            .catalog(change);
    }
    if sum == unchanged {
        return Ok(false);
    }
    for (key, old) in reused {
        let metadata = trial.metadata.get(&key).map_or(&[][..], |it| &it.0);
        garbage::check_reuse(tx.state(), key, &old, metadata)?;
    }
    let removed = trial.unconfirmed_segments().saturating_sub(tx.state().unconfirmed_segments());
    garbage::check_room(tx.state(), removed)?;
    let present = trial.segments.len().saturating_add(trial.growing.len());
    limit_len("segments in the catalogue", present, limits::SEGMENTS_MAX)?;
    limit_len("collections", trial.collections.len(), limits::COLLECTIONS_MAX)?;
    limit_len("databases", trial.databases.len(), limits::DATABASES_MAX)?;
    Ok(true)
}

/// The segments that a change puts although they are on record as removed.
fn removed_ids_in(query: &Serving, change: &CatalogChange) -> Vec<(SegmentKey, Arc<Removed>)> {
    let CatalogChange::Segments { collection, put, .. } = change else { return Vec::new() };
    let keys = put.iter().map(|it| SegmentKey { collection: *collection, segment: it.segment });
    keys.filter_map(|key| Some((key, Arc::clone(query.removed.get(&key)?)))).collect()
}

fn segments_in(change: &CatalogChange) -> usize {
    match change {
        CatalogChange::Segments { put, grow, remove, .. } => {
            put.len().saturating_add(grow.len()).saturating_add(remove.len())
        }
        _ => 0,
    }
}

fn collection_of(change: &CatalogChange) -> Option<CollectionId> {
    match change {
        CatalogChange::Database { .. } => None,
        CatalogChange::Collection(spec) => Some(spec.collection),
        CatalogChange::Partition { collection, .. }
        | CatalogChange::DropPartition { collection, .. }
        | CatalogChange::Segments { collection, .. }
        | CatalogChange::Metadata { collection, .. }
        | CatalogChange::DropCollection { collection } => Some(*collection),
    }
}

pub(crate) fn refuse(collection: CollectionId, problem: String) -> Rejection {
    QueryRejection::Catalog { collection, problem }.into()
}

pub(super) fn known(
    query: &Serving,
    collection: CollectionId,
) -> Result<&Arc<Collection>, Rejection> {
    let found = query.collections.get(&collection);
    found.ok_or_else(|| QueryRejection::CollectionNotFound { collection }.into())
}

fn judge(tx: &Tx<'_>, query: &Serving, change: &CatalogChange) -> Result<(), Rejection> {
    match change {
        CatalogChange::Database { properties, .. } => {
            replica_number(CollectionId(0), properties.replica_number)?;
            limit_len("groups", properties.groups.len(), limits::REPLICAS_MAX)
        }
        CatalogChange::Collection(spec) => {
            judge_collection(query, spec)?;
            let is_new = |name: &&ChannelName| !query.counts.channels.contains_key(*name);
            let mut added = spec.channels.iter().filter(is_new);
            added.try_for_each(|name| garbage::check_channel(tx.state(), query, name))
        }
        CatalogChange::Partition { collection, partition, name } => {
            let found = known(query, *collection)?;
            judge_partition(*collection, found, *partition, name)?;
            let count = found.partitions.len().saturating_add(1);
            limit_len("partitions", count, limits::PARTITIONS_MAX)
        }
        CatalogChange::DropPartition { collection, .. } => known(query, *collection).map(|_| ()),
        CatalogChange::Segments { collection, put, grow, remove } => {
            let found = known(query, *collection)?;
            judge_segments(query, *collection, found, put)?;
            judge_growing(query, *collection, found, grow)?;
            let ids = put.iter().map(|spec| spec.segment);
            let ids = ids.chain(grow.iter().map(|spec| spec.segment));
            once(*collection, ids.chain(remove.iter().copied()))
        }
        CatalogChange::Metadata { collection, metadata } => {
            judge_metadata(tx, query, *collection, metadata)
        }
        CatalogChange::DropCollection { collection } => {
            known(query, *collection)?;
            if query.loads.contains_key(collection) {
                return Err(QueryRejection::StillLoaded { collection: *collection }.into());
            }
            Ok(())
        }
    }
}

/// Workers that have loaded a segment would never hear of a change.
fn judge_metadata(
    tx: &Tx<'_>,
    query: &Serving,
    collection: CollectionId,
    metadata: &[(SegmentId, Opaque)],
) -> Result<(), Rejection> {
    for &(segment, ref bytes) in metadata {
        limit_len("bytes of a segment's metadata", bytes.0.len(), limits::METADATA_BYTES_MAX)?;
        let Some(found) = query.segments.get(&SegmentKey { collection, segment }) else {
            return Err(QueryRejection::SegmentNotFound { collection, segment }.into());
        };
        let known = tx.state().segment_metadata(collection, segment);
        if found.since != tx.revision() && known != bytes.0 {
            let problem = format!("{segment} is known with other metadata; only its index changes");
            return Err(refuse(collection, problem));
        }
    }
    Ok(())
}

fn replica_number(collection: CollectionId, number: u32) -> Result<(), Rejection> {
    let max = u32::try_from(limits::REPLICAS_MAX).unwrap_or(u32::MAX);
    if number <= max {
        return Ok(());
    }
    Err(refuse(collection, format!("replica_number = {number}; 0 to {max} are allowed")))
}

/// A segment named twice in one change would mean two things at once.
fn once(collection: CollectionId, ids: impl Iterator<Item = SegmentId>) -> Result<(), Rejection> {
    let mut ids: Vec<SegmentId> = ids.collect();
    ids.sort_unstable();
    let twice = ids.windows(2).find_map(|pair| match pair {
        [a, b] if a == b => Some(*a),
        _ => None,
    });
    match twice {
        Some(segment) => Err(refuse(collection, format!("{segment} is named twice"))),
        None => Ok(()),
    }
}

fn judge_collection(query: &Serving, spec: &CollectionSpec) -> Result<(), Rejection> {
    let id = spec.collection;
    replica_number(id, spec.replica_number)?;
    limit_len("schema bytes", spec.schema.len(), limits::SCHEMA_BYTES_MAX)?;
    limit_len("aliases", spec.aliases.len(), limits::ALIASES_MAX)?;
    limit_len("groups", spec.groups.len(), limits::REPLICAS_MAX)?;
    if spec.name.as_str().is_empty() {
        return Err(refuse(id, "name is empty; 1 to 256 bytes are allowed".into()));
    }
    for name in core::iter::once(&spec.name).chain(&spec.aliases) {
        let taken = query.counts.names.get(&(spec.database.clone(), name.clone()));
        if let Some(other) = taken.filter(|other| **other != id) {
            return Err(refuse(id, format!("the name {:?} is that of {other}", name.as_str())));
        }
    }
    let old = query.collections.get(&id);
    if let Some(old) = old.filter(|old| old.database != spec.database) {
        let was = old.database.as_str();
        return Err(refuse(id, format!("it is in database {was:?} and cannot leave it")));
    }
    let mut partitions: BTreeMap<PartitionId, &Text> =
        old.iter().flat_map(|old| &old.partitions).map(|(key, name)| (*key, name)).collect();
    for (partition, name) in &spec.partitions {
        if let Some(other) = partitions.get(partition).filter(|other| **other != name) {
            let other = other.as_str();
            return Err(refuse(id, format!("{partition} is named twice, and was {other:?}")));
        }
        judge_name(id, *partition, name)?;
        partitions.insert(*partition, name);
    }
    limit_len("partitions", partitions.len(), limits::PARTITIONS_MAX)?;
    judge_channels(query, id, old, &spec.channels)
}

fn judge_channels(
    query: &Serving,
    id: CollectionId,
    old: Option<&Arc<Collection>>,
    channels: &[ChannelName],
) -> Result<(), Rejection> {
    let mut names: Vec<&ChannelName> = channels.iter().collect();
    names.sort_unstable();
    for pair in names.windows(2) {
        if let [a, b] = pair
            && a == b
        {
            return Err(refuse(id, format!("channel {a} is named twice")));
        }
    }
    let has = |name: &&&ChannelName| {
        old.is_some_and(|old| old.channels.iter().any(|channel| channel.name == ***name))
    };
    for channel in names.iter().filter(|name| !has(name)) {
        if let Some((owner, _)) = query.counts.channels.get(*channel) {
            let channel = ChannelName::clone(channel);
            return Err(QueryRejection::ChannelTaken { channel, owner: *owner }.into());
        }
    }
    let fresh = names.iter().filter(|name| !has(name)).count();
    let present = old.map_or(0, |old| old.channels.len());
    limit_len("channels", present.saturating_add(fresh), limits::SHARDS_MAX)
}

fn judge_name(
    collection: CollectionId,
    partition: PartitionId,
    name: &Text,
) -> Result<(), Rejection> {
    if name.as_str().is_empty() {
        let problem = format!("the name of {partition} is empty; 1 to 256 bytes are allowed");
        return Err(refuse(collection, problem));
    }
    Ok(())
}

fn judge_partition(
    id: CollectionId,
    found: &Collection,
    partition: PartitionId,
    name: &Text,
) -> Result<(), Rejection> {
    judge_name(id, partition, name)?;
    match found.partitions.get(&partition) {
        Some(other) if other != name => {
            Err(refuse(id, format!("{partition} is named {:?}", other.as_str())))
        }
        _ => Ok(()),
    }
}

fn judge_place(
    id: CollectionId,
    found: &Collection,
    (segment, partition, channel): (SegmentId, PartitionId, &ChannelName),
) -> Result<(), Rejection> {
    if !found.partitions.contains_key(&partition) {
        return Err(QueryRejection::PartitionNotFound { collection: id, partition }.into());
    }
    if found.shard_of(channel).is_none() {
        let problem = format!("{segment} names the channel {channel}, which it does not have");
        return Err(refuse(id, problem));
    }
    Ok(())
}

fn judge_segments(
    query: &Serving,
    id: CollectionId,
    found: &Collection,
    put: &[SegmentSpec],
) -> Result<(), Rejection> {
    for spec in put {
        let segment = spec.segment;
        judge_place(id, found, (segment, spec.partition, &spec.channel))?;
        if spec.rows > limits::SEGMENT_ROWS_MAX {
            let (rows, max) = (spec.rows, limits::SEGMENT_ROWS_MAX);
            return Err(refuse(id, format!("{segment} has {rows} rows; at most {max}")));
        }
        if spec.bytes > limits::SEGMENT_BYTES_MAX {
            let (bytes, max) = (spec.bytes, limits::SEGMENT_BYTES_MAX);
            return Err(refuse(id, format!("{segment} has {bytes} bytes; at most {max}")));
        }
        let key = SegmentKey { collection: id, segment };
        let Some(old) = query.segments.get(&key) else { continue };
        if !old.is_present() {
            return Err(refuse(id, format!("{segment} was removed; its id is not used again")));
        }
        let shard = found.shard_of(&spec.channel);
        let same = (old.partition, Some(old.shard), old.rows, old.bytes, old.level)
            == (spec.partition, shard, spec.rows, spec.bytes, spec.level);
        if !same {
            let problem = format!("{segment} is known with other content; only its index changes");
            return Err(refuse(id, problem));
        }
    }
    Ok(())
}

fn judge_growing(
    query: &Serving,
    id: CollectionId,
    found: &Collection,
    grow: &[GrowingSpec],
) -> Result<(), Rejection> {
    for spec in grow {
        let segment = spec.segment;
        judge_place(id, found, (segment, spec.partition, &spec.channel))?;
        if spec.rows > limits::SEGMENT_ROWS_MAX {
            let (rows, max) = (spec.rows, limits::SEGMENT_ROWS_MAX);
            return Err(refuse(id, format!("{segment} has {rows} rows; at most {max}")));
        }
        let key = SegmentKey { collection: id, segment };
        if query.segments.contains_key(&key) {
            return Err(refuse(id, format!("{segment} is sealed and cannot grow")));
        }
        let Some(old) = query.growing.get(&key) else { continue };
        let shard = found.shard_of(&spec.channel);
        if (old.partition, Some(old.shard)) != (spec.partition, shard)
            || old.until != crate::catalog::PRESENT
        {
            return Err(refuse(id, format!("{segment} is known elsewhere, or was removed")));
        }
    }
    Ok(())
}
