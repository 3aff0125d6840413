//! Statuses of the query side: each carries the number that clients of vector databases know it by
//! as `code` in its metadata, beside our stable reason.

use std::collections::HashMap;
use std::time::Duration;

use state::serving::reject::QueryRejection;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::DOMAIN;

/// After which what is still on its way may be asked for again.
const AGAIN: Duration = Duration::from_millis(200);

/// Why a read cannot be answered: number, reason, code of gRPC, and whether it ends by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Known(u32, &'static str, Code, bool);

/// The collection is not in the catalogue.
pub const COLLECTION_NOT_FOUND: Known = Known(100, "COLLECTION_NOT_FOUND", Code::NotFound, false);
/// Nobody asked for the collection to be served.
pub const COLLECTION_NOT_LOADED: Known =
    Known(101, "COLLECTION_NOT_LOADED", Code::FailedPrecondition, false);
/// The collection is still being loaded.
pub const COLLECTION_NOT_FULLY_LOADED: Known =
    Known(103, "COLLECTION_NOT_FULLY_LOADED", Code::FailedPrecondition, true);
/// The collection has no current target.
pub const COLLECTION_ON_RECOVERING: Known =
    Known(106, "COLLECTION_ON_RECOVERING", Code::FailedPrecondition, true);
/// A search needs an item that kills the nodes which load it.
pub const ITEM_QUARANTINED: Known = Known(103, "ITEM_QUARANTINED", Code::FailedPrecondition, false);
/// Too many loads on demand are waited for.
pub const TOO_MANY_LOADS: Known = Known(4, "TOO_MANY_LOADS", Code::ResourceExhausted, true);
/// The collection has no such partition.
pub const PARTITION_NOT_FOUND: Known = Known(200, "PARTITION_NOT_FOUND", Code::NotFound, false);
/// Nobody asked for the partition to be served.
pub const PARTITION_NOT_LOADED: Known =
    Known(201, "PARTITION_NOT_LOADED", Code::FailedPrecondition, false);
/// There is no such resource group.
pub const GROUP_NOT_FOUND: Known = Known(300, "RESOURCE_GROUP_NOT_FOUND", Code::NotFound, false);
/// There is no such replica.
pub const REPLICA_NOT_FOUND: Known = Known(400, "REPLICA_NOT_FOUND", Code::NotFound, false);
/// No such channel is there, or the named node does not serve it.
pub const CHANNEL_NOT_FOUND: Known = Known(500, "CHANNEL_NOT_FOUND", Code::NotFound, false);
/// A node lacks a channel that another one serves.
pub const CHANNEL_LACK: Known = Known(501, "CHANNEL_LACK", Code::FailedPrecondition, false);
/// No replica has a leader for the channel that can serve.
pub const CHANNEL_NOT_AVAILABLE: Known =
    Known(503, "CHANNEL_NOT_AVAILABLE", Code::Unavailable, true);
/// No such segment is there, or the named node does not serve it.
pub const SEGMENT_NOT_FOUND: Known = Known(600, "SEGMENT_NOT_FOUND", Code::NotFound, false);
/// No node serves the segment.
pub const SEGMENT_NOT_LOADED: Known =
    Known(601, "SEGMENT_NOT_LOADED", Code::FailedPrecondition, false);
/// A node lacks a segment that another one serves.
pub const SEGMENT_LACK: Known = Known(602, "SEGMENT_LACK", Code::FailedPrecondition, false);
/// There is no such node, or it is none of those that may get what is moved.
pub const NODE_NOT_FOUND: Known = Known(901, "NODE_NOT_FOUND", Code::NotFound, false);
/// The node is not up.
pub const NODE_NOT_AVAILABLE: Known =
    Known(905, "NODE_NOT_AVAILABLE", Code::FailedPrecondition, false);
/// No plan of this hash is kept.
pub const PLAN_GONE: Known = Known(1100, "PLAN_GONE", Code::NotFound, false);
/// There is no report of this name.
pub const METRIC_NOT_FOUND: Known = Known(1200, "METRIC_NOT_FOUND", Code::InvalidArgument, false);

/// A status for one of these.
pub fn refuse(known: Known, message: impl Into<String>) -> Status {
    let Known(number, reason, code, again) = known;
    let mut details = ErrorDetails::with_error_info(reason, DOMAIN, metadata(number));
    if again {
        details.set_retry_info(Some(AGAIN));
    }
    Status::with_error_details(code, message, details)
}

/// The same refusal, of a collection that LoadOnDemand would load or wait for.
pub fn on_demand(refusal: &Status) -> Status {
    let mut details = refusal.get_error_details();
    if let Some(mut info) = details.error_info().cloned() {
        info.metadata.insert("on_demand".into(), "true".into());
        details.set_error_info(info.reason, info.domain, info.metadata);
    }
    Status::with_error_details(refusal.code(), refusal.message(), details)
}

fn metadata(number: u32) -> HashMap<String, String> {
    HashMap::from([(String::from("code"), number.to_string())])
}

/// A command about the query side that was refused by the state.
pub(super) fn rejection(rejection: &QueryRejection) -> Status {
    let mut metadata = metadata(rejection.code());
    if rejection.contradicts_load() {
        metadata.insert("contradicts_load".into(), "true".into());
    }
    let mut details = ErrorDetails::with_error_info(rejection.reason(), DOMAIN, metadata);
    let message = rejection.to_string();
    match rejection {
        QueryRejection::Parameter { field, value, allowed } => {
            details.add_bad_request_violation(*field, format!("{value}: {allowed}"));
        }
        QueryRejection::GroupConfig { group, problem } => {
            details.add_bad_request_violation(format!("configs[{group}]"), problem);
        }
        _ => {}
    }
    Status::with_error_details(code(rejection), message, details)
}

const fn code(rejection: &QueryRejection) -> Code {
    match rejection {
        QueryRejection::CollectionNotFound { .. }
        | QueryRejection::PartitionNotFound { .. }
        | QueryRejection::GroupNotFound { .. }
        | QueryRejection::UnknownChecker { .. }
        | QueryRejection::ReplicaNotFound { .. }
        | QueryRejection::SegmentNotFound { .. }
        | QueryRejection::NodeNotFound { .. }
        | QueryRejection::PlanGone { .. } => Code::NotFound,
        QueryRejection::OutOfSequence { .. } => Code::Aborted,
        QueryRejection::GroupExists { .. } | QueryRejection::CollectionExists { .. } => {
            Code::AlreadyExists
        }
        QueryRejection::GroupLimit { .. }
        | QueryRejection::GarbageFull { .. }
        | QueryRejection::StreamingNodesNotEnough { .. }
        | QueryRejection::SegmentTooLarge { .. }
        | QueryRejection::MemoryNotEnough { .. } => Code::ResourceExhausted,
        QueryRejection::GroupConfig { .. }
        | QueryRejection::Parameter { .. }
        | QueryRejection::Catalog { .. }
        | QueryRejection::ChannelTaken { .. } => Code::InvalidArgument,
        QueryRejection::CollectionNotLoaded { .. }
        | QueryRejection::SegmentGone { .. }
        | QueryRejection::WrongPosition { .. }
        | QueryRejection::GroupNodesNotEnough { .. }
        | QueryRejection::GroupInUse { .. }
        | QueryRejection::StillLoaded { .. }
        | QueryRejection::NotGarbage { .. }
        | QueryRejection::PinRefused { .. }
        | QueryRejection::PlanStale { .. } => Code::FailedPrecondition,
    }
}
