//! Counters of a running member. Everybody adds, `handle.rs` reads.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use crate::status::Counters;

/// One number that only grows.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub(crate) fn max(&self, value: u64) {
        self.0.fetch_max(value, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }
}

/// How long something took, in seconds: buckets double from a quarter of a millisecond to 8 s.
/// Clones count together.
#[derive(Debug, Clone)]
pub struct Latencies(pub Histogram);

impl Default for Latencies {
    fn default() -> Self {
        Self(Histogram::new(exponential_buckets(0.000_25, 2.0, 16)))
    }
}

impl Latencies {
    /// Counts one.
    pub fn observe(&self, took: Duration) {
        self.0.observe(took.as_secs_f64());
    }
}

/// Syncs of the log that have returned since they were last taken.
#[derive(Debug, Clone, Copy, Default)]
pub struct RecentSyncs {
    /// How many.
    pub count: u64,
    /// Their time together.
    pub total: Duration,
    /// That of the slowest.
    pub longest: Duration,
}

impl RecentSyncs {
    pub(crate) fn note(&mut self, took: Duration) {
        self.count = self.count.saturating_add(1);
        (self.total, self.longest) = (self.total.saturating_add(took), self.longest.max(took));
    }
}

/// Clients get over a shorter one by themselves.
const LONG_SILENCE: Duration = Duration::from_secs(10);

/// The traffic with one other member.
#[derive(Debug, Clone, Default)]
pub struct Link {
    /// Of the probes that were answered.
    pub round_trips: Latencies,
    /// How many were not.
    pub failures: u64,
    /// Of log entries sent to it.
    pub sent_bytes: usize,
    /// Of those received from it.
    pub received_bytes: usize,
    /// Of the last probes, newest first.
    pub(crate) recent: [Option<Duration>; 4],
    /// When it last stopped answering for long without closing its connections, as it does when
    /// its machine loses power.
    pub fell_silent_at: Option<Instant>,
    /// The beginning of such a silence that may still turn out to be short.
    pub(crate) silent_since: Option<Instant>,
}

impl Link {
    /// The shortest of the last few, since a single one may have waited for a processor. None: the
    /// last probe was not answered.
    #[must_use]
    pub fn round_trip(&self) -> Option<Duration> {
        self.recent[0].and(self.recent.into_iter().flatten().min())
    }

    /// Before [`Self::note`]. `missed`: when the probe began, unless it was answered.
    pub(crate) fn note_silence(&mut self, missed: Option<Instant>, timed_out: bool) {
        // The port of a process that has exited refuses the first probe at once.
        let begins = timed_out && self.recent[0].is_some();
        self.silent_since = missed.and_then(|at| self.silent_since.or(begins.then_some(at)));
        let long = self.silent_since.filter(|since| since.elapsed() >= LONG_SILENCE);
        self.fell_silent_at = long.or(self.fell_silent_at);
    }

    pub(crate) fn note(&mut self, round_trip: Option<Duration>) {
        self.recent.rotate_right(1);
        self.recent[0] = round_trip;
        match round_trip {
            Some(took) => self.round_trips.observe(took),
            None => self.failures += 1,
        }
    }
}

/// All counters.
#[derive(Debug, Default)]
pub(crate) struct Meters {
    pub(crate) applied_entries: Counter,
    pub(crate) recent_syncs: parking_lot::Mutex<RecentSyncs>,
    pub(crate) log_syncs: Counter,
    pub(crate) sync_max_us: Counter,
    pub(crate) sync_times: Latencies,
    pub(crate) log_written_bytes: Counter,
    pub(crate) proposals: Counter,
    pub(crate) proposals_refused: Counter,
    pub(crate) read_rounds: Counter,
    pub(crate) reads: Counter,
    pub(crate) attestations_checked: Counter,
    pub(crate) attestations_skipped: Counter,
    pub(crate) snapshots_written: Counter,
    pub(crate) snapshots_installed: Counter,
    pub(crate) fast_elections: Counter,
}

impl Meters {
    pub(crate) fn read(&self) -> Counters {
        Counters {
            applied_entries: self.applied_entries.get(),
            log_syncs: self.log_syncs.get(),
            sync_max_us: self.sync_max_us.get(),
            log_written_bytes: self.log_written_bytes.get(),
            proposals: self.proposals.get(),
            proposals_refused: self.proposals_refused.get(),
            read_rounds: self.read_rounds.get(),
            reads: self.reads.get(),
            attestations_checked: self.attestations_checked.get(),
            attestations_skipped: self.attestations_skipped.get(),
            snapshots_written: self.snapshots_written.get(),
            snapshots_installed: self.snapshots_installed.get(),
            fast_elections: self.fast_elections.get(),
        }
    }
}
