//! Which records belong in the audit. Every event is named, so that a new one cannot be left out
//! without a decision. Changes of the catalogue are judged by what they change, in `catalog.rs`.

use coordinator::access::caller::PROGRAMS;
use milvus_guard::routine::is_collected_segment;
use state::channel::ReleaseCause;
use state::decision::Cause;
use state::event::{Event, EventRecord};
use state::keys::KeysEvent;
use state::node::DownCause;
use state::overrides::event::{BalanceEvent, Ended};
use state::serving::event::QueryEvent;

/// Whether people asked for it. A caller without a name can say that it is anybody, so what no
/// program of the group does by itself is told whatever the caller calls itself.
pub(crate) fn is_asked(record: &EventRecord) -> bool {
    let person = !PROGRAMS.iter().any(|program| record.actor.as_str().starts_with(program));
    record.events.iter().any(|event| match event {
        Event::PolicyChanged { .. }
        | Event::Access(_)
        | Event::ChoiceChanged { .. }
        | Event::NodeFroze { .. }
        | Event::NodeThawed { .. }
        | Event::ReleaseStarted { cause: ReleaseCause::Requested, .. } => true,
        Event::NodeBeganStopping { .. }
        | Event::NodeStoppedStopping { .. }
        | Event::NodeWentDown { cause: DownCause::Revoked, .. }
        | Event::LevelRaised { .. }
        | Event::ChannelMarkedDropped { .. }
        | Event::ChannelRemoved { .. }
        | Event::FormerOwnerCleared { .. }
        | Event::CleanerRegistered { .. }
        | Event::CleanerDeregistered { .. } => person,
        Event::Query(event) => query(event, person),
        Event::Balance(event) => balance(event),
        // Single keys and leases come and go in the daily work of etcd clients.
        Event::Keys(KeysEvent::KeysDeleted { count: 2.., .. }) => {
            let ends_lease = |it: &Event| matches!(it, Event::Keys(KeysEvent::LeaseEnded { .. }));
            person && !record.events.iter().any(ends_lease) && !is_garbage_collection(record)
        }
        Event::Keys(
            KeysEvent::AlarmChanged { .. }
            | KeysEvent::KeySpaceEmptied
            | KeysEvent::KeysReverted { .. }
            | KeysEvent::MilvusKeysLost { .. }
            | KeysEvent::MilvusLogLost { .. }
            | KeysEvent::MilvusRowsDropped { .. }
            | KeysEvent::MilvusLossAccepted { .. }
            | KeysEvent::MilvusCollectionDropped { .. }
            | KeysEvent::ImportOpened { .. }
            | KeysEvent::MilvusAllowedAt { .. }
            | KeysEvent::MilvusAllowed { .. },
        ) => true,
        Event::Keys(_) => false,
        Event::LeaderStarted { .. }
        | Event::OutageEnded { .. }
        | Event::ClockSet { .. }
        | Event::NodeCameUp { .. }
        | Event::NodeWentDown {
            cause: DownCause::Expired | DownCause::Replaced | DownCause::Exited,
            ..
        }
        | Event::NodeForgotten { .. }
        | Event::SessionSilenceChanged { .. }
        | Event::SilenceReported { .. }
        | Event::ChannelAdded { .. }
        | Event::ChannelPlaced { .. }
        | Event::WatchCompleted { .. }
        | Event::WatchDeadlineExtended { .. }
        | Event::WatchFailed { .. }
        | Event::ReleaseStarted { .. }
        | Event::ChannelUnassigned { .. }
        | Event::MetaCommitted { .. }
        | Event::RequestRemembered { .. }
        | Event::CooldownCleared { .. } => false,
    })
}

/// Milvus removes a segment after every flush and compaction, by the same call as a person.
fn is_garbage_collection(record: &EventRecord) -> bool {
    let mut deleted = Vec::new();
    for event in &record.events {
        if let Event::Keys(KeysEvent::KeysDeleted { keys, count, .. }) = event {
            // Of a large delete, a record has only the first keys.
            if u64::try_from(keys.len()) != Ok(*count) {
                return false;
            }
            deleted.extend(keys);
        }
    }
    is_collected_segment(&deleted)
}

fn query(event: &QueryEvent, person: bool) -> bool {
    match event {
        QueryEvent::GroupPut { .. }
        | QueryEvent::GroupDropped { .. }
        | QueryEvent::QuarantineLifted { .. }
        | QueryEvent::ChannelsRetried { .. }
        | QueryEvent::OnDemandSet { .. }
        | QueryEvent::SwitchSet { .. } => true,
        QueryEvent::LoadChanged { .. }
        | QueryEvent::CollectionReleased { .. }
        | QueryEvent::ReplicaPut { .. }
        | QueryEvent::ReplicaRemoved { .. } => person,
        // The planner carries pinned items: that they were pinned is told.
        QueryEvent::ItemsPlaced { items, .. } => {
            person && items.iter().any(|item| item.cause == Cause::Manual)
        }
        QueryEvent::CatalogChanged { .. }
        | QueryEvent::NodeJoinedGroup { .. }
        | QueryEvent::NodeLeftGroup { .. }
        | QueryEvent::ReplicaServes { .. }
        | QueryEvent::NextTargetSet { .. }
        | QueryEvent::TargetPromoted { .. }
        | QueryEvent::CollectionLoaded { .. }
        | QueryEvent::LoadFailed { .. }
        | QueryEvent::ItemsServed { .. }
        | QueryEvent::ItemsReleased { .. }
        | QueryEvent::ItemFailed { .. }
        | QueryEvent::ItemsLost { .. }
        | QueryEvent::ViewAcked { .. }
        | QueryEvent::NodeExhausted { .. }
        | QueryEvent::CapacityChanged { .. }
        | QueryEvent::PositionPublished { .. }
        | QueryEvent::IdsAllocated { .. }
        | QueryEvent::ItemsStaged { .. }
        | QueryEvent::ItemDeadlineExtended { .. }
        | QueryEvent::ItemsReserved { .. }
        | QueryEvent::ReservationEnded { .. }
        | QueryEvent::ItemLoadsChanged { .. }
        | QueryEvent::ItemsSuspected { .. }
        | QueryEvent::ItemQuarantined { .. }
        | QueryEvent::ItemExcused { .. }
        | QueryEvent::ChannelsSuspected { .. }
        | QueryEvent::ItemAcquitted { .. }
        | QueryEvent::GarbageAged { .. }
        | QueryEvent::GarbageConfirmed { .. }
        | QueryEvent::GarbageForgotten { .. }
        | QueryEvent::SegmentIdsRetired { .. }
        | QueryEvent::SegmentsRewritten { .. }
        | QueryEvent::LayoutChanged { .. }
        | QueryEvent::ChannelNamesRetired { .. }
        | QueryEvent::OrphansFound { .. }
        | QueryEvent::DemandDecided { .. }
        | QueryEvent::CollectionsHot { .. }
        | QueryEvent::MembersSet { .. }
        | QueryEvent::StreamingSet { .. } => false,
    }
}

fn balance(event: &BalanceEvent) -> bool {
    match event {
        BalanceEvent::ItemsPinned { .. }
        | BalanceEvent::CheckerPaused { .. }
        | BalanceEvent::ReasonGiven { .. }
        | BalanceEvent::PlanFollowed { .. } => true,
        BalanceEvent::ItemsUnpinned { why, .. } | BalanceEvent::CheckerResumed { why, .. } => {
            *why == Ended::Asked
        }
        BalanceEvent::LoadsChanged { .. }
        | BalanceEvent::PlanKept { .. }
        | BalanceEvent::PlanForgotten { .. } => false,
    }
}
