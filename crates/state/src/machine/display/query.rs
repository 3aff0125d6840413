//! Records and events of the query side in one line.

use alloc::vec::Vec;
use core::fmt;

use super::{Listed, Tail};
use crate::Size;
use crate::catalog::CatalogChange;
use crate::catalog::edit::CollectionEdit;
use crate::groups::GroupConfig;
use crate::items::candidate::NotItemCandidate;
use crate::items::decision::{ItemAction, ItemDecision, ItemMove, Step};
use crate::items::suspects::CollectionItem;
use crate::items::{Assignment, FailureKind, Item, ItemKey, Place, ShardKey};
use crate::loads::replica::{Members, Priority, Replica, ReplicaPhase};
use crate::loads::timeout::QueryTimeout;
use crate::loads::{Load, LoadStatus, Target};
use crate::overrides::switch::Checker;
use crate::serving::command::QueryCommand;
use crate::serving::event::{PlacedItem, QueryEvent};

macro_rules! words {
    ($type:ty { $($variant:pat => $word:literal,)* }) => {
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $($variant => $word,)* })
            }
        }
    };
}

words!(FailureKind {
    Self::Other => "failed",
    Self::Exhausted => "exhausted",
    Self::Missing => "missing",
    Self::Late => "late",
});
words!(LoadStatus { Self::Loading => "loading", Self::Loaded => "loaded", });
words!(Priority { Self::High => "high", Self::Low => "low", });
words!(ReplicaPhase {
    Self::Joining => "joining",
    Self::Serving => "serving",
    Self::Retiring => "retiring",
});

impl fmt::Display for Checker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Channel(shard) => write!(f, "{shard}"),
            Self::Segment(segment) => write!(f, "{segment}"),
        }
    }
}

impl fmt::Display for ItemKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.item, self.replica)
    }
}

impl fmt::Display for ShardKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.shard, self.replica)
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Loading { on } => write!(f, "loading on {on}"),
            Self::Serving { on } => write!(f, "served by {on}"),
            Self::Moving { from, to, .. } => write!(f, "served by {from}, loading on {to}"),
        }
    }
}

impl fmt::Display for NotItemCandidate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotUp => f.write_str("it is down, stopping, frozen, or not a query node"),
            Self::NotMember => f.write_str("the replica uses other nodes"),
            Self::Sibling => f.write_str("it has copies of another replica of the collection"),
            Self::Exhausted { until } => {
                write!(f, "it ran out of memory and gets nothing until {until}")
            }
            Self::Silent { until } => {
                write!(f, "it does not answer and gets nothing until it does, or until {until}")
            }
            Self::CoolingDown { until } => {
                write!(f, "it failed to load the item; next try at {until}")
            }
            Self::Leaving => f.write_str("it has an older copy to release first"),
            Self::Busy { loading } => write!(f, "it is already loading {loading} items"),
            Self::NoRoom { free } => write!(f, "it has {} free", Size(*free)),
            Self::OnTrial => f.write_str("it is trying a suspect item, and loads nothing else"),
            Self::Quarantined { until } => write!(f, "the item is quarantined until {until}"),
            Self::AwaitsTurn => f.write_str("the item is a suspect, and waits for its trial"),
            Self::NotIdle { loading } => {
                write!(f, "the item is a suspect, and must not join {loading} other loads")
            }
        }
    }
}

impl fmt::Display for Assignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} since {}", self.epoch, self.place, self.cause, self.since)
    }
}

impl fmt::Display for ItemAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Assign { to } => write!(f, "load on {to}"),
            Self::Move { from, to } => write!(f, "move from {from} to {to}"),
            Self::Reload { on } => write!(f, "load again on {on}"),
            Self::Cancel { from } => write!(f, "give up on {from}"),
        }
    }
}

impl fmt::Display for ItemMove {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} {}", self.key, self.guard, self.action, self.cause)
    }
}

impl fmt::Display for PlacedItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.key, self.action, self.cause)
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Whole => f.write_str("whole group"),
            Self::Listed(nodes) if nodes.is_empty() => f.write_str("no nodes"),
            Self::Listed(nodes) => write!(f, "{}", Listed("nodes ", nodes)),
        }
    }
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} of {} in {} {} {} {}",
            self.replica, self.collection, self.group, self.phase, self.priority, self.members
        )?;
        write!(f, "{}", Listed(" streaming ", &self.streaming))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "version {} with {} partitions", self.version, self.partitions.len())
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} replicas", self.collection, self.status, self.replica_number)?;
        write!(f, " {} partitions", self.partitions.len())?;
        write!(f, "{}", Listed(" as ", &self.replicas))?;
        write!(f, "{}", Tail(" next ", self.next.as_ref().map(|next| next.version)))?;
        write!(f, "{}", Tail(" current ", self.current.as_ref().map(|current| current.version)))
    }
}

impl fmt::Display for GroupConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "requests {} limits {}", self.requests, self.limits)?;
        self.transfer_from.iter().try_for_each(|group| write!(f, " from {group}"))?;
        self.transfer_to.iter().try_for_each(|group| write!(f, " to {group}"))?;
        self.node_labels.iter().try_for_each(|(key, value)| write!(f, " {key}={value}"))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::JoinGroup { node, from: None, to } => write!(f, "{node} joins {to}"),
            Self::JoinGroup { node, from: Some(from), to } => {
                write!(f, "{node} goes from {from} to {to}")
            }
            Self::SetMembers { replica, members } => write!(f, "{replica} uses {members}"),
            Self::SetStreaming { replica, nodes } => {
                write!(f, "{replica} uses streaming{}", Listed(" ", nodes))
            }
            Self::Quarantine { item, until, .. } => {
                write!(f, "{item} is quarantined until {until}")
            }
            Self::Excuse { item } => write!(f, "{item} is excused"),
        }
    }
}

impl fmt::Display for CollectionItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.item, self.collection)
    }
}

impl fmt::Display for CollectionEdit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create(spec) => write!(f, "CreateCollection {} {}", spec.collection, spec.name),
            Self::Rename { collection, name } => write!(f, "RenameCollection {collection} {name}"),
            Self::SetAlias { collection, alias } => write!(f, "SetAlias {alias} of {collection}"),
            Self::RemoveAlias { alias, .. } => write!(f, "RemoveAlias {alias}"),
            Self::Drop { collection, with_channels } => {
                let channels = if *with_channels { " with its channels" } else { "" };
                write!(f, "DropCollection {collection}{channels}")
            }
        }
    }
}

impl fmt::Display for QueryTimeout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Load { collection } => write!(f, "load of {collection}"),
            Self::Target { collection } => write!(f, "target of {collection}"),
            Self::Item { key, epoch } => write!(f, "{key} {epoch}"),
            Self::Garbage => f.write_str("retention of garbage"),
        }
    }
}

impl fmt::Display for CatalogChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Database { name, .. } => write!(f, "database {:?}", name.as_str()),
            Self::Collection(spec) => write!(f, "{} {}", spec.collection, spec.name),
            Self::Partition { collection, partition, .. } => {
                write!(f, "{collection} with {partition}")
            }
            Self::DropPartition { collection, partition } => {
                write!(f, "{collection} without {partition}")
            }
            Self::Segments { collection, put, grow, remove } => {
                write!(f, "{collection}: {} segments put", put.len())?;
                if !grow.is_empty() {
                    write!(f, ", {} growing", grow.len())?;
                }
                if !remove.is_empty() {
                    write!(f, ", {} removed", remove.len())?;
                }
                Ok(())
            }
            Self::DropCollection { collection } => write!(f, "{collection} dropped"),
            Self::Metadata { collection, metadata } => {
                write!(f, "{collection}: metadata of {} segments", metadata.len())
            }
        }
    }
}

/// A few of many, so that a line stays a line.
pub(super) struct Some3<'a, T>(pub(super) &'a [T]);

impl<T: fmt::Display> fmt::Display for Some3<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, each) in self.0.iter().take(3).enumerate() {
            if at > 0 {
                f.write_str(", ")?;
            }
            write!(f, "{each}")?;
        }
        match self.0.len().saturating_sub(3) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

impl fmt::Display for QueryEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CatalogChanged { changes } => write!(f, "CatalogChanged {}", Some3(changes)),
            Self::GroupPut { name, config } => write!(f, "GroupPut {name} {config}"),
            Self::GroupDropped { name } => write!(f, "GroupDropped {name}"),
            Self::NodeJoinedGroup { node, group } => write!(f, "NodeJoinedGroup {node} {group}"),
            Self::NodeLeftGroup { node, group } => write!(f, "NodeLeftGroup {node} {group}"),
            Self::LoadChanged { load } => write!(f, "LoadChanged {load}"),
            Self::ReplicaPut { replica } => write!(f, "ReplicaPut {replica}"),
            Self::ReplicaRemoved { replica } => write!(f, "ReplicaRemoved {replica}"),
            Self::ReplicaServes { replica } => write!(f, "ReplicaServes {replica}"),
            Self::NextTargetSet { collection, target: Some(target) } => {
                write!(f, "NextTargetSet {collection} {target}")
            }
            Self::NextTargetSet { collection, target: None } => {
                write!(f, "NextTargetSet {collection} none")
            }
            Self::TargetPromoted { collection } => write!(f, "TargetPromoted {collection}"),
            Self::CollectionLoaded { collection } => write!(f, "CollectionLoaded {collection}"),
            Self::LoadFailed { collection, reason } => {
                write!(f, "LoadFailed {collection} {:?}", reason.as_str())
            }
            Self::CollectionReleased { collection } => write!(f, "CollectionReleased {collection}"),
            Self::MembersSet { replica, members } => write!(f, "MembersSet {replica} {members}"),
            Self::StreamingSet { replica, nodes } => {
                write!(f, "StreamingSet {replica}{}", Listed(" ", nodes))
            }
            _ => fmt_items(self, f),
        }
    }
}

fn fmt_items(event: &QueryEvent, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match event {
        QueryEvent::ItemsPlaced { basis, items } => {
            write!(f, "ItemsPlaced {} basis {basis}: {}", items.len(), Some3(items))
        }
        QueryEvent::ItemsServed { node, keys } => {
            write!(f, "ItemsServed {node} {}: {}", keys.len(), Some3(keys))
        }
        QueryEvent::ItemsReleased { node, keys } => {
            write!(f, "ItemsReleased {node} {}: {}", keys.len(), Some3(keys))
        }
        QueryEvent::ItemFailed { key, node, kind, attempts, cooldown_until, reason } => {
            write!(f, "ItemFailed {key} on {node} {kind} attempts {attempts}")?;
            write!(f, " cools until {cooldown_until} {:?}", reason.as_str())
        }
        QueryEvent::ItemsLost { node, served } => write!(f, "ItemsLost {node} {served} items"),
        QueryEvent::ViewAcked { shard, revision } => write!(f, "ViewAcked {shard} {revision}"),
        QueryEvent::NodeExhausted { node, until } => {
            write!(f, "NodeExhausted {node} until {until}")
        }
        QueryEvent::CapacityChanged { node, bytes, cpus } => {
            write!(f, "CapacityChanged {node} {bytes} bytes {cpus} cpus")
        }
        QueryEvent::SwitchSet { checker, active: true, .. } => write!(f, "SwitchSet {checker} on"),
        QueryEvent::SwitchSet { checker, reason, .. } => {
            write!(f, "SwitchSet {checker} off {:?}", reason.as_str())
        }
        QueryEvent::PositionPublished { collection, shard, id, .. } => {
            write!(f, "PositionPublished {collection} {shard} {} number {}", id.term, id.sequence)
        }
        QueryEvent::IdsAllocated { first, count } => write!(f, "IdsAllocated {count} from {first}"),
        QueryEvent::ItemsStaged { node, keys } => {
            write!(f, "ItemsStaged {node} {}: {}", keys.len(), Some3(keys))
        }
        QueryEvent::ItemDeadlineExtended { key } => write!(f, "ItemDeadlineExtended {key}"),
        QueryEvent::ItemsReserved { name, reservation } => {
            write!(f, "ItemsReserved {} for {name}, which ", reservation.items.len())?;
            if reservation.is_kept {
                return f.write_str("kept them");
            }
            write!(f, "restarts by {}", reservation.until)
        }
        QueryEvent::ReservationEnded { name } => write!(f, "ReservationEnded {name}"),
        QueryEvent::ItemLoadsChanged { node, loads } => {
            write!(f, "ItemLoadsChanged {node} {} items", loads.len())
        }
        _ => fmt_of_level_9(event, f),
    }
}

fn fmt_of_level_9(event: &QueryEvent, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match event {
        QueryEvent::ItemsSuspected { death, items } => {
            let items = Vec::from_iter(items.iter().map(|(item, _)| item));
            write!(f, "ItemsSuspected {} {} loading {}", death.worker, death.cause, Some3(&items))
        }
        QueryEvent::ItemQuarantined { item, until } => {
            write!(f, "ItemQuarantined {item} until {until}")
        }
        QueryEvent::QuarantineLifted { item } => write!(f, "QuarantineLifted {item}"),
        QueryEvent::ItemExcused { item } => write!(f, "ItemExcused {item}"),
        QueryEvent::ItemAcquitted { key } => write!(f, "ItemAcquitted {key}"),
        QueryEvent::GarbageAged { horizon, channels } => {
            let marked = channels.iter().filter(|it| it.mark.is_some()).count();
            write!(f, "GarbageAged{}, {marked} channels marked", Tail(" up to ", *horizon))
        }
        QueryEvent::GarbageConfirmed { segments, channels } => {
            write!(f, "GarbageConfirmed {} segments {} channels", segments.len(), channels.len())
        }
        QueryEvent::GarbageForgotten { segments } => {
            write!(f, "GarbageForgotten {segments} segments")
        }
        QueryEvent::OrphansFound { orphans } => write!(f, "OrphansFound {}", orphans.len()),
        QueryEvent::OnDemandSet { what, on_demand } => {
            write!(f, "OnDemandSet {what} {}", crate::loads::demand::word(*on_demand))
        }
        QueryEvent::DemandDecided { collection, decision } => {
            write!(f, "DemandDecided {collection} {decision}")
        }
        QueryEvent::CollectionsHot { collections } => {
            write!(f, "CollectionsHot {}", Some3(collections))
        }
        QueryEvent::SegmentIdsRetired { of, segments } => {
            write!(f, "SegmentIdsRetired {of} {}", Some3(segments))
        }
        QueryEvent::ChannelsSuspected { death, channels, .. } => {
            write!(f, "ChannelsSuspected {} {} with {}", death.worker, death.cause, Some3(channels))
        }
        QueryEvent::ChannelsRetried { channels } => {
            write!(f, "ChannelsRetried {}", Some3(channels))
        }
        QueryEvent::SegmentsRewritten { collection, .. } => {
            write!(f, "SegmentsRewritten {collection}")
        }
        QueryEvent::LayoutChanged { collection } => write!(f, "LayoutChanged {collection}"),
        QueryEvent::ChannelNamesRetired { of, channels } => {
            write!(f, "ChannelNamesRetired {of} {}", Some3(channels))
        }
        _ => Ok(()),
    }
}

impl fmt::Display for crate::catalog::publish::Publication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Publish {} number {}: ", self.channel, self.sequence)?;
        write!(f, "{} put, {} removed", self.put.len(), self.remove.len())
    }
}

impl fmt::Display for QueryCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PutCatalog { changes } => write!(f, "PutCatalog {}", Some3(changes)),
            Self::ChangeCatalog { changes } => write!(f, "ChangeCatalog {}", Some3(changes)),
            Self::CreateGroup { name, config } => write!(f, "CreateGroup {name} {config}"),
            Self::UpdateGroups { configs } => {
                f.write_str("UpdateGroups")?;
                configs.iter().try_for_each(|(name, config)| write!(f, " {name} {config};"))
            }
            Self::DropGroup { name } => write!(f, "DropGroup {name}"),
            Self::TransferNodes { from, to, count } => {
                write!(f, "TransferNodes {count} from {from} to {to}")
            }
            Self::TransferReplicas { collection, from, to, count } => {
                write!(f, "TransferReplicas {count} of {collection} from {from} to {to}")
            }
            Self::Load(request) => {
                write!(f, "Load {} {} replicas", request.collection, request.replica_number)?;
                write!(f, "{}", Listed(" partitions ", &request.partitions))?;
                write!(f, "{}", Listed(" into ", &request.groups))
            }
            Self::Release { collection, partitions } => {
                write!(f, "Release {collection}{}", Listed(" partitions ", partitions))
            }
            Self::UpdateLoad(update) => {
                let (collections, number) = (update.collections.len(), update.replica_number);
                write!(f, "UpdateLoad {collections} collections {number} replicas")?;
                write!(f, "{}", Listed(" into ", &update.groups))
            }
            Self::SyncPartition { collection, partition } => {
                write!(f, "SyncPartition {collection} {partition}")
            }
            Self::RefreshTarget { collection } => write!(f, "RefreshTarget {collection}"),
            Self::RequestRefresh { collection } => write!(f, "RequestRefresh {collection}"),
            Self::ExcludePartitions { collection, partitions } => {
                write!(f, "ExcludePartitions {collection}{}", Listed(" partitions ", partitions))
            }
            Self::Arrange(it) => {
                write!(f, "Arrange on {}: {}", it.basis.revision, Some3(&it.steps))
            }
            Self::Place(ItemDecision { basis, moves }) => {
                write!(f, "PlaceItems {} on {}: {}", moves.len(), basis.revision, Some3(moves))
            }
            Self::Report { node, acks, views } => {
                write!(f, "Report {node} {} acks {} views", acks.len(), views.len())
            }
            Self::Capacity { node, bytes, cpus } => {
                write!(f, "Capacity {node} {bytes} bytes {cpus} cpus")
            }
            Self::Publish(publication) => publication.fmt(f),
            Self::AllocateIds { count } => write!(f, "AllocateIds {count}"),
            Self::Restart { node, within_ms } => write!(f, "Restart {node} within {within_ms} ms"),
            Self::Reclaim { name, kept } => write!(f, "Reclaim {name}: {}", Some3(kept)),
            Self::ItemLoads { node, loads } => write!(f, "ItemLoads {node} {} items", loads.len()),
            Self::EditCollection(edit) => edit.fmt(f),
            Self::OnDemand(command) => command.fmt(f),
            Self::RetryQuarantined { collection } => write!(f, "RetryQuarantined {collection}"),
            Self::ConfirmGarbage { segments, channels } => {
                write!(f, "ConfirmGarbage {} segments {} channels", segments.len(), channels.len())
            }
            Self::ReportStored { segments } => write!(f, "ReportStored {}", segments.len()),
            Self::Timeout(what) => write!(f, "Timeout {what}"),
            Self::SetSwitch { checker, active, reason } => {
                let to = if *active { "on" } else { "off" };
                write!(f, "SetSwitch {checker} {to} {:?}", reason.as_str())
            }
        }
    }
}
