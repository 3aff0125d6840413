//! What has to happen on the query side in some run: faults, events, refusals, and what collections
//! stay readable through. Judges nothing.

use state::decision::Cause;
use state::items::FailureKind;
use state::items::decision::ItemAction;
use state::loads::demand::{Decision, ReleaseCause};
use state::serving::event::QueryEvent;

use crate::coverage::{Cases, Coverage, Kind};

const FAULTS: [&str; 24] = [
    "worker_had_no_room",
    "worker_hung",
    "worker_killed",
    "worker_load_failed",
    "worker_mute",
    "worker_poisoned",
    "worker_slow",
    "capacity_changed",
    "clock_jumped",
    "forged_decision",
    "forged_report",
    "leader_crashed",
    "leader_stalled",
    "leader_zombie",
    "link_cut",
    "message_delayed",
    "message_dropped",
    "message_duplicated",
    "message_reordered",
    "proposal_lost",
    "replica_lagged",
    "replica_restarted",
    "stale_proposal",
    "stale_wish",
];

/// What the simulated people and workers bring about on the query side.
const TRANSITIONS: [&str; 48] = [
    "CapacityChanged",
    "CatalogChanged",
    "CollectionLoaded",
    "CollectionReleased",
    "CollectionsHot",
    "DemandDecided: load",
    "DemandDecided: other replicas",
    "DemandDecided: release for room",
    "DemandDecided: release when idle",
    "GarbageAged",
    "GarbageConfirmed",
    "GroupDropped",
    "GroupPut",
    "ItemAcquitted",
    "ItemExcused",
    "ItemFailed: exhausted",
    "ItemFailed: missing",
    "ItemFailed: other",
    "ItemFailed: timeout",
    "ItemQuarantined",
    "ItemsLost",
    "ItemsPlaced: assign",
    "ItemsPlaced: cancel",
    "ItemsPlaced: drain",
    "ItemsPlaced: follow",
    "ItemsPlaced: reload",
    "ItemsReleased",
    "ItemsServed",
    "ItemsStaged",
    "ItemsSuspected",
    "LoadChanged",
    "LoadFailed",
    "MembersSet",
    "NextTargetSet: none",
    "NextTargetSet: some",
    "NodeExhausted",
    "NodeJoinedGroup",
    "NodeLeftGroup",
    "OnDemandSet",
    "OrphansFound",
    "QuarantineLifted",
    "ReplicaPut",
    "ReplicaRemoved",
    "ReplicaServes",
    "SwitchSet: off",
    "SwitchSet: on",
    "TargetPromoted",
    "ViewAcked",
];

const REFUSALS: [&str; 13] = [
    "F1 stale term",
    "F10 node refused a lower leader term",
    "F2 future basis",
    "F3 assignment changed",
    "F4 node changed",
    "F5 gone",
    "F6 capacity",
    "F6 cooling down",
    "F6 spread broken",
    "F7 stale node",
    "F8 of the past",
    "query rejection",
    "step refused",
];

/// What loaded collections had to stay readable through.
const WATCHED: [&str; 23] = [
    "a drain began",
    "a drained node went",
    "a leader changed",
    "a node came",
    "a node came back",
    "a node died with its copies",
    "a node was killed",
    "a node with copies left its group",
    "a replica began to retire",
    "a replica got other nodes",
    "a replica was added",
    "a replica was moved to another group",
    "a replica went",
    "a served item began to move",
    "a target was promoted",
    "another node was killed",
    "a target was promoted without segments of the old one",
    "judged: one",
    "judged: two or more",
    "fewer replicas were asked for",
    "more partitions were asked for",
    "more replicas were asked for",
    "partitions were released",
];

pub(super) const CASES: [Cases; 4] = [
    (Kind::Fault, &FAULTS),
    (Kind::Transition, &TRANSITIONS),
    (Kind::Refusal, &REFUSALS),
    (Kind::Watched, &WATCHED),
];

pub(super) fn count(event: &QueryEvent, seen: &mut Coverage) {
    match event {
        QueryEvent::ItemsPlaced { items, .. } => {
            items.iter().for_each(|item| match placed(item.action, item.cause) {
                Ok(case) => seen.hit(Kind::Transition, case),
                Err(note) => seen.hit(Kind::Note, note),
            });
        }
        QueryEvent::ItemFailed { kind, .. } => seen.hit(Kind::Transition, failed(*kind)),
        QueryEvent::NextTargetSet { target, .. } => {
            let some = target.is_some();
            let case = if some { "NextTargetSet: some" } else { "NextTargetSet: none" };
            seen.hit(Kind::Transition, case);
        }
        QueryEvent::SwitchSet { active: true, .. } => seen.hit(Kind::Transition, "SwitchSet: on"),
        QueryEvent::SwitchSet { active: false, .. } => seen.hit(Kind::Transition, "SwitchSet: off"),
        QueryEvent::DemandDecided { decision, .. } => seen.hit(Kind::Transition, decided(decision)),
        // It needs a rare coincidence: a hand-over that outlasts the deadline of its channel.
        QueryEvent::ItemDeadlineExtended { .. } => seen.hit(Kind::Note, event.kind()),
        // Those that `TRANSITIONS` lacks are of features that no run uses, and fail the test.
        QueryEvent::CatalogChanged { .. }
        | QueryEvent::GroupPut { .. }
        | QueryEvent::GroupDropped { .. }
        | QueryEvent::NodeJoinedGroup { .. }
        | QueryEvent::NodeLeftGroup { .. }
        | QueryEvent::LoadChanged { .. }
        | QueryEvent::ReplicaPut { .. }
        | QueryEvent::ReplicaRemoved { .. }
        | QueryEvent::ReplicaServes { .. }
        | QueryEvent::TargetPromoted { .. }
        | QueryEvent::CollectionLoaded { .. }
        | QueryEvent::LoadFailed { .. }
        | QueryEvent::CollectionReleased { .. }
        | QueryEvent::ItemsServed { .. }
        | QueryEvent::ItemsReleased { .. }
        | QueryEvent::ItemsLost { .. }
        | QueryEvent::ViewAcked { .. }
        | QueryEvent::NodeExhausted { .. }
        | QueryEvent::CapacityChanged { .. }
        | QueryEvent::MembersSet { .. }
        | QueryEvent::ItemsSuspected { .. }
        | QueryEvent::ItemsStaged { .. }
        | QueryEvent::ItemQuarantined { .. }
        | QueryEvent::ItemExcused { .. }
        | QueryEvent::ChannelsSuspected { .. }
        | QueryEvent::ChannelsRetried { .. }
        | QueryEvent::ItemAcquitted { .. }
        | QueryEvent::StreamingSet { .. }
        | QueryEvent::PositionPublished { .. }
        | QueryEvent::IdsAllocated { .. }
        | QueryEvent::ItemsReserved { .. }
        | QueryEvent::ReservationEnded { .. }
        | QueryEvent::ItemLoadsChanged { .. }
        | QueryEvent::QuarantineLifted { .. }
        | QueryEvent::GarbageAged { .. }
        | QueryEvent::GarbageConfirmed { .. }
        | QueryEvent::GarbageForgotten { .. }
        | QueryEvent::SegmentIdsRetired { .. }
        | QueryEvent::SegmentsRewritten { .. }
        | QueryEvent::LayoutChanged { .. }
        | QueryEvent::ChannelNamesRetired { .. }
        | QueryEvent::OrphansFound { .. }
        | QueryEvent::OnDemandSet { .. }
        | QueryEvent::CollectionsHot { .. } => seen.hit(Kind::Transition, event.kind()),
    }
}

const fn decided(decision: &Decision) -> &'static str {
    match decision {
        Decision::Load { .. } => "DemandDecided: load",
        Decision::Release { cause: ReleaseCause::Idle, .. } => "DemandDecided: release when idle",
        Decision::Release { .. } => "DemandDecided: release for room",
        Decision::Scale { .. } => "DemandDecided: other replicas",
    }
}

const fn placed(action: ItemAction, cause: Cause) -> Result<&'static str, &'static str> {
    match (action, cause) {
        (ItemAction::Assign { .. }, _) => Ok("ItemsPlaced: assign"),
        (ItemAction::Cancel { .. }, _) => Ok("ItemsPlaced: cancel"),
        (ItemAction::Reload { .. }, _) => Ok("ItemsPlaced: reload"),
        (ItemAction::Move { .. }, Cause::Drain) => Ok("ItemsPlaced: drain"),
        (ItemAction::Move { .. }, Cause::Follow) => Ok("ItemsPlaced: follow"),
        (ItemAction::Move { .. }, Cause::Balance) => Err("ItemsPlaced: balance"),
        (ItemAction::Move { .. }, _) => Err("ItemsPlaced: other move"),
    }
}

const fn failed(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::Late => "ItemFailed: timeout",
        FailureKind::Other => "ItemFailed: other",
        FailureKind::Exhausted => "ItemFailed: exhausted",
        FailureKind::Missing => "ItemFailed: missing",
    }
}
