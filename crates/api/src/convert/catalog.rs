//! The catalogue on the wire. Shape is checked here, field by field; what may change is judged by
//! apply.

use std::collections::BTreeSet;

use prost::bytes::Bytes;
use proto::v1;
use proto::v1::catalog_change::Change as Wire;
use state::catalog::publish::Publication;
use state::catalog::{
    CatalogChange, Collection, CollectionSpec, Database, Growing, GrowingSpec, IndexState, Opaque,
    Segment, SegmentLevel, SegmentSpec,
};
use state::ids::{CollectionId, GroupName, PartitionId, SegmentId, Text};
use state::limits;
use state::loads::replica::Priority;
use tonic::Status;

use super::{channel_name, text};
use crate::status;

/// A text that must not be empty.
pub fn name(field: &str, given: &str) -> Result<Text, Status> {
    if given.is_empty() {
        let allowed = format!("1 to {} bytes are allowed", limits::TEXT_BYTES_MAX);
        return Err(status::bad_field(field, "empty", &allowed));
    }
    text(field, given)
}

/// A number that must not be 0.
pub fn id(field: &str, given: u64) -> Result<u64, Status> {
    if given == 0 {
        return Err(status::bad_field(field, 0, "must not be 0"));
    }
    Ok(given)
}

/// A list that must not be longer.
pub fn at_most(field: &str, given: usize, max: usize) -> Result<(), Status> {
    if given <= max {
        return Ok(());
    }
    Err(status::over_limit(status::bad_field(field, given, &format!("at most {max} are allowed"))))
}

/// The name of a resource group.
pub fn group_name(field: &str, given: &str) -> Result<GroupName, Status> {
    GroupName::new(given).map_err(|error| status::bad_text(field, &error))
}

/// Names of resource groups.
pub fn groups(field: &str, given: &[String]) -> Result<Vec<GroupName>, Status> {
    at_most(field, given.len(), limits::REPLICAS_MAX)?;
    given.iter().enumerate().map(|(at, name)| group_name(&format!("{field}[{at}]"), name)).collect()
}

/// A number of replicas; 0: not said.
pub fn replica_number(field: &str, given: u32) -> Result<u32, Status> {
    let max = u32::try_from(limits::REPLICAS_MAX).unwrap_or(u32::MAX);
    if given <= max {
        return Ok(given);
    }
    Err(status::bad_field(field, given, &format!("0 to {max} are allowed; 0: not set")))
}

/// Ids of partitions.
pub fn partitions(field: &str, given: &[u64]) -> Result<Vec<PartitionId>, Status> {
    at_most(field, given.len(), limits::PARTITIONS_MAX)?;
    Ok(given.iter().copied().map(PartitionId).collect())
}

/// How urgent a load is.
pub fn priority(field: &str, given: i32) -> Result<Priority, Status> {
    match v1::LoadPriority::try_from(given) {
        Ok(v1::LoadPriority::Unspecified | v1::LoadPriority::High) => Ok(Priority::High),
        Ok(v1::LoadPriority::Low) => Ok(Priority::Low),
        Err(_) => Err(status::bad_field(field, given, "high and low are allowed")),
    }
}

/// Changes in their order; bounded as a whole.
pub fn changes(given: Vec<v1::CatalogChange>) -> Result<Vec<CatalogChange>, Status> {
    let count = given.len();
    if count == 0 || count > limits::CATALOG_CHANGES_MAX {
        let allowed = format!("1 to {} changes are allowed", limits::CATALOG_CHANGES_MAX);
        return Err(status::bad_field("changes", count, &allowed));
    }
    let segments: usize = given.iter().map(segments_in).sum();
    if segments > limits::CATALOG_SEGMENTS_MAX {
        let allowed = format!("at most {} in one message", limits::CATALOG_SEGMENTS_MAX);
        return Err(status::bad_field("changes.segments", segments, &allowed));
    }
    given
        .into_iter()
        .enumerate()
        .map(|(at, given)| change(&format!("changes[{at}]"), given))
        .collect()
}

/// What a writer publishes.
pub fn publication(mut given: v1::PublishSegmentsRequest) -> Result<Publication, Status> {
    let count = given.put.len() + given.grow.len() + given.remove.len();
    at_most("segments", count, limits::CATALOG_SEGMENTS_MAX)?;
    let channel = channel_name("channel", &given.channel)?;
    let named = given.put.iter_mut().map(|it| &mut it.channel);
    let named = named.chain(given.grow.iter_mut().map(|it| &mut it.channel));
    named.filter(|name| name.is_empty()).for_each(|name| name.clone_from(&given.channel));
    let (put, grow) = (given.put.iter().enumerate(), given.grow.iter().enumerate());
    Ok(Publication {
        channel,
        claim: super::claim("claim", given.claim)?,
        sequence: id("sequence", given.sequence)?,
        position: Opaque(super::positions("position", &given.position)?),
        put: put.map(|(at, it)| segment(&format!("put[{at}]"), it)).collect::<Result<_, _>>()?,
        grow: grow.map(|(at, it)| growing(&format!("grow[{at}]"), it)).collect::<Result<_, _>>()?,
        remove: given.remove.into_iter().map(SegmentId).collect(),
        metadata: metadata("metadata", given.metadata)?,
    })
}

/// Sorted, so that a retry is the same command whatever order its map had on the wire.
fn metadata(
    field: &str,
    given: impl IntoIterator<Item = (u64, Bytes)>,
) -> Result<Vec<(SegmentId, Opaque)>, Status> {
    let mut all = Vec::new();
    for (segment, bytes) in given {
        at_most(&format!("{field}[{segment}].length"), bytes.len(), limits::METADATA_BYTES_MAX)?;
        all.push((SegmentId(segment), Opaque(bytes.to_vec())));
        at_most(field, all.len(), limits::CATALOG_SEGMENTS_MAX)?;
    }
    all.sort_unstable_by_key(|(segment, _)| *segment);
    Ok(all)
}

fn segments_in(change: &v1::CatalogChange) -> usize {
    match &change.change {
        Some(Wire::Segments(change)) => change.put.len() + change.grow.len() + change.remove.len(),
        _ => 0,
    }
}

fn change(field: &str, given: v1::CatalogChange) -> Result<CatalogChange, Status> {
    match given.change {
        Some(Wire::Database(given)) => database(&format!("{field}.database"), &given),
        Some(Wire::Collection(given)) => {
            let spec = collection(&format!("{field}.collection"), given)?;
            Ok(CatalogChange::Collection(spec))
        }
        Some(Wire::Partition(given)) => {
            let field = format!("{field}.partition");
            let collection =
                CollectionId(id(&format!("{field}.collection_id"), given.collection_id)?);
            let (partition, name) =
                partition(&format!("{field}.partition"), &given.partition.unwrap_or_default())?;
            Ok(CatalogChange::Partition { collection, partition, name })
        }
        Some(Wire::DropPartition(given)) => {
            let field = format!("{field}.drop_partition.collection_id");
            let collection = CollectionId(id(&field, given.collection_id)?);
            let partition = PartitionId(given.partition_id);
            Ok(CatalogChange::DropPartition { collection, partition })
        }
        Some(Wire::Segments(given)) => segments(&format!("{field}.segments"), given),
        Some(Wire::DropCollection(given)) => {
            let collection = CollectionId(id(&format!("{field}.drop_collection"), given)?);
            Ok(CatalogChange::DropCollection { collection })
        }
        Some(Wire::Metadata(given)) => {
            let field = format!("{field}.metadata");
            let collection =
                CollectionId(id(&format!("{field}.collection_id"), given.collection_id)?);
            Ok(CatalogChange::Metadata { collection, metadata: metadata(&field, given.metadata)? })
        }
        None => {
            let allowed = "database, collection, partition, drop_partition, segments, metadata and \
                           drop_collection are allowed";
            Err(status::bad_field(&format!("{field}.change"), "none", allowed))
        }
    }
}

fn database(field: &str, given: &v1::DatabaseSpec) -> Result<CatalogChange, Status> {
    let properties = Database {
        replica_number: replica_number(&format!("{field}.replica_number"), given.replica_number)?,
        groups: groups(&format!("{field}.resource_groups"), &given.resource_groups)?,
    };
    Ok(CatalogChange::Database { name: text(&format!("{field}.name"), &given.name)?, properties })
}

fn partition(field: &str, given: &v1::Partition) -> Result<(PartitionId, Text), Status> {
    let partition = PartitionId(id(&format!("{field}.partition_id"), given.partition_id)?);
    Ok((partition, name(&format!("{field}.name"), &given.name)?))
}

/// A collection to be put or created.
pub fn collection(field: &str, given: v1::CollectionSpec) -> Result<CollectionSpec, Status> {
    let at = |name: &str| format!("{field}.{name}");
    if given.schema.len() > limits::SCHEMA_BYTES_MAX {
        let allowed = format!("at most {} bytes are allowed", limits::SCHEMA_BYTES_MAX);
        let bytes = format!("{} bytes", given.schema.len());
        return Err(status::bad_field(&at("schema"), bytes, &allowed));
    }
    at_most(&at("aliases"), given.aliases.len(), limits::ALIASES_MAX)?;
    at_most(&at("partitions"), given.partitions.len(), limits::PARTITIONS_MAX)?;
    at_most(&at("channels"), given.channels.len(), limits::SHARDS_MAX)?;
    let mut seen = BTreeSet::new();
    for (place, partition) in given.partitions.iter().enumerate() {
        if !seen.insert(partition.partition_id) {
            let field = at(&format!("partitions[{place}].partition_id"));
            return Err(status::bad_field(&field, partition.partition_id, "it is named twice"));
        }
    }
    let aliases = given.aliases.iter().enumerate();
    let partitions = given.partitions.iter().enumerate();
    let channels = given.channels.iter().enumerate();
    Ok(CollectionSpec {
        collection: CollectionId(id(&at("collection_id"), given.collection_id)?),
        name: name(&at("name"), &given.name)?,
        aliases: aliases
            .map(|(place, alias)| name(&at(&format!("aliases[{place}]")), alias))
            .collect::<Result<_, _>>()?,
        database: text(&at("database"), &given.database)?,
        schema: given.schema.to_vec(),
        replica_number: replica_number(&at("replica_number"), given.replica_number)?,
        groups: groups(&at("resource_groups"), &given.resource_groups)?,
        partitions: partitions
            .map(|(place, given)| partition(&at(&format!("partitions[{place}]")), given))
            .collect::<Result<_, _>>()?,
        channels: channels
            .map(|(place, name)| channel_name(&at(&format!("channels[{place}]")), name))
            .collect::<Result<_, _>>()?,
    })
}

fn segments(field: &str, given: v1::SegmentChange) -> Result<CatalogChange, Status> {
    let collection = CollectionId(id(&format!("{field}.collection_id"), given.collection_id)?);
    let mut seen = BTreeSet::new();
    let mut put = Vec::with_capacity(given.put.len());
    for (place, spec) in given.put.iter().enumerate() {
        let field = format!("{field}.put[{place}]");
        if !seen.insert(spec.segment_id) {
            let field = format!("{field}.segment_id");
            return Err(status::bad_field(&field, spec.segment_id, "it is named twice"));
        }
        put.push(segment(&field, spec)?);
    }
    let mut grow = Vec::with_capacity(given.grow.len());
    for (place, spec) in given.grow.iter().enumerate() {
        let field = format!("{field}.grow[{place}]");
        if !seen.insert(spec.segment_id) {
            let field = format!("{field}.segment_id");
            return Err(status::bad_field(&field, spec.segment_id, "it is named twice"));
        }
        grow.push(growing(&field, spec)?);
    }
    let remove = given.remove.into_iter().map(SegmentId).collect();
    Ok(CatalogChange::Segments { collection, put, grow, remove })
}

fn below(field: &str, given: u64, max: u64) -> Result<u64, Status> {
    if given <= max {
        return Ok(given);
    }
    Err(status::bad_field(field, given, &format!("at most {max} is allowed")))
}

fn segment(field: &str, given: &v1::SegmentSpec) -> Result<SegmentSpec, Status> {
    let at = |name: &str| format!("{field}.{name}");
    let level = match v1::SegmentLevel::try_from(given.level) {
        Ok(v1::SegmentLevel::L0) => SegmentLevel::L0,
        Ok(v1::SegmentLevel::Unspecified | v1::SegmentLevel::L1) => SegmentLevel::L1,
        Ok(v1::SegmentLevel::L2) => SegmentLevel::L2,
        Err(_) => {
            return Err(status::bad_field(&at("level"), given.level, "L0, L1 and L2 are allowed"));
        }
    };
    let index = match v1::IndexState::try_from(given.index) {
        Ok(v1::IndexState::Unspecified | v1::IndexState::None) => IndexState::None,
        Ok(v1::IndexState::Building) => IndexState::Building,
        Ok(v1::IndexState::Built) => IndexState::Built,
        Err(_) => {
            let allowed = "none, building and built are allowed";
            return Err(status::bad_field(&at("index"), given.index, allowed));
        }
    };
    Ok(SegmentSpec {
        segment: SegmentId(id(&at("segment_id"), given.segment_id)?),
        partition: PartitionId(given.partition_id),
        channel: channel_name(&at("channel"), &given.channel)?,
        rows: below(&at("rows"), given.rows, limits::SEGMENT_ROWS_MAX)?,
        bytes: below(&at("bytes"), given.bytes, limits::SEGMENT_BYTES_MAX)?,
        level,
        index,
    })
}

fn growing(field: &str, given: &v1::GrowingSpec) -> Result<GrowingSpec, Status> {
    let at = |name: &str| format!("{field}.{name}");
    Ok(GrowingSpec {
        segment: SegmentId(id(&at("segment_id"), given.segment_id)?),
        partition: PartitionId(given.partition_id),
        channel: channel_name(&at("channel"), &given.channel)?,
        rows: below(&at("rows"), given.rows, limits::SEGMENT_ROWS_MAX)?,
    })
}

/// A collection for the wire.
pub fn collection_spec(id: CollectionId, collection: &Collection) -> v1::CollectionSpec {
    let partition = |(id, name): (&PartitionId, &Text)| v1::Partition {
        partition_id: id.0,
        name: name.to_string(),
    };
    v1::CollectionSpec {
        collection_id: id.0,
        name: collection.name.to_string(),
        aliases: collection.aliases.iter().map(ToString::to_string).collect(),
        database: collection.database.to_string(),
        schema: bytes::Bytes::copy_from_slice(&collection.schema.bytes),
        replica_number: collection.replica_number,
        resource_groups: collection.groups.iter().map(ToString::to_string).collect(),
        partitions: collection.partitions.iter().map(partition).collect(),
        channels: collection.channels.iter().map(|channel| channel.name.to_string()).collect(),
    }
}

/// A sealed segment for the wire.
pub fn segment_spec(collection: &Collection, id: SegmentId, segment: &Segment) -> v1::SegmentSpec {
    let channel = collection.channel_of(segment.shard);
    v1::SegmentSpec {
        segment_id: id.0,
        partition_id: segment.partition.0,
        channel: channel.map(ToString::to_string).unwrap_or_default(),
        rows: segment.rows,
        bytes: segment.bytes,
        level: match segment.level {
            SegmentLevel::L0 => v1::SegmentLevel::L0,
            SegmentLevel::L1 => v1::SegmentLevel::L1,
            SegmentLevel::L2 => v1::SegmentLevel::L2,
        }
        .into(),
        index: match segment.index {
            IndexState::None => v1::IndexState::None,
            IndexState::Building => v1::IndexState::Building,
            IndexState::Built => v1::IndexState::Built,
        }
        .into(),
    }
}

/// A growing segment for the wire.
pub fn growing_spec(collection: &Collection, id: SegmentId, growing: &Growing) -> v1::SegmentSpec {
    let channel = collection.channel_of(growing.shard);
    v1::SegmentSpec {
        segment_id: id.0,
        partition_id: growing.partition.0,
        channel: channel.map(ToString::to_string).unwrap_or_default(),
        rows: growing.rows,
        ..v1::SegmentSpec::default()
    }
}
