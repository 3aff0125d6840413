//! The statuses of etcd, with its exact texts: its clients match on them, to try again or to begin
//! anew. What has no text there gets one of ours.

use coordinator::access::limits_hit::Limit;
use coordinator::access::refusal::Refusal;
use raft::{AskError, ProposeError, ReadError};
use state::auth::AuthRejection;
use state::keys::AlarmKind;
use state::keys::reject::KeysRejection;
use state::outcome::Rejection;
use tonic::{Code, Status};

use crate::sizes;

pub(crate) const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

/// No leader is known, and none came in time.
pub(crate) fn no_leader() -> Status {
    Status::unavailable("etcdserver: no leader")
}

/// Nobody can say whether it was carried out.
pub(crate) fn timed_out() -> Status {
    Status::unavailable("etcdserver: request timed out")
}

/// No answer in time, because the leader that had the request is gone.
pub(crate) fn leader_failed() -> Status {
    Status::unavailable("etcdserver: request timed out, possibly due to previous leader failure")
}

pub(crate) fn stopped() -> Status {
    Status::unavailable("etcdserver: server stopped")
}

/// The memory budget has ended a reader. Clients repeat a read, and resume a watch.
pub(crate) fn made_room() -> Status {
    Status::unavailable(format!("etcdserver: {}", memory::Reader::ENDED))
}

/// So that `health` tells of a client that keeps getting it. What fills up has findings of its own.
fn limit(status: Status) -> Status {
    Limit::default().causes(status)
}

pub(crate) fn too_large() -> Status {
    limit(Status::invalid_argument("etcdserver: request is too large"))
}

pub(crate) fn message_above(bytes: usize, max: usize) -> Status {
    let text = format!("grpc: received message larger than max ({bytes} vs. {max})");
    sizes::limit("a request", bytes).causes(Status::resource_exhausted(text))
}

pub(crate) fn answer_too_large(bytes: usize, max: usize) -> Status {
    let text = format!("grpc: trying to send message larger than max ({bytes} vs. {max})");
    limit(Status::resource_exhausted(text))
}

pub(crate) fn empty_key() -> Status {
    keys(&KeysRejection::EmptyKey)
}

pub(crate) fn too_many_requests() -> Status {
    Status::resource_exhausted("etcdserver: too many requests")
}

pub(crate) fn key_not_found() -> Status {
    Status::invalid_argument("etcdserver: key not found")
}

pub(crate) fn value_provided() -> Status {
    Status::invalid_argument("etcdserver: value is provided")
}

pub(crate) fn lease_provided() -> Status {
    Status::invalid_argument("etcdserver: lease is provided")
}

pub(crate) fn invalid_sort() -> Status {
    Status::invalid_argument("etcdserver: invalid sort option")
}

pub(crate) fn too_many_operations() -> Status {
    limit(Status::invalid_argument("etcdserver: too many operations in txn request"))
}

pub(crate) fn lease_not_found() -> Status {
    Status::not_found("etcdserver: requested lease not found")
}

pub(crate) fn compacted() -> Status {
    Status::out_of_range(COMPACTED)
}

pub(crate) fn level_not_served() -> Status {
    Status::unavailable(coordinator::leader::levels::NOT_SERVED)
}

pub(crate) fn user_not_found() -> Status {
    Status::failed_precondition("etcdserver: user name not found")
}

pub(crate) fn role_not_found() -> Status {
    Status::failed_precondition("etcdserver: role name not found")
}

pub(crate) fn auth(rejection: &AuthRejection) -> Status {
    let unmet = Code::FailedPrecondition;
    let (code, text) = match rejection {
        AuthRejection::Anonymous => (Code::InvalidArgument, "user name is empty"),
        AuthRejection::Revoked => (Code::Unauthenticated, "invalid auth token"),
        AuthRejection::Denied => (Code::PermissionDenied, "permission denied"),
        AuthRejection::NoRootUser => (unmet, "root user does not exist"),
        AuthRejection::NoRootRole => (unmet, "root user does not have root role"),
        AuthRejection::RootIsNeeded | AuthRejection::EmptyRange => {
            (Code::InvalidArgument, "invalid auth management")
        }
        AuthRejection::RoleExists(_) => (unmet, "role name already exists"),
        AuthRejection::UnknownRole(_) => return role_not_found(),
        AuthRejection::RoleNotGranted => (unmet, "role is not granted to the user"),
        AuthRejection::PermissionNotGranted => (unmet, "permission is not granted to the role"),
        AuthRejection::LastUser | AuthRejection::RoleDiffers(_) => {
            return Status::new(unmet, rejection.to_string());
        }
    };
    Status::new(code, format!("etcdserver: {text}"))
}

/// Why the state refused.
pub(crate) fn rejected(rejection: &Rejection) -> Status {
    match rejection {
        Rejection::Keys(rejection) => keys(rejection),
        Rejection::Auth(rejection) => auth(rejection),
        Rejection::UnknownUser { .. } => user_not_found(),
        Rejection::UserExists { .. } => {
            Status::failed_precondition("etcdserver: user name already exists")
        }
        Rejection::Limit { what: "leases", max, .. } => Status::resource_exhausted(format!(
            "the group holds at most {max} such leases: revoke some, or let them expire"
        )),
        Rejection::Limit { .. } => {
            Limit { detail: rejection.to_string(), raise: None }.causes(too_many_requests())
        }
        Rejection::Full { bytes, max, .. } => {
            keys(&KeysRejection::NoSpace { bytes: *bytes, max: *max })
        }
        other => Status::failed_precondition(other.to_string()),
    }
}

pub(crate) fn keys(rejection: &KeysRejection) -> Status {
    let (code, text) = match rejection {
        KeysRejection::EmptyKey => (Code::InvalidArgument, "etcdserver: key is not provided"),
        KeysRejection::KeyNotFound => return key_not_found(),
        KeysRejection::TooManyOperations { .. } => return too_many_operations(),
        KeysRejection::DuplicateKey => {
            (Code::InvalidArgument, "etcdserver: duplicate key given in txn request")
        }
        KeysRejection::Compacted { .. } => return compacted(),
        KeysRejection::FutureRevision { .. } => {
            (Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision")
        }
        KeysRejection::LeaseNotFound { .. } => return lease_not_found(),
        KeysRejection::LeaseExists { .. } => {
            (Code::FailedPrecondition, "etcdserver: lease already exists")
        }
        KeysRejection::TtlTooLarge { .. } => {
            return limit(Status::out_of_range("etcdserver: too large lease TTL"));
        }
        KeysRejection::TooLarge { .. } => return too_large(),
        KeysRejection::Alarm { kind: AlarmKind::Corrupt } => {
            (Code::DataLoss, "etcdserver: corrupt cluster")
        }
        KeysRejection::NoSpace { .. } | KeysRejection::Alarm { kind: AlarmKind::NoSpace } => {
            (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded")
        }
        KeysRejection::Held => (Code::PermissionDenied, "etcdserver: permission denied"),
        KeysRejection::Importing => return Status::unavailable(rejection.to_string()),
        KeysRejection::DeleteTooLarge { .. } => {
            return limit(Status::failed_precondition(rejection.to_string()));
        }
        KeysRejection::Import(_)
        | KeysRejection::Undo(_)
        | KeysRejection::Parts
        | KeysRejection::PlaceTaken => {
            return Status::failed_precondition(rejection.to_string());
        }
    };
    Status::new(code, text)
}

/// Why the leader gave no answer.
pub(crate) fn asked(error: &AskError) -> Status {
    match error {
        AskError::NoLeader(_) => no_leader(),
        AskError::Refused(detail) => Status::unavailable(detail.clone()),
        AskError::Overloaded => too_many_requests(),
        AskError::TooLarge { .. } => too_large(),
        AskError::Stopped => stopped(),
        AskError::Unknown(_) => leader_failed(),
    }
}

/// Why a command was not committed, where that is certain.
pub(crate) fn proposed(error: &ProposeError) -> Status {
    match error {
        ProposeError::NotLeader { .. } => no_leader(),
        ProposeError::Unknown => timed_out(),
        ProposeError::Overloaded => too_many_requests(),
        ProposeError::DiskLow => {
            Status::resource_exhausted("etcdserver: mvcc: database space exceeded")
        }
        ProposeError::TooLarge { .. } => too_large(),
        ProposeError::Stopped => stopped(),
    }
}

/// Why a member can't answer a reader.
pub(crate) fn read(error: &ReadError) -> Status {
    match error {
        ReadError::NoLeader => no_leader(),
        ReadError::Timeout => timed_out(),
        ReadError::Stopped => stopped(),
    }
}

/// Why the gate did not let a caller in.
/// Clients match on these texts, to log in again.
pub(crate) fn not_admitted(refusal: &Refusal) -> Status {
    match refusal {
        Refusal::Anonymous | Refusal::AuthEnabled { .. } | Refusal::Nameless => {
            auth(&AuthRejection::Anonymous)
        }
        Refusal::Wrong { what: "password", .. } => Status::invalid_argument(
            "etcdserver: authentication failed, invalid user ID or password",
        ),
        Refusal::Wrong { .. } | Refusal::Malformed => auth(&AuthRejection::Revoked),
        Refusal::Role { .. } | Refusal::Permission { .. } => auth(&AuthRejection::Denied),
        Refusal::Limit { .. } => too_many_requests(),
        Refusal::Memory(shortage) => {
            Status::resource_exhausted(format!("{}: {shortage}", too_many_requests().message()))
        }
        Refusal::Undecided | Refusal::Removed(_) | Refusal::NoGroup(_) => no_leader(),
        Refusal::Unencrypted => Status::unauthenticated("this port needs TLS"),
        _ => Status::new(refusal.code(), refusal.to_string()),
    }
}
