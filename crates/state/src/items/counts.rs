//! What is derived from the records of the query side: who has what, what is lacking, what is due.
//! Everything here can be recomputed, and is after a restore. Holds no rule.

use alloc::vec::Vec;

use imbl::{OrdMap, OrdSet};

use crate::DenseMap;
use crate::catalog::{Segment, SegmentKey};
use crate::epoch::{AssignmentEpoch, Revision, Timestamp};
use crate::ids::{ChannelName, CollectionId, GroupName, NodeId, ReplicaId, Shard, Text};
use crate::items::{CopyKey, Item, ItemKey, ShardKey};
use crate::loads::Load;
use crate::maps::Change;

/// What a node is told about an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Told {
    /// Of the directive.
    pub epoch: AssignmentEpoch,
    /// Whether it is to be released; else it is to be loaded and served.
    pub release: bool,
}

/// What one node has, or is told to load.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeItems {
    /// Everything it is told.
    pub items: DenseMap<ItemKey, Told>,
    /// Memory of all of it, in bytes: served, being loaded, not yet released.
    pub bytes: u64,
    /// Memory of what is no longer wanted there, in bytes; part of the above.
    pub leaving: u64,
    /// Rows of the segments it serves or loads.
    pub rows: u64,
    /// Segments it serves or loads.
    pub segments: u32,
    /// Channels it serves or loads.
    pub channels: u32,
    /// Items it is loading.
    pub loading: u32,
}

/// Numbers of one shard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShardCounts {
    /// In the current target.
    pub current: u32,
    /// In the next target.
    pub next: u32,
    /// In either.
    pub any: u32,
}

impl ShardCounts {
    pub(crate) fn count(&mut self, needed: Needed, change: Change) {
        for (number, counts) in [
            (&mut self.current, needed.current),
            (&mut self.next, needed.next),
            (&mut self.any, needed.any()),
        ] {
            if counts {
                change.count(number, 1);
            }
        }
    }
}

/// Which targets an item is part of.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Needed {
    /// The current one.
    pub current: bool,
    /// The next one.
    pub next: bool,
}

impl Needed {
    /// Whether it is part of any.
    #[must_use]
    pub const fn any(self) -> bool {
        self.current || self.next
    }

    /// What the targets of a load say of a segment.
    #[must_use]
    pub fn segment(load: &Load, segment: &Segment) -> Self {
        Self {
            current: load.current.as_ref().is_some_and(|target| target.has(segment)),
            next: load.next.as_ref().is_some_and(|target| target.has(segment)),
        }
    }

    pub(crate) fn channel(load: &Load, channel: &crate::catalog::Channel) -> Self {
        Self {
            current: load.current.as_ref().is_some_and(|target| target.has_channel(channel)),
            next: load.next.as_ref().is_some_and(|target| target.has_channel(channel)),
        }
    }
}

/// What one replica has on one node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Held {
    /// Copies in whatever state.
    pub(crate) copies: u32,
    /// Memory of those that are wanted there, in bytes.
    pub(crate) bytes: u64,
}

/// Memory that one replica needs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Need {
    /// For everything, in bytes.
    pub(crate) bytes: u64,
    /// For the largest segment, in bytes.
    pub(crate) largest: u64,
}

/// What one replica serves, by shard: its channel counts as one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicaCounts {
    /// Items that are served.
    pub served: Vec<ShardCounts>,
    /// Items that have a place: `any` is what the planner needs to know.
    pub placed: Vec<ShardCounts>,
}

/// All that is derived.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) names: OrdMap<(Text, Text), CollectionId>,
    pub(crate) channels: OrdMap<ChannelName, (CollectionId, Shard)>,
    /// Segments that the catalogue has no more.
    pub(crate) retired: OrdSet<SegmentKey>,
    pub(crate) groups: OrdMap<GroupName, OrdSet<NodeId>>,
    pub(crate) group_replicas: OrdMap<GroupName, OrdSet<ReplicaId>>,
    /// Replicas that list the node.
    pub(crate) listed: OrdMap<NodeId, OrdSet<ReplicaId>>,
    pub(crate) nodes: OrdMap<NodeId, NodeItems>,
    pub(crate) held: OrdMap<(ReplicaId, NodeId), Held>,
    /// Loads of channels that run, by the time they began.
    pub(crate) pending_channels: OrdSet<(Timestamp, ItemKey)>,
    /// Loads of segments that run, by the time they began.
    pub(crate) pending_segments: OrdSet<(Timestamp, ItemKey)>,
    /// Items moved because of drain or balance that are not there yet.
    pub(crate) moving: u32,
    pub(crate) replicas: OrdMap<ReplicaId, ReplicaCounts>,
    pub(crate) wanted: OrdMap<CollectionId, Vec<ShardCounts>>,
    /// What one replica needs for what the targets name; none: nothing.
    pub(crate) needs: OrdMap<CollectionId, Need>,
    /// Memory that all replicas of a group need that are not given up, in bytes: what is promised,
    /// be it there, on its way, or without a place yet.
    pub(crate) promised: OrdMap<GroupName, u64>,
    /// Replicas of which something has no place.
    pub(crate) lacking: OrdSet<ReplicaId>,
    /// Loads that are not complete, by their last progress.
    pub(crate) loading: OrdSet<(Timestamp, CollectionId)>,
    /// Next targets that the catalogue has left behind, by the time they were made.
    pub(crate) preparing: OrdSet<(Timestamp, CollectionId)>,
    pub(crate) leaving: OrdMap<ShardKey, OrdSet<CopyKey>>,
    /// All copies that wait to be released, by what they are copies of.
    pub(crate) leaving_items: OrdSet<(CollectionId, Item, ReplicaId, NodeId)>,
    /// Removed segments that have no copy, by the time since which that is so.
    pub(crate) unneeded: OrdSet<(Timestamp, SegmentKey)>,
    /// Segments by their metadata; none: no garbage is collected.
    pub(crate) files: Option<crate::garbage::Files>,
    /// Channels by the times of their marks.
    pub(crate) marks: OrdMap<Timestamp, OrdSet<ChannelName>>,
    /// Channels that have moved on since their last mark, by the time since which that is so.
    pub(crate) behind: OrdSet<(Timestamp, ChannelName)>,
    /// The names of dropped channels, the oldest first.
    pub(crate) retired_channels: OrdSet<(Revision, ChannelName)>,
    /// Items for which a node cools down.
    pub(crate) cooling: OrdMap<NodeId, OrdSet<ItemKey>>,
    /// Items whose index was finished after they were loaded.
    pub(crate) unindexed: OrdSet<ItemKey>,
    /// Segments of deletions that have a place.
    pub(crate) deletions: OrdSet<ItemKey>,
    /// Pinned items, by the end of their pins.
    pub(crate) pin_ends: OrdSet<(Timestamp, ItemKey)>,
    /// Of all items that have a reported load.
    pub(crate) total_load: u128,
}

/// What is known of an item beside its place.
#[derive(Debug, Clone, Copy)]
pub(crate) struct About {
    pub(crate) collection: CollectionId,
    pub(crate) shard: Shard,
    pub(crate) bytes: u64,
    pub(crate) rows: u64,
    pub(crate) needed: Needed,
    pub(crate) indexed: AssignmentEpoch,
    pub(crate) deletions: bool,
}

/// All keys of a collection.
pub(crate) fn range_of(collection: CollectionId) -> core::ops::RangeInclusive<SegmentKey> {
    let key = |segment| SegmentKey { collection, segment: crate::ids::SegmentId(segment) };
    key(0)..=key(u64::MAX)
}
