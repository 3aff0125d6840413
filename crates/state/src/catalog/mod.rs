//! The catalogue: what collections, partitions, channels and segments there are. It is the source
//! of every target. The handler that changes it is `put`.

pub mod edit;
mod evolve;
pub mod publish;
pub(crate) mod put;
pub mod retired;
pub mod rewrite;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::epoch::Revision;
use crate::ids::{ChannelName, CollectionId, GroupName, PartitionId, SegmentId, Shard, Text};

/// A collection as the catalogue knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Collection {
    /// Unique in the database.
    pub name: Text,
    /// Other names, ascending.
    pub aliases: Vec<Text>,
    /// Database it belongs to; empty: the default one.
    pub database: Text,
    /// Opaque; kept unread, handed to workers as it is. Not in this record: see
    /// [`Schema`].
    pub schema: Arc<Schema>,
    /// Replicas to load if a request does not say how many; 0: ask the database, then the group.
    pub replica_number: u32,
    /// Resource groups to load into if a request names none.
    pub groups: Vec<GroupName>,
    /// Partitions by id.
    pub partitions: BTreeMap<PartitionId, Text>,
    /// Channels in the order of their shards; a shard keeps its number for ever.
    pub channels: Vec<Channel>,
    /// Revision of the last change of what a target is made from.
    pub version: Revision,
}

/// Opaque bytes of a schema.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schema {
    /// Unread.
    #[serde(with = "crate::octets")]
    pub bytes: Vec<u8>,
}

/// Bytes that are kept for workers and never read here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opaque(#[serde(with = "crate::octets")] pub Vec<u8>);

/// A channel of a collection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Channel {
    /// Unique in the catalogue.
    pub name: ChannelName,
    /// Revision that added it: later targets have it.
    pub since: Revision,
}

/// What a sealed segment holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SegmentLevel {
    /// Deletions; served where its shard leader is.
    L0,
    /// Rows, as flushed.
    L1,
    /// Rows, clustered.
    L2,
}

/// How far the index of a segment is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IndexState {
    /// None is wanted.
    None,
    /// Wanted and not finished; the segment is served by brute force.
    Building,
    /// Finished: a worker that loaded the segment before has to load the index.
    Built,
}

/// A sealed segment. In every target with `since <= version < until`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    /// Its partition.
    pub partition: PartitionId,
    /// Rows in it.
    pub rows: u64,
    /// Memory it takes once loaded, in bytes.
    pub bytes: u64,
    /// Revision that added it.
    pub since: Revision,
    /// Revision that removed it; the largest number: it is there.
    pub until: Revision,
    /// Revision at which its index was last finished; 0: never.
    pub indexed: Revision,
    /// Its channel.
    pub shard: Shard,
    /// What it holds.
    pub level: SegmentLevel,
    /// How far its index is.
    pub index: IndexState,
}

/// The end of a segment that has none yet.
pub const PRESENT: Revision = Revision(u64::MAX);

impl Segment {
    /// Whether the catalogue still has it.
    #[must_use]
    pub fn is_present(&self) -> bool {
        self.until == PRESENT
    }
}

/// A growing segment: served by the leader of its shard, part of no assignment of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growing {
    /// Its partition.
    pub partition: PartitionId,
    /// Its channel.
    pub shard: Shard,
    /// Rows so far.
    pub rows: u64,
    /// Revision that added it.
    pub since: Revision,
    /// Revision that removed it, most often by handing it off to a sealed one.
    pub until: Revision,
}

/// Key of a segment: its collection first, so that a collection is a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SegmentKey {
    pub collection: CollectionId,
    /// Which segment.
    pub segment: SegmentId,
}

/// Properties of a database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    /// As [`Collection::replica_number`].
    pub replica_number: u32,
    /// As [`Collection::groups`].
    pub groups: Vec<GroupName>,
}

/// A sealed segment to be put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentSpec {
    /// Which segment.
    pub segment: SegmentId,
    /// Its partition; must be known.
    pub partition: PartitionId,
    /// Its channel; must be one of the collection.
    pub channel: ChannelName,
    /// At most [`crate::limits::SEGMENT_ROWS_MAX`].
    pub rows: u64,
    /// At most [`crate::limits::SEGMENT_BYTES_MAX`].
    pub bytes: u64,
    /// What it holds.
    pub level: SegmentLevel,
    /// How far its index is.
    pub index: IndexState,
}

/// A growing segment to be put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrowingSpec {
    /// Which segment.
    pub segment: SegmentId,
    /// Its partition; must be known.
    pub partition: PartitionId,
    /// Its channel; must be one of the collection.
    pub channel: ChannelName,
    /// At most [`crate::limits::SEGMENT_ROWS_MAX`].
    pub rows: u64,
}

/// A collection to be put: new, or with other content under the same id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectionSpec {
    /// Supplied by the caller.
    pub collection: CollectionId,
    /// Unique in the database; not empty.
    pub name: Text,
    /// Other names.
    pub aliases: Vec<Text>,
    /// Database it belongs to; empty: the default one.
    pub database: Text,
    /// Opaque; at most [`crate::limits::SCHEMA_BYTES_MAX`].
    #[serde(with = "crate::octets")]
    pub schema: Vec<u8>,
    /// See [`Collection::replica_number`].
    pub replica_number: u32,
    /// See [`Collection::groups`].
    pub groups: Vec<GroupName>,
    /// Partitions to be known; those not named stay.
    pub partitions: Vec<(PartitionId, Text)>,
    /// Channels to be known; those not named stay.
    pub channels: Vec<ChannelName>,
}

/// One change of the catalogue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogChange {
    /// Properties of a database.
    Database {
        /// Its name; empty: the default one.
        name: Text,
        /// All of them.
        properties: Database,
    },
    /// A collection is put.
    Collection(CollectionSpec),
    /// A partition is put.
    Partition {
        collection: CollectionId,
        partition: PartitionId,
        /// Its name; not empty.
        name: Text,
    },
    /// A partition is dropped with its segments; a loaded one is released with the next target.
    DropPartition { collection: CollectionId, partition: PartitionId },
    /// Segments change together: compaction, flush, hand-off of growing ones, new rows, new index.
    Segments {
        collection: CollectionId,
        /// Sealed segments that are there from now on; one that is known may change its index.
        put: Vec<SegmentSpec>,
        /// Growing segments that are there from now on, or have other rows.
        grow: Vec<GrowingSpec>,
        /// Segments, sealed or growing, that later targets do not have. Unknown ones are no error.
        remove: Vec<SegmentId>,
    },
    /// A collection is dropped; it must be released before.
    DropCollection { collection: CollectionId },
    /// Sealed segments that the same command adds get bytes for whoever loads them; level 8.
    Metadata { collection: CollectionId, metadata: Vec<(SegmentId, Opaque)> },
}

impl Collection {
    /// The shard of a channel.
    #[must_use]
    pub fn shard_of(&self, channel: &ChannelName) -> Option<Shard> {
        let channels = (0_u16..).map(Shard).zip(&self.channels);
        let mut found = channels.filter(|(_, found)| found.name == *channel);
        found.next().map(|(shard, _)| shard)
    }

    /// The channel of a shard.
    #[must_use]
    pub fn channel_of(&self, shard: Shard) -> Option<&ChannelName> {
        self.channels.get(shard.index()).map(|channel| &channel.name)
    }
}

impl CatalogChange {
    /// What it holds, in bytes, about.
    pub(crate) fn held_about(&self) -> usize {
        let segment = core::mem::size_of::<SegmentSpec>().saturating_add(64);
        match self {
            Self::Collection(spec) => spec.schema.len().saturating_add(1_024),
            Self::Segments { put, grow, remove, .. } => put
                .len()
                .saturating_add(grow.len())
                .saturating_mul(segment)
                .saturating_add(remove.len().saturating_mul(8)),
            Self::Metadata { metadata, .. } => {
                metadata.iter().map(|(_, bytes)| bytes.0.len()).fold(256, usize::saturating_add)
            }
            _ => 256,
        }
    }
}
