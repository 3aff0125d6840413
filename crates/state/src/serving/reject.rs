//! Why a command about the query side has no effect. Each has the number that clients of vector
//! databases know it by.

use alloc::string::{String, ToString};

use crate::ids::{
    ChannelName, CollectionId, GroupName, NodeId, NodeName, PartitionId, ReplicaId, SegmentId, Text,
};
use crate::items::ItemKey;
use crate::outcome::Rejection;
use crate::overrides::plan::PlanId;

pub(crate) const WHILE_LOADED: &str = "as long as it is loaded; release it first";
pub(crate) const WHILE_PARTITIONS_LOADED: &str = "as long as partitions are loaded";

/// Why a command about the query side has no effect.
///
/// A load that cannot follow new settings keeps the reason in the state, in these words: those of
/// the reasons that `wanted` and `room` give are part of the encoding and stay as they are.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryRejection {
    /// 100.
    #[error("{collection} is not in the catalogue")]
    CollectionNotFound { collection: CollectionId },
    /// 101.
    #[error("{collection} is not loaded")]
    CollectionNotLoaded { collection: CollectionId },
    /// 200.
    #[error("{collection} has no {partition}")]
    PartitionNotFound { collection: CollectionId, partition: PartitionId },
    /// 300.
    #[error("resource group {group:?} is unknown", group = .group.as_str())]
    GroupNotFound { group: GroupName },
    /// 301.
    #[error("resource group {group:?} exists with other settings", group = .group.as_str())]
    GroupExists { group: GroupName },
    /// 302.
    #[error("there are {max} resource groups already, and no more are allowed")]
    GroupLimit { max: usize },
    /// 303.
    #[error("resource group {group:?}: {problem}", group = .group.as_str())]
    GroupConfig {
        group: GroupName,
        /// What is wrong and what is allowed.
        problem: String,
    },
    /// 304.
    #[error(
        "resource group {group:?} has {present} nodes, and {needed} are needed",
        group = .group.as_str()
    )]
    GroupNodesNotEnough { group: GroupName, needed: u64, present: u64 },
    /// 12.
    #[error("{needed} streaming nodes are needed for as many replicas, and there are {present}")]
    StreamingNodesNotEnough { needed: u64, present: u64 },
    /// 1100: a group that is used, named by others, or the default one.
    #[error("resource group {group:?} cannot be dropped: {problem}", group = .group.as_str())]
    GroupInUse { group: GroupName, problem: String },
    /// 1100.
    #[error("{field} = {value}: {allowed}")]
    Parameter { field: &'static str, value: String, allowed: String },
    /// 1100: the catalogue cannot take it.
    #[error("{collection}: {problem}")]
    Catalog {
        collection: CollectionId,
        /// What is wrong and what is allowed.
        problem: String,
    },
    /// 1100: a channel of this name belongs to another collection.
    #[error("channel {channel} belongs to {owner}")]
    ChannelTaken {
        channel: ChannelName,
        /// To which collection it belongs.
        owner: CollectionId,
    },
    /// 1100: a collection must be released before it is dropped.
    #[error("{collection} is loaded; release it before you drop it")]
    StillLoaded { collection: CollectionId },
    /// 12: no node of the groups can ever hold it.
    #[error(
        "{collection} cannot be loaded: {segment} needs {bytes} bytes, and the largest node of \
         resource group {group:?} may use {largest}",
        group = .group.as_str()
    )]
    SegmentTooLarge {
        collection: CollectionId,
        /// The largest segment.
        segment: SegmentId,
        /// What it takes.
        bytes: u64,
        group: GroupName,
        /// What the largest node may use.
        largest: u64,
    },
    /// 12: all nodes of a group together cannot hold it beside what is promised there.
    #[error(
        "{collection} cannot be loaded: it needs {needed} bytes (replicas: {replicas}, each on \
         nodes of its own), and of the {usable} that the nodes of resource group {group:?} may use \
         {free} are neither in use nor promised to other loads, at most {largest} on one node; \
         release something there, or add nodes",
        group = .group.as_str()
    )]
    MemoryNotEnough {
        collection: CollectionId,
        /// How many replicas it would have there.
        replicas: u64,
        /// What all of them need.
        needed: u64,
        group: GroupName,
        /// What all its nodes may use.
        usable: u64,
        /// What of that is promised to nobody else.
        free: u64,
        /// The most of that on one node.
        largest: u64,
    },
    /// 5.
    #[error("checker {number} is unknown; the numbers are 1 to 5")]
    UnknownChecker { number: u32 },
    /// 400.
    #[error("replica {replica} is unknown")]
    ReplicaNotFound { replica: ReplicaId },
    /// 600.
    #[error("{collection} has no {segment}")]
    SegmentNotFound { collection: CollectionId, segment: SegmentId },
    /// 901.
    #[error("node {node} is unknown")]
    NodeNotFound { node: NodeId },
    /// 905: the worker may not have the item.
    #[error("{key} cannot be pinned to {worker}: {why}")]
    PinRefused {
        key: ItemKey,
        worker: NodeName,
        /// The reason, and what would be allowed.
        why: String,
    },
    /// 1100: plans are kept for an hour, and no more than a few.
    #[error("plan {plan} is no longer kept; make a new one")]
    PlanGone { plan: PlanId },
    /// 1100: what the plan would move is not as it was.
    #[error("plan {plan} is out of date, {changed} of its lines changed: {first}; make a new one")]
    PlanStale {
        plan: PlanId,
        changed: usize,
        /// The first of them.
        first: Text,
    },
    /// 1100: a publication is late, or the one before it was not accepted.
    #[error("publication {sequence} of channel {channel} is out of sequence; {expected} is next")]
    OutOfSequence { channel: ChannelName, sequence: u64, expected: u64 },
    /// 1100: a creation would overwrite another collection.
    #[error(
        "{collection} exists under the name {name:?}, and differs in its {field}",
        name = .name.as_str()
    )]
    CollectionExists { collection: CollectionId, name: Text, field: &'static str },
    /// 1100: a deletion was confirmed of something that is not listed.
    #[error("{what} is not listed as garbage: it is in use, or still retained")]
    NotGarbage { what: String },
    /// 1100: nothing can be removed until some of the garbage is confirmed.
    #[error(
        "the list of garbage takes {max} segments, and has no room for these; delete and confirm \
         any that are listed, or raise the setting garbage_max"
    )]
    GarbageFull { max: u64 },
    /// 1100: a change would replace a segment that somebody else has replaced or removed.
    #[error(
        "{collection} has no {segment} any more, so the rows that replace it could count twice; \
         list its segments, and begin again"
    )]
    SegmentGone { collection: CollectionId, segment: SegmentId },
    /// 1100: a publication would skip or repeat rows of its channel.
    #[error(
        "the publication begins at \"{start}\", but the segments of channel {channel} end at \
         \"{end}\", so rows would be lost or count twice"
    )]
    WrongPosition { channel: ChannelName, start: Text, end: Text },
}

impl QueryRejection {
    /// The number that clients of vector databases know it by.
    #[must_use]
    pub const fn code(&self) -> u32 {
        match self {
            Self::UnknownChecker { .. } => 5,
            Self::StreamingNodesNotEnough { .. }
            | Self::SegmentTooLarge { .. }
            | Self::MemoryNotEnough { .. } => 12,
            Self::CollectionNotFound { .. } => 100,
            Self::CollectionNotLoaded { .. } => 101,
            Self::PartitionNotFound { .. } => 200,
            Self::GroupNotFound { .. } => 300,
            Self::GroupExists { .. } => 301,
            Self::GroupLimit { .. } => 302,
            Self::GroupConfig { .. } => 303,
            Self::GroupNodesNotEnough { .. } => 304,
            Self::ReplicaNotFound { .. } => 400,
            Self::SegmentNotFound { .. } => 600,
            Self::NodeNotFound { .. } => 901,
            Self::PinRefused { .. } => 905,
            Self::GroupInUse { .. }
            | Self::Parameter { .. }
            | Self::Catalog { .. }
            | Self::ChannelTaken { .. }
            | Self::StillLoaded { .. }
            | Self::OutOfSequence { .. }
            | Self::CollectionExists { .. }
            | Self::NotGarbage { .. }
            | Self::GarbageFull { .. }
            | Self::SegmentGone { .. }
            | Self::WrongPosition { .. }
            | Self::PlanGone { .. }
            | Self::PlanStale { .. } => 1100,
        }
    }

    /// Whether the value is refused only because of the load that the collection has.
    #[must_use]
    pub fn contradicts_load(&self) -> bool {
        // A variant of its own would change what older members store and hash.
        let Self::Parameter { allowed, .. } = self else { return false };
        allowed.ends_with(WHILE_LOADED) || allowed.ends_with(WHILE_PARTITIONS_LOADED)
    }

    /// The name of this reason for programs.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::CollectionNotFound { .. } => "COLLECTION_NOT_FOUND",
            Self::CollectionNotLoaded { .. } => "COLLECTION_NOT_LOADED",
            Self::PartitionNotFound { .. } => "PARTITION_NOT_FOUND",
            Self::GroupNotFound { .. } => "RESOURCE_GROUP_NOT_FOUND",
            Self::GroupExists { .. } => "RESOURCE_GROUP_EXISTS",
            Self::GroupLimit { .. } => "RESOURCE_GROUP_LIMIT",
            Self::GroupConfig { .. } => "RESOURCE_GROUP_CONFIG",
            Self::GroupNodesNotEnough { .. } => "RESOURCE_GROUP_NODES_NOT_ENOUGH",
            Self::StreamingNodesNotEnough { .. } => "STREAMING_NODES_NOT_ENOUGH",
            Self::GroupInUse { .. } => "RESOURCE_GROUP_IN_USE",
            Self::Parameter { .. } => "PARAMETER",
            Self::Catalog { .. } => "CATALOG",
            Self::ChannelTaken { .. } => "CHANNEL_TAKEN",
            Self::StillLoaded { .. } => "COLLECTION_STILL_LOADED",
            Self::SegmentTooLarge { .. } => "SEGMENT_TOO_LARGE",
            Self::MemoryNotEnough { .. } => "MEMORY_NOT_ENOUGH",
            Self::UnknownChecker { .. } => "UNKNOWN_CHECKER",
            Self::ReplicaNotFound { .. } => "REPLICA_NOT_FOUND",
            Self::SegmentNotFound { .. } => "SEGMENT_NOT_FOUND",
            Self::NodeNotFound { .. } => "NODE_NOT_FOUND",
            Self::PinRefused { .. } => "PIN_REFUSED",
            Self::PlanGone { .. } => "PLAN_GONE",
            Self::PlanStale { .. } => "PLAN_STALE",
            Self::OutOfSequence { .. } => "OUT_OF_SEQUENCE",
            Self::CollectionExists { .. } => "COLLECTION_EXISTS",
            Self::NotGarbage { .. } => "NOT_GARBAGE",
            Self::GarbageFull { .. } => "GARBAGE_FULL",
            Self::SegmentGone { .. } => "SEGMENT_GONE",
            Self::WrongPosition { .. } => "WRONG_POSITION",
        }
    }
}

/// A field of a request has no permitted value.
pub(crate) fn parameter(
    field: &'static str,
    value: impl core::fmt::Display,
    allowed: &str,
) -> Rejection {
    QueryRejection::Parameter { field, value: value.to_string(), allowed: allowed.into() }.into()
}
