//! What happened on the query side, in past tense: variants of `event::Event` hold these.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::catalog::publish::PublicationId;
use crate::catalog::{CatalogChange, Opaque, SegmentKey};
use crate::decision::Cause;
use crate::epoch::{Revision, Timestamp};
use crate::garbage::Mark;
use crate::groups::GroupConfig;
use crate::ids::{
    ChannelName, CollectionId, GroupName, NodeId, NodeName, ReplicaId, SegmentId, Shard, Text,
};
use crate::items::decision::ItemAction;
use crate::items::reservation::Reservation;
use crate::items::suspects::{CollectionItem, Death, SuspectStatus};
use crate::items::{FailureKind, ItemKey, ShardKey};
use crate::loads::demand::{Decision, Marked};
use crate::loads::replica::{Members, Replica};
use crate::loads::{Load, Target};
use crate::node::NodeRef;
use crate::overrides::switch::Checker;

/// An item that was told to be loaded, or no longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlacedItem {
    pub key: ItemKey,
    /// What is to happen.
    pub action: ItemAction,
    pub cause: Cause,
}

/// What happened on the query side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryEvent {
    /// The catalogue changed, all of it together.
    CatalogChanged {
        /// In this order.
        changes: Arc<Vec<CatalogChange>>,
    },
    /// A resource group is there, or has other settings.
    GroupPut {
        name: GroupName,
        /// All of them.
        config: Arc<GroupConfig>,
    },
    /// A resource group is gone.
    GroupDropped { name: GroupName },
    /// A node is in this group from now on.
    NodeJoinedGroup { node: NodeId, group: GroupName },
    /// A node is in no group any more.
    NodeLeftGroup {
        node: NodeId,
        /// Which group it was in.
        group: GroupName,
    },
    /// A collection is to be served, or to be served otherwise.
    LoadChanged {
        /// As it is now.
        load: Arc<Load>,
    },
    /// A replica is there, or is otherwise.
    ReplicaPut {
        /// As it is now.
        replica: Arc<Replica>,
    },
    /// A replica is gone, with all it served.
    ReplicaRemoved { replica: ReplicaId },
    /// A replica serves everything for the first time.
    ReplicaServes { replica: ReplicaId },
    /// Another target is being prepared, or none.
    NextTargetSet {
        collection: CollectionId,
        /// Which; none: what readers see is what there is.
        target: Option<Target>,
    },
    /// What was prepared is what readers see.
    TargetPromoted { collection: CollectionId },
    /// Everything of a collection is served for the first time.
    CollectionLoaded { collection: CollectionId },
    /// A load was given up.
    LoadFailed { collection: CollectionId, reason: Text },
    /// A collection is no longer to be served.
    CollectionReleased { collection: CollectionId },
    /// A decision placed items.
    ItemsPlaced {
        /// Revision it was computed from.
        basis: Revision,
        /// In its order.
        items: Vec<PlacedItem>,
    },
    /// A node serves items that it was told to load.
    ItemsServed {
        node: NodeId,
        /// Ascending.
        keys: Vec<ItemKey>,
    },
    /// A node has released copies.
    ItemsReleased {
        node: NodeId,
        /// Ascending.
        keys: Vec<ItemKey>,
    },
    /// A node could not load an item: it cools down for it.
    ItemFailed {
        key: ItemKey,
        node: NodeId,
        kind: FailureKind,
        /// Failed loads in a row.
        attempts: u32,
        /// The node may get it again from then on.
        cooldown_until: Timestamp,
        /// In the words of the node, or what was missed.
        reason: Text,
    },
    /// A node is gone, with all it had.
    ItemsLost {
        node: NodeId,
        /// How many items it served.
        served: u32,
    },
    /// The leader of a shard knows everything up to a revision.
    ViewAcked {
        shard: ShardKey,
        /// Up to where.
        revision: Revision,
    },
    /// A node gets nothing until then: it had no room left.
    NodeExhausted {
        node: NodeId,
        /// Until when.
        until: Timestamp,
    },
    /// What a node can hold changed.
    CapacityChanged {
        node: NodeRef,
        /// In bytes.
        bytes: u64,
        /// Processors; 0: not known.
        cpus: u32,
    },
    /// A stage of the planner was turned off or on.
    SwitchSet { checker: Checker, active: bool, reason: Text },
    /// The nodes a replica may use are others.
    MembersSet {
        replica: ReplicaId,
        /// Which nodes of its group.
        members: Members,
    },
    /// The streaming nodes a replica may use are others.
    StreamingSet {
        replica: ReplicaId,
        /// Ascending.
        nodes: Vec<NodeId>,
    },
    /// From this version of the catalogue on, the sealed segments of a shard end at this position.
    PositionPublished {
        collection: CollectionId,
        shard: Shard,
        id: PublicationId,
        position: Opaque,
    },
    /// Consecutive ids were handed out.
    IdsAllocated { first: u64, count: u32 },
    /// A node has loaded deletions of a shard that it is taking over.
    ItemsStaged { node: NodeId, keys: Vec<ItemKey> },
    /// An item waits for the rest of a hand-over, and its timeout begins anew.
    ItemDeadlineExtended { key: ItemKey },
    /// A worker is to get these items back.
    ItemsReserved { name: NodeName, reservation: Arc<Reservation> },
    /// Nothing is reserved for this worker any more.
    ReservationEnded { name: NodeName },
    /// Items of a node are more or less busy than was recorded.
    ItemLoadsChanged { node: NodeId, loads: Vec<(ItemKey, u64)> },
    /// A node died while it was loading these items.
    ItemsSuspected {
        death: Arc<Death>,
        /// Each with whether the load was its trial.
        items: Vec<(CollectionItem, bool)>,
    },
    /// No node gets this item until then.
    ItemQuarantined { item: CollectionItem, until: Timestamp },
    /// The item may be tried again at once.
    QuarantineLifted { item: CollectionItem },
    /// The item is no suspect, since its node died with a whole zone.
    ItemExcused { item: CollectionItem },
    /// The item is no suspect, since its trial failed without killing the node.
    ItemAcquitted { key: ItemKey },
    /// What has been unneeded since the horizon may be deleted.
    GarbageAged { horizon: Option<Timestamp>, channels: Vec<ChannelLook> },
    /// These were deleted; channels up to the mark of that time.
    GarbageConfirmed { segments: Vec<SegmentKey>, channels: Vec<(ChannelName, Timestamp)> },
    /// The list of garbage was turned off, with this many segments on it.
    GarbageForgotten { segments: u64 },
    /// Segments are in storage that the group did not know.
    OrphansFound { orphans: Vec<(SegmentKey, Opaque)> },
    /// A collection or database has another mark for loading on demand, or none.
    OnDemandSet { what: Marked, on_demand: Option<bool> },
    /// Why the events before this one have loaded or released the collection.
    DemandDecided { collection: CollectionId, decision: Decision },
    /// These were searched repeatedly while they were loaded.
    CollectionsHot { collections: Vec<CollectionId> },
    /// A writer has removed these, so no put may bring them back.
    SegmentIdsRetired { of: CollectionId, segments: Vec<SegmentId> },
    /// These have rows of a collection that is being dropped, so no other may have them.
    ChannelNamesRetired { of: CollectionId, channels: Vec<ChannelName> },
    /// The owner of these data channels died soon after it got them.
    ChannelsSuspected { death: Arc<Death>, channels: Vec<ChannelName>, status: SuspectStatus },
    /// These data channels may be tried again at once.
    ChannelsRetried { channels: Vec<ChannelName> },
    /// The put with this hash has replaced segments, so a repeat of it is no error.
    SegmentsRewritten { collection: CollectionId, hash: [u8; 16] },
    /// Segments of several shards have changed together, so rows may have moved between them.
    LayoutChanged { collection: CollectionId },
}

/// What was found unneeded of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelLook {
    pub channel: ChannelName,
    /// None: no more than before.
    pub mark: Option<Mark>,
    /// Whether more of it will be unneeded without any further publication.
    pub is_behind: bool,
}

impl QueryEvent {
    /// The name of the variant.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::CatalogChanged { .. } => "CatalogChanged",
            Self::GroupPut { .. } => "GroupPut",
            Self::GroupDropped { .. } => "GroupDropped",
            Self::NodeJoinedGroup { .. } => "NodeJoinedGroup",
            Self::NodeLeftGroup { .. } => "NodeLeftGroup",
            Self::LoadChanged { .. } => "LoadChanged",
            Self::ReplicaPut { .. } => "ReplicaPut",
            Self::ReplicaRemoved { .. } => "ReplicaRemoved",
            Self::ReplicaServes { .. } => "ReplicaServes",
            Self::NextTargetSet { .. } => "NextTargetSet",
            Self::TargetPromoted { .. } => "TargetPromoted",
            Self::CollectionLoaded { .. } => "CollectionLoaded",
            Self::LoadFailed { .. } => "LoadFailed",
            Self::CollectionReleased { .. } => "CollectionReleased",
            Self::ItemsPlaced { .. } => "ItemsPlaced",
            Self::ItemsServed { .. } => "ItemsServed",
            Self::ItemsReleased { .. } => "ItemsReleased",
            Self::ItemFailed { .. } => "ItemFailed",
            Self::ItemsLost { .. } => "ItemsLost",
            Self::ViewAcked { .. } => "ViewAcked",
            Self::NodeExhausted { .. } => "NodeExhausted",
            Self::CapacityChanged { .. } => "CapacityChanged",
            Self::SwitchSet { .. } => "SwitchSet",
            Self::MembersSet { .. } => "MembersSet",
            Self::StreamingSet { .. } => "StreamingSet",
            Self::PositionPublished { .. } => "PositionPublished",
            Self::IdsAllocated { .. } => "IdsAllocated",
            Self::ItemsStaged { .. } => "ItemsStaged",
            Self::ItemDeadlineExtended { .. } => "ItemDeadlineExtended",
            Self::ItemsReserved { .. } => "ItemsReserved",
            Self::ReservationEnded { .. } => "ReservationEnded",
            Self::ItemLoadsChanged { .. } => "ItemLoadsChanged",
            Self::ItemsSuspected { .. } => "ItemsSuspected",
            Self::ItemQuarantined { .. } => "ItemQuarantined",
            Self::QuarantineLifted { .. } => "QuarantineLifted",
            Self::ItemExcused { .. } => "ItemExcused",
            Self::ItemAcquitted { .. } => "ItemAcquitted",
            Self::GarbageAged { .. } => "GarbageAged",
            Self::GarbageConfirmed { .. } => "GarbageConfirmed",
            Self::GarbageForgotten { .. } => "GarbageForgotten",
            Self::OrphansFound { .. } => "OrphansFound",
            Self::OnDemandSet { .. } => "OnDemandSet",
            Self::DemandDecided { .. } => "DemandDecided",
            Self::CollectionsHot { .. } => "CollectionsHot",
            Self::SegmentIdsRetired { .. } => "SegmentIdsRetired",
            Self::ChannelNamesRetired { .. } => "ChannelNamesRetired",
            Self::ChannelsSuspected { .. } => "ChannelsSuspected",
            Self::ChannelsRetried { .. } => "ChannelsRetried",
            Self::SegmentsRewritten { .. } => "SegmentsRewritten",
            Self::LayoutChanged { .. } => "LayoutChanged",
        }
    }

    /// What it holds beside itself, in bytes, about.
    pub(crate) fn held_about(&self) -> usize {
        let many = |count: usize, each: usize| count.saturating_mul(each);
        match self {
            Self::CatalogChanged { changes } => {
                changes.iter().map(CatalogChange::held_about).fold(0, usize::saturating_add)
            }
            Self::ItemsPlaced { items, .. } => {
                many(items.len(), core::mem::size_of::<PlacedItem>())
            }
            Self::ItemsServed { keys, .. }
            | Self::ItemsReleased { keys, .. }
            | Self::ItemsStaged { keys, .. } => many(keys.len(), core::mem::size_of::<ItemKey>()),
            Self::LoadChanged { load } => many(load.partitions.len(), 64).saturating_add(512),
            Self::StreamingSet { nodes, .. } => many(nodes.len(), 8),
            Self::MembersSet { members: Members::Listed(nodes), .. } => many(nodes.len(), 8),
            Self::PositionPublished { position, .. } => position.0.len(),
            Self::ItemsReserved { reservation, .. } => many(reservation.items.len(), 48),
            Self::ItemLoadsChanged { loads, .. } => many(loads.len(), 32),
            Self::ItemsSuspected { items, .. } => many(items.len(), 32).saturating_add(256),
            Self::GarbageAged { channels, .. } => {
                let positions =
                    channels.iter().filter_map(|it| it.mark.as_ref()?.position.as_ref());
                positions.map(|it| it.0.len()).fold(many(channels.len(), 96), usize::saturating_add)
            }
            Self::GarbageConfirmed { segments, channels } => {
                many(segments.len(), 16).saturating_add(many(channels.len(), 64))
            }
            Self::OrphansFound { orphans } => {
                let metadata = orphans.iter().map(|(_, it)| it.0.len());
                metadata.fold(many(orphans.len(), 40), usize::saturating_add)
            }
            Self::CollectionsHot { collections } => many(collections.len(), 8),
            Self::SegmentIdsRetired { segments, .. } => many(segments.len(), 8),
            Self::ChannelNamesRetired { channels, .. }
            | Self::ChannelsSuspected { channels, .. }
            | Self::ChannelsRetried { channels } => many(channels.len(), 64),
            _ => 256,
        }
    }

    /// The one node it is about, if it names one.
    #[must_use]
    pub const fn node(&self) -> Option<NodeId> {
        match self {
            Self::NodeJoinedGroup { node, .. }
            | Self::NodeLeftGroup { node, .. }
            | Self::ItemsServed { node, .. }
            | Self::ItemsReleased { node, .. }
            | Self::ItemFailed { node, .. }
            | Self::ItemsLost { node, .. }
            | Self::ItemsStaged { node, .. }
            | Self::ItemLoadsChanged { node, .. }
            | Self::NodeExhausted { node, .. } => Some(*node),
            Self::CapacityChanged { node, .. } => Some(node.node),
            _ => None,
        }
    }
}
