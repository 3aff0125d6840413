//! What a query node serves: a channel or a segment of a replica; its name, and what is told of it.
//! What is to be done with it is decided in ledger.rs.
//! Used by the files beside this one, and by whoever implements a query worker.

use std::fmt;

use bytes::Bytes;

use crate::proto::item_key::Item as Wire;
use crate::proto::{ItemDirective, ItemKey};

/// A channel or a segment of a replica. In order: by replica, channels before segments.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ItemId {
    /// Of which replica.
    pub replica_id: u64,
    /// What.
    pub item: Item,
}

/// A channel or a segment.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Item {
    /// Name of a channel; whoever serves it leads its shard.
    Channel(String),
    /// Number of a segment.
    Segment(u64),
}

impl ItemId {
    /// A channel of a replica.
    pub fn channel(replica_id: u64, channel: impl Into<String>) -> Self {
        Self { replica_id, item: Item::Channel(channel.into()) }
    }

    /// A segment of a replica.
    pub const fn segment(replica_id: u64, segment_id: u64) -> Self {
        Self { replica_id, item: Item::Segment(segment_id) }
    }

    /// The name of the channel, if it is one.
    pub fn channel_name(&self) -> Option<&str> {
        match &self.item {
            Item::Channel(name) => Some(name),
            Item::Segment(_) => None,
        }
    }

    /// None: of a kind this version does not know.
    pub(crate) fn from_wire(key: ItemKey) -> Option<Self> {
        let item = match key.item? {
            Wire::Channel(name) => Item::Channel(name),
            Wire::SegmentId(segment) => Item::Segment(segment),
        };
        Some(Self { replica_id: key.replica_id, item })
    }

    pub(crate) fn wire(&self) -> ItemKey {
        let item = match &self.item {
            Item::Channel(name) => Wire::Channel(name.clone()),
            Item::Segment(segment) => Wire::SegmentId(*segment),
        };
        ItemKey { replica_id: self.replica_id, item: Some(item) }
    }
}

impl fmt::Display for ItemId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.item {
            Item::Channel(name) => write!(f, "r{}/{name}", self.replica_id),
            Item::Segment(segment) => write!(f, "r{}/s{segment}", self.replica_id),
        }
    }
}

/// What is wanted of one item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) epoch: u64,
    pub(crate) release: bool,
    pub(crate) content: Content,
    pub(crate) metadata: Bytes,
    /// At which it was told: what is read because of it must not be older.
    pub(crate) revision: u64,
}

/// What is to be loaded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Content {
    /// Collection it belongs to.
    pub collection_id: u64,
    /// Of a segment: its partition.
    pub partition_id: u64,
    /// Of a segment: its channel.
    pub channel: String,
    /// Of a segment.
    pub rows: u64,
    /// Of a segment: memory once it is loaded.
    pub bytes: u64,
    /// Of a segment: it holds deletions only.
    pub level_zero: bool,
    /// Of a segment: its index is finished and is to be loaded.
    pub indexed: bool,
    /// In the background: others come first.
    pub low_priority: bool,
    /// Fields to load; empty: all.
    pub field_ids: Vec<u64>,
}

impl Wanted {
    pub(crate) fn from_wire(directive: ItemDirective, revision: u64) -> Option<(ItemId, Self)> {
        let item = ItemId::from_wire(directive.key?)?;
        let content = Content {
            collection_id: directive.collection_id,
            partition_id: directive.partition_id,
            channel: directive.channel,
            rows: directive.rows,
            bytes: directive.bytes,
            level_zero: directive.level_zero,
            indexed: directive.indexed,
            low_priority: directive.low_priority,
            field_ids: directive.field_ids,
        };
        let (epoch, release) = (directive.epoch, directive.release);
        Some((item, Self { epoch, release, content, metadata: directive.metadata, revision }))
    }
}
