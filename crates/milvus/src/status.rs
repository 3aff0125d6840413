//! Answers in the numbers of Milvus. Every answer has a status, a success as well: a missing one
//! ends processes of Milvus.

use proto::milvus::common::Status;
use state::outcome::Rejection;

use crate::error::Error;

/// A reason by which clients of Milvus decide whether to try again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reason {
    code: i32,
    /// The number that patches before 2.3 went by; some of their clients still do.
    old: i32,
}

const UNEXPECTED: i32 = 1;
const INTERNAL: i32 = 5;
pub(crate) const NOT_SUPPORTED: Reason = Reason { code: 10, old: UNEXPECTED };
pub(crate) const NOT_LOADED: Reason = Reason { code: 101, old: UNEXPECTED };
pub(crate) const NOT_FULLY_LOADED: Reason = Reason { code: 103, old: UNEXPECTED };
pub(crate) const PARTITION_NOT_LOADED: Reason = Reason { code: 201, old: UNEXPECTED };
const GROUP_NOT_FOUND: Reason = Reason { code: 300, old: UNEXPECTED };
pub(crate) const REPLICA_NOT_FOUND: Reason = Reason { code: 400, old: 15 };
pub(crate) const CHANNEL_NOT_AVAILABLE: Reason = Reason { code: 503, old: 46 };
pub(crate) const NODE_NOT_FOUND: Reason = Reason { code: 901, old: UNEXPECTED };
pub(crate) const PARAMETER_INVALID: Reason = Reason { code: 1100, old: 5 };
pub(crate) const METRIC_NOT_FOUND: Reason = Reason { code: 1200, old: UNEXPECTED };
/// What Milvus 2.3 says where it has no number.
pub(crate) const UNNUMBERED: Reason = Reason { code: 65_535, old: UNEXPECTED };

#[expect(clippy::unnecessary_wraps, reason = "what it is put into is optional on the wire")]
pub(crate) fn success() -> Option<Status> {
    Some(Status::default())
}

pub(crate) fn refuse(reason: Reason, text: impl Into<String>) -> Status {
    let retriable = reason == CHANNEL_NOT_AVAILABLE;
    let Reason { code, old } = reason;
    Status { error_code: old, reason: text.into(), code, retriable, detail: String::new() }
}

pub(crate) fn no_group(name: &str) -> Status {
    refuse(GROUP_NOT_FOUND, format!("resource group not found[rg={name}]"))
}

/// Why a command had no effect, where Milvus' own coordinator has no other number for it.
pub(crate) fn rejected(rejection: &Rejection) -> Status {
    let code = match rejection {
        Rejection::Query(rejection) => i32::try_from(rejection.code()).unwrap_or(INTERNAL),
        _ => INTERNAL,
    };
    refuse(Reason { code, old: UNEXPECTED }, rejection.to_string())
}

/// What another process of Milvus said, or that it said nothing.
pub(crate) fn error(error: &Error) -> Status {
    let code = error.code().filter(|code| *code > 0).unwrap_or(INTERNAL);
    refuse(Reason { code, old: UNEXPECTED }, error.to_string())
}
