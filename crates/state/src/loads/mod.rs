//! A load: a collection that is, or is to be, served; its targets. Handlers are in `loading`, what
//! follows from acknowledgements in `settle`.

pub mod demand;
mod evolve;
pub(crate) mod progress;
pub mod replica;
pub(crate) mod request;
mod reshape;
mod room;
mod scale;
pub mod served;
pub(crate) mod settle;
pub mod timeout;
pub(crate) mod update;
pub(crate) mod wanted;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::catalog::{Channel, Growing, Segment};
use crate::epoch::{Revision, Timestamp};
use crate::ids::{CollectionId, GroupName, PartitionId, ReplicaId, Text};
use crate::loads::replica::Priority;

/// A version of the catalogue of one collection, cut to the loaded partitions. It has every
/// segment with `since <= version < until` of these partitions: two numbers instead of two lists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Revision of the catalogue; never falls from one target to the next.
    pub version: Revision,
    /// Revision at which the target was made; two targets of one version can differ in partitions.
    pub made: Revision,
    /// Log time at which it was made.
    pub made_at: Timestamp,
    /// Ascending.
    pub partitions: Arc<Vec<PartitionId>>,
}

impl Target {
    /// Whether the segment is part of it.
    #[must_use]
    pub fn has(&self, segment: &Segment) -> bool {
        segment.since <= self.version
            && self.version < segment.until
            && self.has_partition(segment.partition)
    }

    /// Whether the growing segment is part of it.
    #[must_use]
    pub fn has_growing(&self, growing: &Growing) -> bool {
        growing.since <= self.version
            && self.version < growing.until
            && self.has_partition(growing.partition)
    }

    /// Whether the channel is part of it.
    #[must_use]
    pub fn has_channel(&self, channel: &Channel) -> bool {
        channel.since <= self.version
    }

    /// Whether the partition is part of it.
    #[must_use]
    pub fn has_partition(&self, partition: PartitionId) -> bool {
        self.partitions.binary_search(&partition).is_ok()
    }
}

/// Where a load stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LoadStatus {
    /// Not everything was served yet.
    Loading,
    /// Everything is served, or was once.
    Loaded,
}

/// A collection that is, or is to be, served.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    pub collection: CollectionId,
    /// Replicas wanted; those that are being given up are not counted.
    pub replica_number: u32,
    /// Set when a request named the number: changes of the group-wide number leave it alone.
    pub user_specified: bool,
    /// Fields to load; empty: all.
    pub fields: Vec<u64>,
    /// Of the replicas that a request makes.
    pub priority: Priority,
    /// Partitions wanted, and whether each was served once.
    pub partitions: BTreeMap<PartitionId, LoadStatus>,
    /// Whether partitions that are created later are loaded as well.
    pub whole: bool,
    /// Its replicas, ascending.
    pub replicas: Vec<ReplicaId>,
    /// Where it stands.
    pub status: LoadStatus,
    /// Log time of the last progress: an item served, a target reached.
    pub progress_at: Timestamp,
    /// What is being prepared.
    pub next: Option<Target>,
    /// What readers may see.
    pub current: Option<Target>,
    /// Revision of the request that made or changed it last.
    pub requested: Revision,
}

/// A load that was given up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedLoad {
    /// When.
    pub at: Timestamp,
    /// Why: what was missing and what was last heard of it.
    pub reason: Text,
}

/// What a request to load asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRequest {
    /// Which collection.
    pub collection: CollectionId,
    /// Which partitions; empty: all, and those created later.
    pub partitions: Vec<PartitionId>,
    /// How many replicas; 0: as the collection, its database or the group-wide settings say, or 1.
    pub replica_number: u32,
    /// Into which groups: none, one, or one for each replica.
    pub groups: Vec<GroupName>,
    /// Of the replicas that are made.
    pub priority: Priority,
    /// Fields to load; empty: all.
    pub fields: Vec<u64>,
}

/// Another number of replicas, or other groups, for loaded collections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadUpdate {
    /// Which; those not loaded are left out.
    pub collections: Vec<CollectionId>,
    /// 0: as it is.
    pub replica_number: u32,
    /// None: as they are.
    pub groups: Vec<GroupName>,
}

impl Load {
    /// The target that searches in the shard of this channel see: the current one, or what is being
    /// prepared as long as the current one does not have the channel. None: there is neither.
    #[must_use]
    pub fn searched(&self, channel: &Channel) -> Option<&Target> {
        let current = self.current.as_ref().filter(|target| target.has_channel(channel));
        current.or_else(|| self.next.as_ref().filter(|target| target.has_channel(channel)))
    }

    /// Whether the current target has all that the catalogue had at the last request. Under steady
    /// writes there is always a next target, so that alone cannot tell.
    #[must_use]
    pub fn is_refreshed(&self) -> bool {
        let recent = |current: &Target| self.next.is_none() || current.version >= self.requested;
        self.current.as_ref().is_some_and(recent)
    }

    /// Whether something that was asked for was never served yet.
    #[must_use]
    pub fn is_loading(&self) -> bool {
        self.status == LoadStatus::Loading
            || self.partitions.values().any(|status| *status == LoadStatus::Loading)
    }
}
