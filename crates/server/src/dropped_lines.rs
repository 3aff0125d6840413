//! The log lines that this process has dropped, for the metrics and `health`.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const REPORTED_FOR: Duration = Duration::from_mins(5);

/// How many, and when the last.
static DROPPED: Mutex<(u64, Option<Instant>)> = Mutex::new((0, None));

/// One more was dropped.
pub fn count() {
    let mut dropped = dropped();
    *dropped = (dropped.0 + 1, Some(Instant::now()));
}

pub(crate) fn total() -> u64 {
    dropped().0
}

/// The total, or 0 if none was dropped lately.
pub(crate) fn total_if_recent() -> u64 {
    let (total, last) = *dropped();
    if last.is_some_and(|at| at.elapsed() < REPORTED_FOR) { total } else { 0 }
}

fn dropped() -> MutexGuard<'static, (u64, Option<Instant>)> {
    DROPPED.lock().unwrap_or_else(PoisonError::into_inner)
}
