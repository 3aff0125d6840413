//! For how long the log's thread has been waiting for the disk. Anybody may ask.
//! What a leader does about it is in `election::rules::stay`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Far longer than a slow sync, far shorter than clients wait.
pub(crate) const STALL_AFTER: Duration = Duration::from_secs(2);
/// One more sync on a disk as slow as this can make a write time out.
const SLOW_FROM: Duration = Duration::from_millis(500);
const LOOK: Duration = Duration::from_millis(10);

#[derive(Debug, Default)]
pub(crate) struct StallTimer {
    busy_since: Mutex<Option<Instant>>,
    /// The length and the end of the last stall.
    last: Mutex<Option<(Duration, Instant)>>,
    /// The same of the last slow write.
    last_slow: Mutex<Option<(Duration, Instant)>>,
    waits_for_room: AtomicBool,
}

impl StallTimer {
    pub(crate) fn start(&self) {
        *self.busy_since.lock() = Some(Instant::now());
    }

    /// A disk that says it is full has answered, so that is no stall.
    pub(crate) fn note_full(&self) {
        self.waits_for_room.store(true, Ordering::Relaxed);
        self.start();
    }

    pub(crate) fn takes_no_writes(&self) -> bool {
        self.waits_for_room.load(Ordering::Relaxed) || self.current().is_some()
    }

    pub(crate) fn stop(&self) {
        self.waits_for_room.store(false, Ordering::Relaxed);
        let lasted = self.busy_since.lock().map(|since| since.elapsed()).unwrap_or_default();
        if lasted >= SLOW_FROM {
            *self.last_slow.lock() = Some((lasted, Instant::now()));
        }
        if lasted >= STALL_AFTER {
            *self.last.lock() = Some((lasted, Instant::now()));
            tracing::warn!(?lasted, "the disk stalled, and responds again");
        }
        *self.busy_since.lock() = None;
    }

    /// Waits for the write that is under way, if any. Fails if the disk takes no writes.
    pub(super) async fn present_write(&self) -> std::io::Result<()> {
        let began = *self.busy_since.lock();
        while !self.takes_no_writes() {
            if began.is_none() || began != *self.busy_since.lock() {
                return Ok(());
            }
            tokio::time::sleep(LOOK).await;
        }
        Err(std::io::Error::other("the disk is stalled or full"))
    }

    /// How long a slow write took that has only just ended, up to the length of a stall.
    pub(super) fn just_took(&self) -> Option<Duration> {
        let (lasted, end) = (*self.last_slow.lock())?;
        Some(lasted.min(STALL_AFTER)).filter(|lasted| end.elapsed() < *lasted)
    }

    /// The length so far of a stall that is not over.
    pub(crate) fn current(&self) -> Option<Duration> {
        self.busy_since.lock().map(|since| since.elapsed()).filter(|it| *it >= STALL_AFTER)
    }

    /// See `Handle::last_disk_stall`.
    pub(crate) fn last(&self) -> Option<(Duration, Duration)> {
        self.last.lock().map(|(lasted, end)| (lasted, end.elapsed()))
    }
}
