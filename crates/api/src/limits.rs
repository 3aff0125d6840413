//! The bounds of the API.

use std::time::Duration;

pub(crate) use coordinator::limits::{READ_WAIT_MAX, SUBMISSIONS_MAX};

/// Largest message a client may send, in bytes.
pub(crate) const CLIENT_MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The same for a step of an import, which has to hold the largest value.
pub(crate) const IMPORT_MESSAGE_BYTES_MAX: usize = 15 * 1024 * 1024;
/// Rows in one page of a list.
pub(crate) const PAGE_ROWS_MAX: usize = 1_000;
/// Rows in one page when the caller names none.
pub(crate) const PAGE_ROWS_DEFAULT: usize = 200;
/// Directives in one message.
pub(crate) const DIRECTIVES_CHUNK_MAX: usize = 1_000;
/// Lowest level of the workers' protocol that the group still speaks.
pub const WORKER_LEVEL_MIN: u32 = 1;
/// Clean-ups in one message.
pub(crate) const CLEANUPS_CHUNK_MAX: usize = 500;
/// Clean-ups shown in the list of cleaners.
pub(crate) const CLEANUPS_SHOWN_MAX: usize = 200;
/// Nodes that come back and whose sets are compared at the same time.
pub(crate) const ARRIVALS_AT_ONCE: usize = 2;
/// Acknowledgements in one report.
pub(crate) const REPORT_ACKS_MAX: usize = 10_000;
/// An idle watch hears from us this often.
pub(crate) const WATCH_IDLE: Duration = Duration::from_secs(5);

const _: () = assert!(REPORT_ACKS_MAX * 64 <= CLIENT_MESSAGE_BYTES_MAX);
