//! Watches the room on the disk. It is *low* below the watermark, *full* when more data would keep
//! the next snapshot from fitting, and *exhausted* when even a vote might not fit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::log::disk::free_bytes;
use crate::options::{BackendKind, Options};

/// Snapshots and new data leave this much to deletes, votes and purges.
pub(crate) const RESERVE_BYTES: u64 = 8 << 20;
/// Deletes leave this much to votes and purges.
const LAST_BYTES: u64 = 4 << 20;
/// What the log needs between two snapshots: it is freed by files of 16 MiB.
const LOG_BYTES: u64 = 48 << 20;
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// What is on a disk that is low, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) free: u64,
    pub(crate) log: u64,
    pub(crate) newest_snapshot: u64,
    /// The older snapshot, and the one that is being written.
    pub(crate) other_snapshots: u64,
}

impl Usage {
    /// By how much the log can grow before a snapshot like the newest no longer fits.
    pub(crate) fn headroom(self) -> u64 {
        let room = self.free.saturating_add(self.other_snapshots);
        room.saturating_sub(self.newest_snapshot).saturating_sub(RESERVE_BYTES)
    }

    /// The log counts as room, so that this does not change with every purge.
    pub(crate) fn is_full(self) -> bool {
        let headroom = self.headroom();
        headroom == 0 || headroom.saturating_add(self.log) < LOG_BYTES
    }
}

pub(crate) struct DiskWatch {
    /// Asks the file system, and blocks meanwhile.
    pub(crate) measure: Arc<dyn Fn() -> Option<u64> + Send + Sync>,
    low_bytes: u64,
    /// What the file system said last.
    free: Mutex<Option<u64>>,
    full: AtomicBool,
    /// True from a snapshot that did not fit until one does; told again with each attempt.
    pub(crate) snapshot_waits: watch::Sender<bool>,
}

impl DiskWatch {
    pub(crate) fn new(options: &Options) -> Self {
        let (dir, backend) = (options.data_dir.clone(), options.backend.clone());
        let measure = Arc::new(move || match &backend {
            BackendKind::Simulated(disk) => Some(disk.free_bytes()),
            BackendKind::Journal | BackendKind::Sled | BackendKind::Memory(_) => free_bytes(&dir),
        });
        let (free, low_bytes) = (Mutex::new(measure()), options.disk_low_bytes);
        let snapshot_waits = watch::Sender::new(false);
        Self { measure, low_bytes, free, full: AtomicBool::new(false), snapshot_waits }
    }

    /// Unlimited where the file system does not tell.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.free.lock().unwrap_or(u64::MAX)
    }

    /// Never returns. A network file system that hangs holds up whoever asks it for its room, so
    /// that must be no thread of the runtime.
    pub(crate) async fn follow(&self) {
        loop {
            let measure = Arc::clone(&self.measure);
            if let Ok(free) = net::host::spawn_blocking(move || measure()).await {
                *self.free.lock() = free;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    pub(crate) fn is_low(&self) -> bool {
        self.free_bytes() < self.low_bytes
    }

    pub(crate) fn is_full(&self) -> bool {
        self.is_low() && (self.full.load(Ordering::Relaxed) || self.is_exhausted())
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.free_bytes() < LAST_BYTES.min(self.low_bytes)
    }

    /// None: the disk is not low.
    pub(crate) fn note(&self, usage: Option<Usage>) {
        let is_full = usage.is_some_and(|it| it.is_full() || *self.snapshot_waits.borrow());
        match (self.full.swap(is_full, Ordering::Relaxed), is_full) {
            (false, true) => tracing::error!(?usage, "the disk is full: new data is refused"),
            (true, false) => tracing::info!("the disk has room for new data again"),
            (true, true) | (false, false) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_full_by_the_size_of_the_state_and_not_by_what_a_purge_would_free() {
        let is_full = |mib: [u64; 4]| {
            let [free, log, newest_snapshot, other_snapshots] = mib.map(|mib| mib << 20);
            Usage { free, log, newest_snapshot, other_snapshots }.is_full()
        };
        assert!(!is_full([200, 0, 2, 2]) && !is_full([20, 180, 2, 2]));
        assert!(!is_full([60, 16, 500, 500]), "the older snapshot can go");
        assert!(is_full([200, 16, 500, 0]) && is_full([30, 16, 0, 0]) && is_full([6, 90, 0, 0]));
    }
}
