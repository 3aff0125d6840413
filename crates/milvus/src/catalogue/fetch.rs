//! One refresh: asks the root and data coordinators, sorts out what their answers mean together,
//! and records what differs. Called by `Cluster::refresh` alone.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;
use proto::milvus::common::MsgPosition;
use proto::milvus::data::{GetRecoveryInfoResponseV2, SegmentInfo, VchannelInfo};
use proto::milvus::index::IndexInfo;
use proto::milvus::milvus::{CollectionSchema, DescribeCollectionResponse};
use state::State;
use state::catalog::{CatalogChange, PRESENT};
use state::epoch::Revision;
use state::ids::{CollectionId, PartitionId, SegmentId, Text};
use state::serving::command::QueryCommand;

use super::changes::{Listed, changes, database};
use super::{About, Current, Depth};
use crate::cluster::Cluster;
use crate::decide::{Dropped, Listing};
use crate::error::Error;
use crate::found::{METRIC_TYPE, id};
use crate::host::Host;
use crate::readers::is_leaving;

/// The states of a segment in which all its rows are in files: flushed, and about to be called so.
const FLUSHED: [i32; 2] = [4, 5];
/// Types of fields from this one on are vectors.
const FIRST_VECTOR_TYPE: i32 = 100;

/// The segments of a collection, sorted out.
struct Segments {
    sealed: BTreeSet<SegmentId>,
    growing: BTreeSet<SegmentId>,
    /// Those that the catalogue does not have as what they are.
    fresh: Vec<SegmentInfo>,
}

impl<H: Host> Cluster<H> {
    pub(super) async fn fetch(
        &self,
        collection: CollectionId,
        depth: Depth,
        before: Option<&Current>,
    ) -> Result<Current, Error> {
        // A partition that is created while we ask may be in the catalogue and not in the answer.
        let had = partitions_of(&self.host.state(), collection);
        // The root coordinator first: it alone says that the collection is gone.
        let (mut described, shown) =
            tokio::try_join!(self.describe(collection), self.partitions(collection))?;
        let (recovery, indexes) =
            tokio::try_join!(self.recovery(collection), self.indexes(collection))?;
        self.follow_database(collection, &mut described).await?;
        let ids = shown.partition_i_ds.iter().map(|partition| PartitionId(id(*partition)));
        let partitions: BTreeMap<PartitionId, Text> =
            ids.zip(shown.partition_names.iter().map(|name| Text::cut(name))).collect();
        let gone: BTreeSet<_> = had.into_iter().filter(|it| !partitions.contains_key(it)).collect();
        let mut existing = partitions_of(&self.host.state(), collection);
        existing.retain(|partition| !gone.contains(partition));
        existing.extend(partitions.keys());

        let mut channels = channels(&described, &recovery)?;
        self.believe(collection, &channels, &existing)?;
        let Segments { sealed, growing, fresh } =
            self.sort_out(collection, depth, (&recovery, &channels), &existing).await?;
        for channel in channels.values_mut() {
            let is_sealed = |segment: &mut i64| sealed.contains(&SegmentId(id(*segment)));
            let flushed = channel.unflushed_segment_ids.extract_if(.., is_sealed);
            channel.flushed_segment_ids.extend(flushed);
        }
        let known = before.map(|before| &before.finished);
        let finished = self.finished(collection, &indexes, &sealed, known).await?;
        let with_index = |info: SegmentInfo| {
            let index = finished.state_of(SegmentId(id(info.id)));
            (info, index)
        };
        let fresh = fresh.into_iter().map(with_index).collect();
        let about = about(described.schema.clone(), indexes);
        let listed = Listed { described, partitions, gone, sealed, growing, fresh };
        let version = self.put(collection, &listed, &channels).await?;
        self.take_up_indexes(collection, &finished).await?;
        self.record_growth(collection).await?;
        Ok(Current { version, about, channels, finished })
    }

    /// Finds the database of a collection. One that was moved to another one, and that no node has,
    /// leaves the catalogue to enter it again.
    async fn follow_database(
        &self,
        collection: CollectionId,
        described: &mut DescribeCollectionResponse,
    ) -> Result<(), Error> {
        let state = self.host.state();
        // Otherwise namesakes in two databases would take the name from each other forever.
        if described.db_name.is_empty() {
            described.db_name = self.records(&state).database(collection).unwrap_or_default();
        }
        let moved =
            state.collection(collection).is_some_and(|it| it.database != database(described));
        if moved && state.load(collection).is_none() && !is_leaving(&state, collection) {
            let changes = vec![CatalogChange::DropCollection { collection }];
            self.record(QueryCommand::PutCatalog { changes }).await?;
        }
        Ok(())
    }

    /// A data coordinator that has just started may know nothing yet. That a channel has nothing
    /// at all is believed only if Milvus' own records of our segments are gone, too.
    fn believe(
        &self,
        collection: CollectionId,
        channels: &BTreeMap<String, VchannelInfo>,
        partitions: &BTreeSet<PartitionId>,
    ) -> Result<(), Error> {
        let state = self.host.state();
        let Some(found) = state.collection(collection) else { return Ok(()) };
        let is_empty = |channel: &VchannelInfo| {
            channel.flushed_segment_ids.is_empty()
                && channel.unflushed_segment_ids.is_empty()
                && channel.dropped_segment_ids.is_empty()
        };
        let lost = state.segments_of(collection).find(|(segment, record)| {
            let channel = found.channel_of(record.shard).and_then(|it| channels.get(it.as_str()));
            channel.is_some_and(is_empty)
                && record.is_present()
                && partitions.contains(&record.partition)
                && self.records(&state).has_segment(collection, record.partition, *segment)
        });
        lost.map_or(Ok(()), |(segment, _)| {
            Err(Error::Missing(format!("the data coordinator does not list {segment} yet")))
        })
    }

    /// The data coordinator calls a flushed segment unflushed until it has its index. That is right
    /// for one that shard leaders have filled from the channel, but not for one that was imported,
    /// whose rows nobody would serve, nor for one that is sealed and gets another index.
    async fn sort_out(
        &self,
        collection: CollectionId,
        depth: Depth,
        (recovery, channels): (&GetRecoveryInfoResponseV2, &BTreeMap<String, VchannelInfo>),
        partitions: &BTreeSet<PartitionId>,
    ) -> Result<Segments, Error> {
        let state = self.host.state();
        // Segments of a dropped partition are listed for a while longer.
        let exists = |info: &SegmentInfo| partitions.contains(&PartitionId(id(info.partition_id)));
        let flushed = recovery.segments.iter().filter(|info| exists(info));
        let mut sealed: BTreeSet<SegmentId> = flushed.map(|info| SegmentId(id(info.id))).collect();
        let unflushed = channels.values().flat_map(|channel| &channel.unflushed_segment_ids);
        let (again, mut growing): (BTreeSet<SegmentId>, BTreeSet<SegmentId>) = unflushed
            .map(|segment| SegmentId(id(*segment)))
            .partition(|segment| state.segment(collection, *segment).is_some());
        sealed.extend(again);
        let grew = state.growing_of(collection).filter(|(_, growing)| growing.until == PRESENT);
        let grew: BTreeSet<SegmentId> = grew.map(|(segment, _)| segment).collect();
        let mut asked = unknown(&state, collection, &sealed)?;
        asked.extend(growing.iter().filter(|it| depth == Depth::Flushed || !grew.contains(it)));
        let mut fresh = Vec::new();
        for described in self.segments(&asked).await? {
            let (segment, info) = (SegmentId(id(described.info.id)), described.info);
            if !exists(&info) {
                growing.remove(&segment);
                continue;
            }
            if FLUSHED.contains(&info.state) && !info.binlogs.is_empty() {
                growing.remove(&segment);
                sealed.insert(segment);
            }
            if sealed.contains(&segment) || !grew.contains(&segment) {
                fresh.push(info);
            }
        }
        Ok(Segments { sealed, growing, fresh })
    }

    /// Records the changes, and which segments were dropped as of the version that they lead to.
    async fn put(
        &self,
        collection: CollectionId,
        listed: &Listed,
        channels: &BTreeMap<String, VchannelInfo>,
    ) -> Result<Revision, Error> {
        let commands = changes(&self.host.state(), collection, listed)?;
        // Should a change get into the log without our learning of it, nothing is known of then.
        let before = self.memory().dropped.get(&collection).cloned();
        let unsure = Unsure { cluster: self, collection };
        for changes in commands {
            self.record(QueryCommand::PutCatalog { changes }).await?;
        }
        let version = self.host.state().collection(collection).map(|found| found.version);
        let version = version.ok_or_else(|| Error::Missing(format!("{collection} is gone")))?;
        std::mem::forget(unsure);
        let found = self.published.borrow().found.clone();
        let views = found.values().flat_map(|has| channels.keys().flat_map(|it| has.views.get(it)));
        let held: BTreeSet<SegmentId> = views.flat_map(|it| it.growing.keys().copied()).collect();
        let listings = channels.values().map(listing);
        let dropped = Dropped::after(before.as_deref(), version, listings, |it| held.contains(&it));
        self.memory().set_dropped(collection, Some(dropped));
        Ok(version)
    }
}

/// Forgets what was dropped when, on every way out but the one that is sure.
struct Unsure<'a, H: Host> {
    cluster: &'a Cluster<H>,
    collection: CollectionId,
}

impl<H: Host> Drop for Unsure<'_, H> {
    fn drop(&mut self) {
        self.cluster.memory().set_dropped(self.collection, None);
    }
}

fn partitions_of(state: &State, collection: CollectionId) -> BTreeSet<PartitionId> {
    let found = state.collection(collection).into_iter();
    found.flat_map(|found| found.partitions.keys().copied()).collect()
}

/// All channels of the collection: an answer that lacks one says nothing of its segments.
fn channels(
    described: &DescribeCollectionResponse,
    recovery: &GetRecoveryInfoResponseV2,
) -> Result<BTreeMap<String, VchannelInfo>, Error> {
    let by_name = recovery.channels.iter().map(|it| (it.channel_name.clone(), it.clone()));
    let channels: BTreeMap<String, VchannelInfo> = by_name.collect();
    match described.virtual_channel_names.iter().find(|name| !channels.contains_key(*name)) {
        Some(name) => Err(Error::Missing(format!("the data coordinator has no channel {name}"))),
        None => Ok(channels),
    }
}

fn listing(channel: &VchannelInfo) -> Listing {
    let position = MsgPosition::decode(channel.seek_position.clone());
    Listing {
        channel: channel.channel_name.clone(),
        dropped: channel.dropped_segment_ids.iter().map(|it| SegmentId(id(*it))).collect(),
        checkpoint: position.map_or(0, |position| position.timestamp),
    }
}

/// The sealed segments that the catalogue does not have.
///
/// The data coordinator names segments again that it had replaced, for as long as the result of a
/// compaction has no index. While a target has their old records they can't come back.
fn unknown(
    state: &State,
    collection: CollectionId,
    sealed: &BTreeSet<SegmentId>,
) -> Result<Vec<SegmentId>, Error> {
    let mut unknown = Vec::new();
    for segment in sealed {
        match state.segment(collection, *segment) {
            None => unknown.push(*segment),
            Some(known) if known.is_present() => {}
            Some(_) => return Err(Error::Missing(format!("{segment} is back; asking again"))),
        }
    }
    Ok(unknown)
}

fn about(schema: Bytes, indexes: Vec<Bytes>) -> About {
    let fields = CollectionSchema::decode(schema.clone()).unwrap_or_default().fields;
    let is_scalar = |index: &IndexInfo| {
        fields.iter().any(|it| it.field_id == index.field_id && it.data_type < FIRST_VECTOR_TYPE)
    };
    let decoded = indexes.iter().flat_map(|raw| IndexInfo::decode(raw.clone()));
    let mut params = decoded.filter(|index| !is_scalar(index)).flat_map(|it| it.index_params);
    let metric = params.find(|param| param.key == METRIC_TYPE);
    About { schema, metric_type: metric.map(|param| param.value).unwrap_or_default(), indexes }
}
