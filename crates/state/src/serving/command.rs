//! Commands about the query side: what may stand in the log. Variants are only ever appended.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::catalog::edit::CollectionEdit;
use crate::catalog::publish::Publication;
use crate::catalog::{CatalogChange, Opaque, SegmentKey};
use crate::epoch::Timestamp;
use crate::groups::GroupConfig;
use crate::ids::{ChannelName, CollectionId, GroupName, NodeName, PartitionId, Text};
use crate::items::decision::{Arrangement, ItemDecision};
use crate::items::{ItemAck, ItemKey, ViewAck};
use crate::loads::demand::DemandCommand;
use crate::loads::timeout::QueryTimeout;
use crate::loads::{LoadRequest, LoadUpdate};
use crate::node::NodeRef;
use crate::overrides::switch::Checker;

/// What a command about the query side asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryCommand {
    /// The catalogue changes, all or none.
    PutCatalog {
        /// In this order.
        changes: Vec<CatalogChange>,
    },
    /// A resource group is made.
    CreateGroup { name: GroupName, config: GroupConfig },
    /// Resource groups get other settings, all or none.
    UpdateGroups {
        /// All settings of each.
        configs: BTreeMap<GroupName, GroupConfig>,
    },
    /// A resource group is dropped.
    DropGroup { name: GroupName },
    /// A group asks for nodes less, another for as many more.
    TransferNodes {
        /// Which gives.
        from: GroupName,
        /// Which gets.
        to: GroupName,
        count: u32,
    },
    /// Replicas of a collection go to another group.
    TransferReplicas {
        collection: CollectionId,
        /// From where.
        from: GroupName,
        /// To where.
        to: GroupName,
        count: u32,
    },
    /// A collection, or partitions of it, are to be served.
    Load(LoadRequest),
    /// A collection, or partitions of it, are no longer to be served.
    Release {
        collection: CollectionId,
        /// Which partitions; empty: all of it.
        partitions: Vec<PartitionId>,
    },
    /// Loaded collections get another number of replicas or other groups.
    UpdateLoad(LoadUpdate),
    /// A partition that was created after its collection was loaded is to be served.
    SyncPartition { collection: CollectionId, partition: PartitionId },
    /// The next target is made anew.
    RefreshTarget { collection: CollectionId },
    /// Which node belongs where, as the planner chose it.
    Arrange(Arrangement),
    /// Where items go, as the planner chose it.
    Place(ItemDecision),
    /// What a query node says of its directives.
    Report {
        /// Who, and under which session.
        node: NodeRef,
        /// Of items.
        acks: Vec<ItemAck>,
        /// Of the shards it leads.
        views: Vec<ViewAck>,
    },
    /// What a query node can hold.
    Capacity {
        node: NodeRef,
        /// Memory in bytes; 1 to [`crate::limits::NODE_BYTES_MAX`].
        bytes: u64,
        /// Processors; 0: not known.
        cpus: u32,
    },
    /// Something was not done in time.
    Timeout(QueryTimeout),
    /// A stage of the planner is turned off or on.
    SetSwitch { checker: Checker, active: bool, reason: Text },
    /// As `RefreshTarget`, for a caller that waits: `Load::is_refreshed` says when; level 7.
    RequestRefresh { collection: CollectionId },
    /// Partitions are no longer to be served. Unlike after `Release`, a load of the whole
    /// collection still gets those that are created later; level 7.
    ExcludePartitions { collection: CollectionId, partitions: Vec<PartitionId> },
    /// The owner of a channel changes its segments and its position together; level 8.
    Publish(Box<Publication>),
    /// Consecutive ids are handed out; level 8.
    AllocateIds { count: u32 },
    /// A session ends, and its items wait for the next one of the same worker; level 8.
    Restart { node: NodeRef, within_ms: u64 },
    /// A worker that has just registered still has these segments loaded; level 8.
    Reclaim { name: NodeName, kept: Vec<ItemKey> },
    /// How busy items of a node are; level 8.
    ItemLoads { node: NodeRef, loads: Vec<(ItemKey, u64)> },
    /// One collection changes, depending on what it is now; level 9.
    EditCollection(Box<CollectionEdit>),
    /// The quarantined items of a collection are to be tried again now; level 9.
    RetryQuarantined { collection: CollectionId },
    /// These were deleted; level 9.
    ConfirmGarbage {
        segments: Vec<SegmentKey>,
        /// Each up to the mark of this time.
        channels: Vec<(ChannelName, Timestamp)>,
    },
    /// These segments were found in storage; level 9.
    ReportStored { segments: Vec<(SegmentKey, Opaque)> },
    /// Collections are marked, or loaded or released on demand; level 9.
    OnDemand(DemandCommand),
    /// As `PutCatalog`, which copies a catalogue that is kept elsewhere, for callers that change
    /// this one: a segment that is replaced must still be there; level 11.
    ChangeCatalog { changes: Vec<CatalogChange> },
}

impl QueryCommand {
    /// Whether a retry of it would be applied a second time.
    pub(crate) const fn must_be_once(&self) -> bool {
        matches!(
            self,
            Self::TransferNodes { .. }
                | Self::TransferReplicas { .. }
                | Self::DropGroup { .. }
                | Self::Release { .. }
                | Self::ExcludePartitions { .. }
                | Self::EditCollection(_)
                | Self::RetryQuarantined { .. }
                | Self::OnDemand(DemandCommand::Mark { .. })
        )
    }
}
