//! Makes the gRPC statuses of our own API. Every error carries `google.rpc.ErrorInfo` with a stable
//! reason, bad fields also `BadRequest`, what may be tried again also `RetryInfo` (docs/errors.md).

use std::collections::HashMap;
use std::time::Duration;

use coordinator::access::refusal::Refusal;
use coordinator::proposer::RecordError;
use coordinator::view::WaitError;
use raft::{Member, ProposeError, ReadError};
use state::State;
use state::epoch::Revision;
use state::ids::InvalidText;
use state::outcome::Rejection;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

pub mod query;
pub mod reasons;

const DOMAIN: &str = "quorate";

/// A status with a reason and what goes with it.
pub(crate) fn with_reason(
    code: Code,
    reason: &str,
    message: impl Into<String>,
    metadata: Vec<(&str, String)>,
) -> Status {
    let metadata: HashMap<String, String> =
        metadata.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    let details = ErrorDetails::with_error_info(reason, DOMAIN, metadata);
    Status::with_error_details(code, message, details)
}

/// Adds that the same call may be tried again after `wait`.
fn retriable(code: Code, reason: &str, message: String, wait: Duration) -> Status {
    let mut details = ErrorDetails::with_error_info(reason, DOMAIN, HashMap::new());
    details.set_retry_info(Some(wait));
    Status::with_error_details(code, message, details)
}

/// A field of the request has no permitted value.
pub fn bad_field(field: &str, value: impl std::fmt::Display, allowed: &str) -> Status {
    let message = format!("{field} = {value}: {allowed}");
    let mut details = ErrorDetails::with_error_info("INVALID_ARGUMENT", DOMAIN, HashMap::new());
    details.add_bad_request_violation(field, format!("{value}: {allowed}"));
    Status::with_error_details(Code::InvalidArgument, message, details)
}

/// A text field is empty, too long or not printable.
pub fn bad_text(field: &str, error: &InvalidText) -> Status {
    let mut details = ErrorDetails::with_error_info("INVALID_ARGUMENT", DOMAIN, HashMap::new());
    details.add_bad_request_violation(field, &error.problem);
    let message = format!("{field} {}", error.problem);
    Status::with_error_details(Code::InvalidArgument, message, details)
}

/// Something named does not exist.
pub fn not_found(reason: &str, message: impl Into<String>) -> Status {
    with_reason(Code::NotFound, reason, message, Vec::new())
}

/// Asked of a member that does not lead.
pub fn not_leader(hint: Option<&Member>) -> Status {
    match hint {
        Some(leader) => with_reason(
            Code::Unavailable,
            "NOT_LEADER",
            format!("the leader is member {} at {}", leader.member, leader.client_address),
            vec![
                ("leader_address", leader.client_address.clone()),
                ("leader_member", leader.member.to_string()),
            ],
        ),
        None => retriable(
            Code::Unavailable,
            "NO_LEADER",
            String::from("no leader is known here; an election may be going on"),
            Duration::from_millis(50),
        ),
    }
}

/// Why a member that knows no leader cannot serve. Another member may.
pub fn no_leader(raft: &raft::Handle) -> Status {
    let unavailable = |reason, message| with_reason(Code::Unavailable, reason, message, Vec::new());
    let trouble = raft.trouble().map(|trouble| trouble.to_string());
    if raft.place().cluster_id.is_none() {
        let waits = "this member is not part of a group yet: `quorate member bootstrap` forms a \
                     new one, `quorate member add` adds it to one that runs";
        return unavailable("NOT_BOOTSTRAPPED", trouble.unwrap_or_else(|| waits.to_owned()));
    }
    trouble.map_or_else(|| not_leader(None), |trouble| unavailable("NO_LEADER", trouble))
}

/// Callers try again, since it lasts only a moment unless an older member runs.
pub fn level_not_served() -> Status {
    with_reason(Code::Unavailable, "NO_LEADER", coordinator::leader::levels::NOT_SERVED, Vec::new())
}

/// A worker that this group does not take now. It is to ask elsewhere, and keeps what it serves.
pub fn foreign_worker(reason: &str, message: String) -> Status {
    with_reason(Code::Unavailable, reason, message, Vec::new())
}

/// A write that was proposed and whose outcome is not known.
pub fn unknown_outcome(message: &str) -> Status {
    retriable(Code::Unavailable, "UNKNOWN_OUTCOME", message.to_owned(), Duration::ZERO)
}

/// This coordinator stops.
pub fn stopping() -> Status {
    retriable(
        Code::Unavailable,
        "STOPPING",
        String::from("this coordinator is stopping; ask another"),
        Duration::ZERO,
    )
}

/// A change is made, but some router may still search as if it were not.
pub fn routers_behind(why: &str) -> Status {
    let message = format!("the change is stored, but {why}");
    retriable(Code::Unavailable, "ROUTERS_BEHIND", message, Duration::from_millis(10))
}

/// The leader keeps no more leases.
pub fn too_many_routers(most: usize) -> Status {
    let message = format!("{most} routers hold a lease already");
    retriable(Code::ResourceExhausted, "OVERLOADED", message, Duration::from_secs(1))
}

/// What the Raft crate says of a proposal.
pub fn propose(error: &ProposeError) -> Status {
    match error {
        ProposeError::NotLeader { hint } => not_leader(hint.as_ref()),
        ProposeError::Unknown => {
            unknown_outcome("proposed, but not known to be committed; a retry is safe")
        }
        ProposeError::Overloaded => retriable(
            Code::ResourceExhausted,
            "OVERLOADED",
            format!(
                "more than {} writes are waiting, or snapshots are far behind",
                crate::limits::SUBMISSIONS_MAX
            ),
            Duration::from_millis(100),
        ),
        ProposeError::DiskLow => with_reason(
            Code::ResourceExhausted,
            "DISK_LOW",
            "the data directory of the leader is nearly full; free space there",
            Vec::new(),
        ),
        ProposeError::TooLarge { bytes, limit } => over_limit(bad_field(
            "the request",
            format!("{bytes} bytes"),
            &format!("at most {limit} bytes fit in one log entry"),
        )),
        ProposeError::Stopped => stopping(),
    }
}

/// Why `what` is not known to be applied here.
pub fn record(error: &RecordError, what: &str) -> Status {
    match error {
        RecordError::NotCommitted(error) => propose(error),
        RecordError::NotApplied(error) => wait(error, what),
    }
}

/// What the Raft crate says of a read.
pub fn read(error: &ReadError) -> Status {
    match error {
        ReadError::NoLeader => not_leader(None),
        ReadError::Timeout => retriable(
            Code::Unavailable,
            "NO_QUORUM",
            String::from("a quorum did not confirm the read in time; a stale read may be served"),
            Duration::from_millis(100),
        ),
        ReadError::Stopped => stopping(),
    }
}

/// What waiting for a view came to.
pub fn wait(error: &WaitError, what: &str) -> Status {
    match error {
        WaitError::Timeout(after) => retriable(
            Code::Unavailable,
            "NOT_REACHED",
            format!("{what} was not applied here within {after:?}"),
            Duration::from_millis(100),
        ),
        WaitError::Stopped => stopping(),
    }
}

fn code(rejection: &Rejection) -> Code {
    match rejection {
        Rejection::StaleTerm { .. }
        | Rejection::FutureBasis { .. }
        | Rejection::Stale { .. }
        | Rejection::TermChanged { .. } => Code::Aborted,
        Rejection::UnknownChannel { .. }
        | Rejection::UnknownName { .. }
        | Rejection::UnknownUser { .. }
        | Rejection::UnknownCleaner { .. }
        | Rejection::Dropped { .. } => Code::NotFound,
        Rejection::Conflict { .. } | Rejection::UserExists { .. } => Code::AlreadyExists,
        Rejection::Limit { .. } => Code::ResourceExhausted,
        Rejection::Invalid { .. } | Rejection::RequestTooOld { .. } => Code::InvalidArgument,
        _ => Code::FailedPrecondition,
    }
}

/// A command that was refused by the state, with the facts that refused it.
pub fn rejection(rejection: &Rejection) -> Status {
    refused(rejection, Vec::new())
}

/// A rejection that also names the present owner, with the address that this state knows.
pub fn rejection_in(state: &State, rejection: &Rejection) -> Status {
    let mut metadata = Vec::new();
    if let Rejection::UnknownChannel { channel } = rejection
        && state.shard_named(channel).is_some()
    {
        let more = "; it is in the catalogue, but gets a writer only once it is announced as a \
                    data channel (`quorate channel add`, WatchChannels)";
        return with_more(&refused(rejection, metadata), more);
    }
    if let Rejection::NotOwner { owner: Some(owner), .. } = rejection
        && let Some(node) = state.node(owner.node)
    {
        metadata.push(("owner_name", node.registration.name.to_string()));
        metadata.push(("owner_address", node.registration.address.to_string()));
    }
    refused(rejection, metadata)
}

fn refused(rejection: &Rejection, mut metadata: Vec<(&str, String)>) -> Status {
    match rejection {
        Rejection::NotOwner { owner, term, .. } => {
            if let Some(owner) = owner {
                metadata.push(("owner_node", owner.node.0.to_string()));
                metadata.push(("owner_epoch", owner.epoch.0.to_string()));
            }
            metadata.push(("term", term.0.to_string()));
        }
        Rejection::Conflict { channel, field } => {
            metadata.push(("channel", channel.to_string()));
            metadata.push(("field", (*field).to_owned()));
        }
        Rejection::ChannelDropping { channel } => {
            metadata.push(("channel", channel.to_string()));
        }
        Rejection::Dropped { last_term, .. } => metadata.push(("term", last_term.0.to_string())),
        Rejection::TermChanged { current, .. } => metadata.push(("term", current.0.to_string())),
        Rejection::LevelTooLow { needed, present, .. } => {
            metadata.push(("needed_level", needed.to_string()));
            metadata.push(("level", present.to_string()));
        }
        Rejection::Query(rejection) => return query::rejection(rejection),
        Rejection::Invalid { field, value, allowed } => return bad_field(field, value, allowed),
        Rejection::Limit { what, value, max } => {
            metadata.push(("limit", (*what).to_owned()));
            metadata.push(("value", value.to_string()));
            metadata.push(("max", max.to_string()));
        }
        _ => {}
    }
    let status = with_reason(code(rejection), rejection.reason(), rejection.to_string(), metadata);
    if matches!(rejection, Rejection::Limit { .. }) { over_limit(status) } else { status }
}

/// So that `health` tells of a caller that keeps getting it.
pub fn over_limit(status: Status) -> Status {
    coordinator::access::limits_hit::Limit::default().causes(status)
}

/// A caller that is not the session it says it is.
pub fn stale_session(message: &str) -> Status {
    with_reason(Code::FailedPrecondition, "STALE_NODE", message, Vec::new())
}

/// A worker that does not understand the group's protocol.
pub fn worker_too_old(needed: u32, present: u32) -> Status {
    let metadata = vec![("needed_level", needed.to_string()), ("level", present.to_string())];
    let message = format!(
        "workers of this group need level {needed} of the protocol; this one is at {present}"
    );
    with_reason(Code::FailedPrecondition, "LEVEL_TOO_LOW", message, metadata)
}

/// A revision that this member cannot go back to.
pub fn past_gone(revision: Revision, why: &str) -> Status {
    let message = format!("revision {revision} is out of reach: {why}");
    with_reason(Code::OutOfRange, "PAST_GONE", message, Vec::new())
}

/// Work for which a member has too little memory.
pub fn memory_short(message: impl Into<String>) -> Status {
    with_reason(Code::ResourceExhausted, "MEMORY_SHORT", message, Vec::new())
}

/// The member has taken back the old state that a call was reading.
pub fn reader_ended() -> Status {
    memory_short(format!("{}; repeat the command", memory::Reader::ENDED))
}

/// An operator action on the group that is not possible now.
pub fn precondition(reason: &str, message: impl Into<String>) -> Status {
    with_reason(Code::FailedPrecondition, reason, message, Vec::new())
}

const DID_YOU_MEAN: &str = "; did you mean";

/// A status with `more` at the end of its message, in place of any guess at what was meant.
pub fn with_more(status: &Status, more: &str) -> Status {
    let message = status.message().split(DID_YOU_MEAN).next().unwrap_or_default().to_owned() + more;
    let details = status.details().to_vec().into();
    Status::with_details_and_metadata(status.code(), message, details, status.metadata().clone())
}

/// Why the gate did not let a caller in.
pub fn not_admitted(refusal: &Refusal) -> Status {
    let (reason, metadata) = match refusal {
        // Clients of every version wait and try again after this reason.
        Refusal::Limit { name, max } => {
            ("OVERLOADED", vec![("limit", (*name).to_owned()), ("max", max.to_string())])
        }
        Refusal::Memory(_) => ("OVERLOADED", vec![("limit", "memory_bytes".to_owned())]),
        // `quorate etcd switch` learns from this that its opening has happened.
        Refusal::AuthEnabled { is_imported: true } => ("LOGIN_AFTER_IMPORT", Vec::new()),
        Refusal::NoGroup(_) => ("NOT_BOOTSTRAPPED", Vec::new()),
        Refusal::Installing | Refusal::Undecided | Refusal::Removed(_) => ("NO_LEADER", Vec::new()),
        _ if refusal.code() == Code::PermissionDenied => ("PERMISSION_DENIED", Vec::new()),
        _ => ("UNAUTHENTICATED", Vec::new()),
    };
    with_reason(refusal.code(), reason, refusal.to_string(), metadata)
}

/// The end of a message about an unknown name; empty if none is similar.
pub(crate) fn did_you_mean<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> String {
    // Comparing costs the product of two lengths for each name, and anybody may ask.
    const STEPS_MAX: usize = 1 << 20;
    let affordable = STEPS_MAX / name.len().saturating_pow(2).max(64);
    let similar = state::settings::similar(name, known.take(affordable)).filter(|it| *it != name);
    similar.map_or_else(String::new, |similar| format!("{DID_YOU_MEAN} `{similar}`?"))
}

/// Something failed inside this coordinator.
pub fn internal(message: impl Into<String>) -> Status {
    with_reason(Code::Internal, "INTERNAL", message, Vec::new())
}
