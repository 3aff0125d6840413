//! How the catalogue has to change to say what Milvus says: pure, and no more than differs, since
//! every change makes a new target.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use proto::milvus::data::{Binlog, FieldBinlog, SegmentInfo};
use proto::milvus::milvus::DescribeCollectionResponse;
use state::State;
use state::catalog::{
    CatalogChange, Collection, CollectionSpec, GrowingSpec, IndexState, PRESENT, SegmentLevel,
    SegmentSpec,
};
use state::ids::{ChannelName, CollectionId, PartitionId, SegmentId, Text};
use state::limits::{ALIASES_MAX, CATALOG_SEGMENTS_MAX, SEGMENT_BYTES_MAX, SEGMENT_ROWS_MAX};

use crate::error::Error;
use crate::found::id;

/// What the catalogue has in place of a schema: nodes get that from Milvus, and collections of
/// other clients are told from these by it.
const SCHEMA: &[u8] = b"milvus";

/// What Milvus says of a collection.
pub(super) struct Listed {
    pub(super) described: DescribeCollectionResponse,
    pub(super) partitions: BTreeMap<PartitionId, Text>,
    /// Partitions that the catalogue had before Milvus was asked, and that it does not list.
    pub(super) gone: BTreeSet<PartitionId>,
    pub(super) sealed: BTreeSet<SegmentId>,
    pub(super) growing: BTreeSet<SegmentId>,
    /// Those that the catalogue does not have as what they are.
    pub(super) fresh: Vec<(SegmentInfo, IndexState)>,
}

/// Whether a collection of the catalogue came from Milvus.
#[must_use]
pub fn is_ours(collection: &Collection) -> bool {
    collection.schema.bytes == SCHEMA
}

/// The changes, command by command.
pub(super) fn changes(
    state: &State,
    collection: CollectionId,
    listed: &Listed,
) -> Result<Vec<Vec<CatalogChange>>, Error> {
    let old = state.collection(collection);
    let spec = spec(collection, old.map(AsRef::as_ref), listed)?;
    let mut commands = Vec::new();
    let names = std::iter::once(&spec.name).chain(&spec.aliases);
    let holders = names.filter_map(|name| state.collection_named(&spec.database, name));
    for holder in holders.filter(|holder| *holder != collection).collect::<BTreeSet<_>>() {
        commands.extend(state.collection(holder).map(|found| vec![renamed(holder, found)]));
    }
    let gone = listed.gone.iter().copied();
    let mut first: Vec<CatalogChange> =
        gone.map(|partition| CatalogChange::DropPartition { collection, partition }).collect();
    if old.is_none_or(|old| !says(old, &spec)) {
        first.push(CatalogChange::Collection(spec));
    }
    let mut pieces = segments(state, collection, listed)?.into_iter();
    first.extend(pieces.next());
    commands.extend((!first.is_empty()).then_some(first));
    commands.extend(pieces.map(|piece| vec![piece]));
    Ok(commands)
}

/// The name of a database in the catalogue, where that of the default one is empty.
pub(super) fn database(described: &DescribeCollectionResponse) -> Text {
    Text::cut(if described.db_name == "default" { "" } else { &described.db_name })
}

fn spec(
    collection: CollectionId,
    old: Option<&Collection>,
    listed: &Listed,
) -> Result<CollectionSpec, Error> {
    let described = &listed.described;
    let known =
        |partition: &PartitionId| old.is_some_and(|it| it.partitions.contains_key(partition));
    let new = listed.partitions.iter().filter(|(partition, _)| !known(partition));
    let channels = described.virtual_channel_names.iter().map(|name| channel(name));
    let mut aliases: Vec<Text> = described.aliases.iter().map(|alias| Text::cut(alias)).collect();
    aliases.sort_unstable();
    // Milvus resolves aliases by itself: those beyond our limit are only unknown to our commands.
    aliases.truncate(ALIASES_MAX);
    let (mut name, mut database) = (Text::cut(&described.collection_name), database(described));
    // The catalogue cannot move a loaded collection to another database: its name says where it is.
    if let Some(old) = old.filter(|old| old.database != database) {
        name = Text::cut(&format!("{name} (now in {})", described.db_name));
        (database, aliases) = (old.database.clone(), Vec::new());
    }
    Ok(CollectionSpec {
        collection,
        name,
        aliases,
        database,
        schema: SCHEMA.to_vec(),
        replica_number: 0,
        groups: Vec::new(),
        partitions: new.map(|(partition, name)| (*partition, name.clone())).collect(),
        channels: channels.collect::<Result<_, Error>>()?,
    })
}

fn channel(name: &str) -> Result<ChannelName, Error> {
    ChannelName::new(name).map_err(|error| Error::Unfit(error.to_string()))
}

/// Whether the catalogue has all of it.
fn says(old: &Collection, spec: &CollectionSpec) -> bool {
    (&old.name, &old.aliases) == (&spec.name, &spec.aliases)
        && spec.partitions.is_empty()
        && spec.channels.iter().all(|channel| old.shard_of(channel).is_some())
}

/// Milvus has given the name to another collection: this one was dropped or renamed there, and is
/// known by its id until it is asked for again.
fn renamed(collection: CollectionId, found: &Collection) -> CatalogChange {
    let name = Text::cut(&format!("{} ({})", collection.0, found.name));
    CatalogChange::Collection(CollectionSpec {
        collection,
        name,
        aliases: Vec::new(),
        database: found.database.clone(),
        schema: found.schema.bytes.clone(),
        replica_number: found.replica_number,
        groups: found.groups.clone(),
        partitions: Vec::new(),
        channels: Vec::new(),
    })
}

fn segments(
    state: &State,
    collection: CollectionId,
    listed: &Listed,
) -> Result<Vec<CatalogChange>, Error> {
    let (mut put, mut grow) = (Vec::new(), Vec::new());
    for (info, index) in &listed.fresh {
        let (segment, partition) = (SegmentId(id(info.id)), PartitionId(id(info.partition_id)));
        let channel = channel(&info.insert_channel)?;
        if listed.sealed.contains(&segment) {
            put.push(SegmentSpec {
                segment,
                partition,
                channel,
                rows: id(info.num_of_rows).min(SEGMENT_ROWS_MAX),
                bytes: bytes(info).min(SEGMENT_BYTES_MAX),
                level: SegmentLevel::L1,
                index: *index,
            });
        } else {
            // Its rows follow from what the shard's leader says: see growth.rs.
            grow.push(GrowingSpec { segment, partition, channel, rows: 0 });
        }
    }
    let sealed = state.segments_of(collection).filter(|(_, segment)| segment.is_present());
    let sealed = sealed.map(|(segment, _)| segment).filter(|s| !listed.sealed.contains(s));
    let growing = state.growing_of(collection).filter(|(_, growing)| growing.until == PRESENT);
    let growing = growing.map(|(segment, _)| segment);
    let growing = growing.filter(|s| !listed.growing.contains(s) && !listed.sealed.contains(s));
    let remove: Vec<SegmentId> = sealed.chain(growing).collect();
    let change = |put, grow, remove| CatalogChange::Segments { collection, put, grow, remove };
    let all = put.len().saturating_add(grow.len()).saturating_add(remove.len());
    if all <= CATALOG_SEGMENTS_MAX {
        return Ok((all > 0).then(|| change(put, grow, remove)).into_iter().collect());
    }
    // A part of the change would become a target, and readers would see a part of the rows.
    if state.load(collection).is_some() {
        return Err(Error::Unfit(format!(
            "{all} segments changed at once, and {CATALOG_SEGMENTS_MAX} are allowed while the \
             collection is loaded; release it and load it again"
        )));
    }
    let most = CATALOG_SEGMENTS_MAX;
    let removed = remove.chunks(most).map(|some| change(Vec::new(), Vec::new(), some.to_vec()));
    let sealed = put.chunks(most).map(|some| change(some.to_vec(), Vec::new(), Vec::new()));
    let grown = grow.chunks(most).map(|some| change(Vec::new(), some.to_vec(), Vec::new()));
    Ok(removed.chain(sealed).chain(grown).collect())
}

/// About what it takes in memory: the size of its files.
fn bytes(info: &SegmentInfo) -> u64 {
    let logs = |fields: &[FieldBinlog]| {
        let logs = fields.iter().flat_map(|field| &field.binlogs);
        let logs = logs.filter_map(|raw| Binlog::decode(raw.clone()).ok());
        logs.map(|log| id(log.log_size)).fold(0, u64::saturating_add)
    };
    [&info.binlogs, &info.statslogs, &info.deltalogs]
        .into_iter()
        .map(|fields| logs(fields))
        .fold(0, u64::saturating_add)
}
