//! The invariants of a running member's state. A check visits everything, so it is bounded, runs
//! beside the requests, and is not repeated for a state that has not changed.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use state::State;
use state::epoch::Revision;
use tokio::time::Instant;

/// Invariants are checked only while the state has at most this many channels, segments, items and
/// keys: it takes a second for a million.
const CHECKED_MAX: usize = 50_000;

/// The last check.
#[derive(Debug, Default)]
pub struct Invariants {
    last: Mutex<Option<Checked>>,
}

#[derive(Debug)]
struct Checked {
    revision: Revision,
    at: Instant,
    violations: Vec<String>,
}

impl Invariants {
    /// What does not hold in this state, or in one that was checked less than `age` ago.
    pub async fn violations(&self, state: &Arc<State>, age: Duration) -> Vec<String> {
        let served = state.channel_count() + state.segment_count() + state.item_count();
        if served + state.keys().len() + state.keys().history_size().0 / 4 > CHECKED_MAX {
            return Vec::new();
        }
        let revision = state.revision();
        if let Some(last) = &*self.last.lock()
            && (last.revision == revision || last.at.elapsed() < age)
        {
            return last.violations.clone();
        }
        let state = Arc::clone(state);
        let check = move || state::check(&state).iter().map(ToString::to_string).collect();
        let violations: Vec<String> = match net::host::spawn_blocking(check).await {
            Ok(violations) => violations,
            // This member is stopping, which says nothing about its state.
            Err(error) if error.is_cancelled() => return Vec::new(),
            Err(error) => vec![format!("the check itself failed: {error}")],
        };
        let checked = Checked { revision, at: Instant::now(), violations: violations.clone() };
        *self.last.lock() = Some(checked);
        violations
    }
}
